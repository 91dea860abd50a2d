"""The rule that only the socket gives tasks access to this machine. Nothing here connects to a socket."""

from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from agent.base.settings.schema import STANDALONE_FILE, MultipathSettings, NodeSettings, Settings
from agent.host.access import HostAccess
from apply.host.scsi.simulated import SimulatedScsiDevices
from apply.volumes.in_use import HostUsageCheck


@pytest.mark.parametrize("tools", ["auto", "off"])
def test_no_setting_gives_a_simulated_host_the_disks_of_this_machine(tmp_path: Path, tools: Any) -> None:
    settings = Settings(node=NodeSettings(state_dir=tmp_path), multipath=MultipathSettings(socket=f"{tmp_path}/sock", storage_tools=tools))
    host = HostAccess("n1", settings, Mock()).task_host
    assert isinstance(host.devices, SimulatedScsiDevices) and host.programs is None and host.root.is_relative_to(tmp_path)


@pytest.mark.parametrize(
    ("files", "is_polled", "is_guarded"), [(None, False, False), ([], True, False), (["sys"], True, False), ([STANDALONE_FILE], True, True)]
)
def test_a_tree_alone_does_not_turn_the_guards_away_from_this_machine(
    tmp_path: Path, files: list[str] | None, is_polled: bool, is_guarded: bool
) -> None:
    tree = tmp_path / "sock.host"
    if files is not None:
        tree.mkdir()
        for name in files:
            (tree / name).mkdir()
    settings = Settings(node=NodeSettings(state_dir=tmp_path), multipath=MultipathSettings(socket=f"{tmp_path}/sock", storage_tools="off"))
    access = HostAccess("n1", settings, Mock())
    guards, root = access.reconcile_host(), tree if is_guarded else Path("/")
    assert access.sysfs.root == (tree / "sys" if is_polled else Path("/sys"))
    assert (access.guarded_root, guards.sizes.root, guards.attached.__self__.root) == (root, root / "sys", root / "sys")
    assert isinstance(guards.in_use, HostUsageCheck) != is_guarded


def test_applies_tasks_and_inspections_share_the_volumes_of_the_peers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("agent.host.access.ADDRESSES", [f"{tmp_path}/sock"])
    monkeypatch.setattr("agent.host.access.LunInspector", inspector := Mock())
    settings = Settings(node=NodeSettings(state_dir=tmp_path), multipath=MultipathSettings(socket=f"{tmp_path}/sock"))
    access = HostAccess("n1", settings, Mock(), peers=(peers := Mock()))
    guard = access.reconcile_host().activation
    assert guard is access.task_host.activation and guard.inspect is access.task_host.inspect
    assert guard.elsewhere is inspector.call_args.kwargs["predictor"].elsewhere is peers.read and guard.await_reports is peers.await_reports


def test_the_socket_of_the_real_multipathd_never_leads_to_a_tree(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "sock.host" / STANDALONE_FILE).mkdir(parents=True)
    monkeypatch.setattr("agent.host.access.ADDRESSES", [f"{tmp_path}/sock"])
    settings = Settings(node=NodeSettings(state_dir=tmp_path), multipath=MultipathSettings(socket=f"{tmp_path}/sock", storage_tools="off"))
    access = HostAccess("n1", settings, Mock())
    assert (access.sysfs.root, access.guarded_root) == (Path("/sys"), Path("/"))

"""The simulated SANs of the demo, and the faults that `scripts/san` injects."""

import sys
import tomllib
from pathlib import Path

import pytest

from agent.demo import changes
from agent.demo.san import SimulatedSan
from agent.demo.setups.catalogue import SETUPS
from apply.health.nvme.sysfs import NvmeSysfs
from apply.host.simulated_sysfs import SimulatedSysfs
from apply.simulated.lun_file import parse_luns
from scripts.cluster import demo, san_faults

MANUAL = Path(__file__).parents[3] / "docs/reference/demo-setups.md"


def written(directory, setup, *faults):
    (directory / "n1/etc").mkdir(parents=True, exist_ok=True)
    san = SimulatedSan(directory, 1, 2, guests=True, setup=setup)
    san.fail(*faults)
    san.write()
    return san


def working_paths(directory):
    """Return the number of working paths of n1's first LUN."""
    file = directory / "n1/luns.toml"
    if luns := parse_luns(file.read_bytes(), file):
        return sum(path.state.usable for path in luns[0].paths)
    (subsystem,) = NvmeSysfs(SimulatedSysfs(directory / "n1/multipathd.sock.ports").root).scan().subsystems
    return sum(controller.state == "live" for controller in subsystem.controllers)


@pytest.mark.parametrize("setup", SETUPS)
def test_a_setup_has_the_paths_that_the_manual_lists(tmp_path, setup):
    written(tmp_path, setup)
    (row,) = [line for line in MANUAL.read_text().splitlines() if line.startswith(f"| `{setup}` |")]
    assert row.endswith(f"| {working_paths(tmp_path)} |")


@pytest.mark.parametrize(
    ("setup", "faults", "expected"),
    [
        ("pure-fc", "CT0", 2),
        ("ibm-fc", "node1", 4),
        ("ibm-fc", "node1 node2.p1", 2),
        ("ibm-fc", "node1 node2", 0),
        ("3par", "0:1:1", 7),
        ("3par", "node2 3:1:1", 6),
        ("3par", "node0 node2", 0),
        ("ontap-svms", "node1.e0c", 3),
        ("ontap-svms", "svm2.lif1a", 4),
        ("group-address", "CM0", 2),
        ("npiv", "n1-hba0", 4),
        ("npiv", "n1-hba0v", 6),
        ("stretched", "east", 4),
        ("two-arrays", "new", 4),
        ("direct-sas", "ctrl-A", 1),
        ("nvme-tcp", "A CT0", 1),
    ],
)
def test_a_fault_follows_the_true_wiring(tmp_path, setup, faults, expected):
    written(tmp_path, setup)
    written(tmp_path, setup, *faults.split())
    assert working_paths(tmp_path) == expected


@pytest.mark.parametrize(("faults", "priorities"), [((), {10}), (("ctrl-A",), set())])
def test_the_partner_takes_over_the_optimized_paths(tmp_path, faults, priorities):
    paths = tomllib.loads(written(tmp_path, "me5-iscsi", *faults).lun_file("n1"))["lun"][0]["path"]
    assert {path["prio"] for path in paths if "prio" in path} == priorities


def test_moving_ports_fail_and_then_return(tmp_path, monkeypatch):
    written(tmp_path, "ibm-fc")
    during_takeover = []
    monkeypatch.setattr(changes.time, "sleep", lambda _: during_takeover.append(working_paths(tmp_path)))
    monkeypatch.setattr(sys, "argv", ["san", "fail", "node1", "--dir", str(tmp_path)])
    assert san_faults.main() == 0
    assert (during_takeover, working_paths(tmp_path)) == ([2], 4)


def test_an_unknown_name_lists_the_setups(monkeypatch, capsys):
    monkeypatch.setattr(sys, "argv", ["demo", "--san", "other"])
    with pytest.raises(SystemExit, match="2"):
        demo.main()
    assert ", ".join(SETUPS) in capsys.readouterr().err


def test_the_case_of_a_part_is_ignored(tmp_path):
    written(tmp_path, "pure-fc")
    assert changes.change_san(tmp_path, "fail", ["N1+ct0"]) == ["down: n1+CT0"]


@pytest.mark.parametrize("setup", ["", "me5-iscsi"])
def test_only_optimized_paths_carry_traffic(tmp_path, setup):
    [lun] = tomllib.loads(SimulatedSan(tmp_path, 1, luns=1, iops=50, setup=setup).lun_file("n1"))["lun"]
    assert [path.get("iops") for path in lun["path"]] == [None if "prio" in path else 50 for path in lun["path"]]

"""Path devices that work but are not in their map, as complete agents with simulated hosts report them in virtual time."""

import os
import shlex
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest

from agent.cluster.view.cluster_view import ClusterView
from agent.host.health.grace_periods import BOOT_GRACE_SECONDS
from apply.cells.direct_disks import DirectDisk, DirectDiskReport
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import configure
from store.codes.hints import commands_in
from tests.agent.cluster.san.setups.nodes import VirtualNodes, virtual_nodes

pytestmark = pytest.mark.slow


class Site:
    """Two nodes with two LUNs."""

    def __init__(self, cluster: VirtualNodes, setup: str) -> None:
        self.cluster, self.n1 = cluster, cluster.nodes[0]
        self.san = SimulatedSan(cluster.directory, 2, 2, setup=setup)
        self.links = self.san.links("n1")
        self.san.write()
        self.root = cluster.directory / "n1" / "multipathd.sock.host"

    def leave_out(self, luns: range, links: slice) -> list[str]:
        devices = [self.san.device(lun, link) for lun in luns for link in self.links[links]]
        for dev in devices:
            self.n1.ask_host(f"del path {dev}")
        return devices

    def problems(self) -> list[dict[str, Any]]:
        self.cluster.wait(30)
        return list(self.n1.get("/v1/status")["problems"])

    def paste(self, hint: str, answer: str) -> None:
        """Run the hint's command in a shell in which the device gives this answer, and pass on what it tells multipathd."""
        [command] = commands_in(hint)
        programs = f'scsi_id() {{ echo {shlex.quote(answer)}; }}; multipathd() {{ echo "$@" >&2; }}; '
        script = programs + command.replace("/lib/udev/", "")
        done = subprocess.run(["/bin/sh", "-c", script], capture_output=True, text=True, check=False, env={"PATH": os.defpath})
        if done.stderr:
            assert self.n1.ask_host(done.stderr.strip()).strip() == "ok"


@pytest.fixture
def site(request: pytest.FixtureRequest) -> Iterator[Site]:
    with virtual_nodes(2) as cluster:
        site = Site(cluster, getattr(request, "param", "nas"))
        with cluster.running():
            configure(cluster.run, site.san)
            assert site.problems() == []
            yield site


def test_a_left_out_path_is_one_problem_whose_step_adds_only_a_device_of_this_lun(site: Site) -> None:
    [dev] = site.leave_out(range(1), slice(1))
    [problem] = site.problems()
    assert problem["code"] == "path-left-out" and f"multipathd add path {dev}` on n1" in problem["hint"] and "resize" not in problem["hint"]
    assert {item["code"] for item in site.n1.get("/v1/status")["findings"]} == {"path-left-out", "path-lost", "single-path"}
    site.paste(problem["hint"], site.san.wwids["vm-02"])
    assert [item["id"] for item in site.problems()] == [problem["id"]], "the device leads to another disk now"
    site.paste(problem["hint"], site.san.wwids["vm-01"])
    assert site.problems() == []


@pytest.mark.parametrize("site", ["nas", "pure-fc"], indirect=True)
def test_a_link_whose_paths_are_all_left_out_is_no_fault_of_the_san(site: Site) -> None:
    devices = site.leave_out(range(2), slice(1))
    assert [(problem["code"], len(problem["ids"])) for problem in site.problems()] == [("path-left-out", 2)]
    assert [link["state"] for link in site.n1.get("/v1/san")["links"]].count("down") == 1, "no map can use the link"

    for dev in devices:
        (site.root / f"sys/block/{dev}/device/state").write_text("transport-offline\n")
    assert "common-cause" in [problem["code"] for problem in site.problems()], "the devices do not work"


def test_a_map_whose_paths_are_all_left_out_gets_the_same_step(site: Site) -> None:
    site.n1.luns.write_text(site.n1.luns.read_text().replace("[[lun]]\n", "[[lun]]\nopen = true\n"))  # or the map would be removed
    site.leave_out(range(1), slice(None))
    [problem] = site.problems()
    assert (problem["severity"], problem["code"]) == ("error", "no-paths") and "multipathd add path" in problem["hint"]


@pytest.mark.parametrize("site", ["pure-fc"], indirect=True)
def test_a_device_that_was_excluded_on_purpose_does_not_explain_another_lost_path(site: Site) -> None:
    site.leave_out(range(2), slice(1))
    site.n1.run("accept", site.problems()[0]["id"], "--reason", "blacklisted")
    assert site.problems() == []
    gone = [site.san.device(lun, site.links[1]) for lun in range(2)]
    for dev in gone:
        (site.root / "sys/block" / dev).unlink()
    site.leave_out(range(2), slice(1, 2))
    assert [problem["code"] for problem in site.problems()] == ["common-cause"]


def test_a_larger_device_needs_a_resize_first(site: Site) -> None:
    [dev] = site.leave_out(range(1), slice(1))
    size = site.root / f"sys/block/{dev}/size"
    size.write_text(f"{2 * int(size.read_text())}\n")
    [problem] = site.problems()
    assert (problem["code"], commands_in(problem["hint"])) == ("path-left-out", ["pathmesh lun resize vm-01"])


@pytest.mark.parametrize("expected", ["auto", "2"])
def test_a_path_that_is_not_expected_by_name_is_one_problem_too(expected: str) -> None:
    with virtual_nodes(2) as cluster:
        site = Site(cluster, "nas")
        with cluster.running():
            cluster.run("defaults", "set", "learn-window=3600", f"expected-paths={expected}")
            for alias, wwid in site.san.wwids.items():
                cluster.run("lun", "add", wwid, "--alias", alias, "nodes=n1,n2")
            cluster.wait(BOOT_GRACE_SECONDS)  # the hosts have just booted
            assert site.problems() == []
            [dev] = site.leave_out(range(1), slice(1))
            [problem] = site.problems()
            assert problem["code"] == "path-left-out" and f"multipathd add path {dev}` on n1" in problem["hint"]
            site.paste(problem["hint"], site.san.wwids["vm-01"])
            assert site.problems() == []


def test_no_step_adds_a_device_that_is_used_directly(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    [dev] = site.leave_out(range(1), slice(1))
    monkeypatch.setattr(ClusterView, "direct_disks", lambda *_: DirectDiskReport([DirectDisk(dev=dev)], True))
    [problem] = site.problems()
    assert problem["code"] == "path-left-out" and "add path" not in problem["hint"]

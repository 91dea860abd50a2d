"""Outages, `san ok-to-stop`, the audit and the tasks on the kernel's Fibre Channel transport, under continuous writes.

All tests share one set of guests, and each leaves them healthy. The agents run under systemd, with the shipped unit.
"""

import contextlib
import os
from collections.abc import Iterator
from typing import Any, NamedTuple

import pytest

from scripts.hostlab import qemu
from scripts.hostlab.fibre_channel.lab import FcLab
from scripts.hostlab.fibre_channel.san import FABRICS, LUN_MIB, lun_wwid
from scripts.hostlab.lab import running
from scripts.hostlab.node import Node, wait_cells
from store.codes.hints import commands_in
from tests.host.fibre_channel_site import BUSY, PATHS, WAIT_SECONDS, Site, Watch, wait

pytestmark = pytest.mark.nightly

ALERT_SECONDS = 10
"""How long after a problem its alert has arrived. The unplanned outages check this, and the planned ones rely on it."""
SHORT_DEV_LOSS, LONG_DEV_LOSS = "15", "600"
KERNEL_VIEW = "grep . /sys/class/fc_remote_ports/*/port_[ns]* /sys/class/fc_remote_ports/*/roles; multipathd show paths; dmesg | tail -n 60"
"""The command that shows why a path has not returned."""


class Part(NamedTuple):
    """A part of the lab's SAN, the paths through it on n1 and on both nodes, and the parts that carry the other paths of n1."""

    name: str
    paths: int
    all_paths: int
    others: tuple[str, ...]


HOST_LINK, ARRAY_PORT, CONTROLLER = Part("n1a", 4, 4, ("n1b",)), Part("c1b", 2, 4, ("c0", "c1a")), Part("c0", 4, 8, ("c1",))


@pytest.fixture(scope="module", autouse=True)
def real_host() -> None:
    """Skip without the QEMU image. The tests do not need the lab's other images."""
    if reason := qemu.why_not():
        (pytest.fail if os.environ.get("PATHMESH_REQUIRE_LAB") else pytest.skip)(reason)


@pytest.fixture(scope="module")
def shared_site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with running(tmp_path_factory.mktemp("fc") / "lab", ["n1", "n2"], kind=FcLab, systemd=True) as lab:
        assert isinstance(lab, FcLab)
        lab.connect(luns=2)
        site = Site(lab)
        try:
            site.set_up()
            yield site
        finally:
            for node in site.nodes:
                node.hang_up()


@pytest.fixture
def site(shared_site: Site) -> Iterator[Site]:
    shared_site.wait_quiet()
    yield shared_site
    with contextlib.suppress(OSError, AssertionError):
        print(shared_site.n1.run("events", "--since", "10m", check=False).out[-6000:], shared_site.n1.log()[-3000:])
        for node in shared_site.nodes:
            if shared_site.ready_paths(node) != PATHS:
                print(node.name, node.guest.run(KERNEL_VIEW, check=False).out)
    shared_site.san.start(*FABRICS)
    shared_site.wait_for_writes()


@contextlib.contextmanager
def maintenance(site: Site, part: Part) -> Iterator[None]:
    site.n1.run("san", "maintenance", site.name(part.name), "on", "--even-if-unsafe", "--expires", "1h")
    try:
        yield
    finally:
        site.n1.run("san", "maintenance", site.name(part.name), "off")


def paths_down(node: Node) -> list[int]:
    """Return the number of paths that each cause explains."""
    return [cause["paths"] for cause in node.get("/v1/status")["causes"]]


def fail(site: Site, watch: Watch, part: Part, *, removed: bool) -> None:
    """Stop a part, and wait until its paths have failed or been removed and an alert would have been sent."""
    site.san.stop(part.name)
    watch.until("the paths have failed", lambda: site.ready_paths(site.n1) == PATHS - part.paths)
    # multipathd fails the paths one by one, so the problem has its final form only when each node has reported all of them.
    watch.until("the failure is reported", lambda: all(paths_down(node) == [part.all_paths] for node in site.nodes))
    [problem] = site.problems().values()
    assert problem["code"] == "common-cause" and site.name(part.name).replace(":", "") in problem["message"], problem
    if removed:
        watch.until("the devices are removed", lambda: len(site.device_states(site.n1)) == PATHS - part.paths)
    watch.during(ALERT_SECONDS)
    assert list(site.problems()) == [problem["id"]]
    site.wait_for_writes()


def restore(site: Site, watch: Watch, part: Part) -> list[str]:
    """Start a part, and wait until its paths work and an alert about their return would have been sent.

    Return the ports that came back long after the rest of the part, because the lab had to restart them.
    """
    restarted = site.san.start(part.name)
    watch.until("the paths are back", lambda: all(site.ready_paths(node) == PATHS for node in site.nodes))
    watch.until("no problem is left", lambda: not site.problems())
    watch.during(ALERT_SECONDS)
    return restarted if len(restarted) < len(site.san.ports(part.name)) else []


def assert_one_problem_and_one_incident(site: Site, watch: Watch, late_ports: list[str], *, planned: bool) -> None:
    for node in site.nodes:
        failures = watch.new_failures(node)
        assert all(failure["end"] and failure["planned"] is planned for failure in failures), failures
        # A port that stays down after its controller has returned gets an incident of its own.
        remainders = [failure for port in late_ports for failure in failures if site.name(port).replace(":", "") in failure["what"]]
        assert len(remainders) == len(late_ports) == len(failures) - 1, failures
    # The links of a controller do not fail or return in the same instant, so two smaller parts can explain them for a moment.
    several = [problems for problems in watch.shown if len(problems) > 1]
    assert len(several) <= 2 * len(site.nodes) and all(item["code"] == "common-cause" for items in several for item in items), several


def test_the_audit_sees_the_transport(site: Site) -> None:
    def audit() -> Any:
        return site.n1.run("audit", "--json", check=False).json()

    site.set_timeouts("5", LONG_DEV_LOSS)
    sound = audit()
    assert (sound["answers"]["failover"]["answer"], sound["examined"]["paths"]) == ("yes", 2 * PATHS), sound
    # A script has set up the ports of these guests, and no boot would repeat that.
    adapters = {layer["result"] for stack in sound["layers"] for layer in stack["layers"] if layer["kind"] == "adapter"}
    assert adapters == {"not-checked"} and sound["answers"]["reboot"]["answer"] != "yes", sound
    earlier = {check["code"] for check in sound["checks"] if check["status"] == "warning"}
    print("warnings about the guests' boot:", earlier)
    site.set_timeouts("off", LONG_DEV_LOSS)
    [check] = [check for check in audit()["checks"] if check["status"] == "warning" and check["code"] not in earlier]
    assert check["code"] == "slow-failover" and "dev_loss_tmo" in check["warnings"][0]["evidence"], check


@pytest.mark.parametrize("fast_io_fail", ["off", "120"])
def test_no_yes_relies_on_a_blocked_port(site: Site, fast_io_fail: str) -> None:
    site.set_timeouts(fast_io_fail, LONG_DEV_LOSS)
    site.wait_ok_to_stop("c1")
    site.san.stop("c0")
    wait("the paths are blocked", lambda: site.device_states(site.n1).count("blocked") == CONTROLLER.paths)
    answers = [site.ok_to_stop("c1")]

    def is_reported() -> bool:
        answers.append(site.ok_to_stop("c1"))
        return site.n1.run("check", check=False).code != 0

    wait("the block is a problem", is_reported)
    assert site.ready_paths(site.n1) == PATHS, "multipathd must not have noticed, or this test shows nothing"
    assert [answer for answer in answers if answer["answer"] == "yes"] == []
    site.san.start("c0")
    site.wait_ok_to_stop("c1")


def test_no_yes_relies_on_a_controller_in_transition(site: Site) -> None:
    def paths_in_transition() -> int:
        return site.n1.guest.run("cat /sys/block/sd*/device/access_state").out.count("transitioning")

    def refresh_commands() -> list[str]:
        answer = site.ok_to_stop("c0")
        assert answer["answer"] != "yes", answer
        return [command for reason in answer["reasons"] for command in commands_in(reason) if "access_state" in command]

    site.wait_ok_to_stop("c0")
    site.san.set_alua_state("c1", "transitioning")
    try:
        wait("the kernel shows the transition", lambda: paths_in_transition() >= CONTROLLER.paths)
        # Only a path that multipathd still lists as working gets this reason.
        command, *_ = wait("the answer names the ALUA state", refresh_commands)
    finally:
        site.san.set_alua_state("c1", "non-optimized")
    for node in site.nodes:
        node.guest.run(command, check=False)  # its status is that of the last device, which may need no refresh
    site.wait_ok_to_stop("c0")


@pytest.mark.parametrize("part", [HOST_LINK, ARRAY_PORT, CONTROLLER], ids=["host-link", "array-port", "controller"])
@pytest.mark.parametrize("removed", [False, True], ids=["shorter-than-dev-loss", "longer-than-dev-loss"])
def test_a_planned_outage_sends_no_alert(site: Site, part: Part, removed: bool) -> None:
    site.set_timeouts("5", SHORT_DEV_LOSS if removed else LONG_DEV_LOSS)
    devices, watch = site.device_instances(site.n1), Watch(site)
    with maintenance(site, part):
        fail(site, watch, part, removed=removed)
        late_ports = restore(site, watch, part)
    assert len(site.device_instances(site.n1) - devices) == (part.paths if removed else 0)
    assert site.alerts() == []
    assert_one_problem_and_one_incident(site, watch, late_ports, planned=True)


@pytest.mark.parametrize(
    ("part", "removed"), [(HOST_LINK, False), (ARRAY_PORT, True), (CONTROLLER, True)], ids=["host-link", "array-port", "controller"]
)
def test_an_unplanned_outage_is_one_problem_and_one_incident(site: Site, part: Part, removed: bool) -> None:
    site.set_timeouts("5", SHORT_DEV_LOSS if removed else LONG_DEV_LOSS)
    watch = Watch(site)
    fail(site, watch, part, removed=removed)
    assert [alert["kind"] for alert in site.alerts()[:1]] == ["problem"]
    assert site.ok_to_stop(*part.others)["answer"] == "no"
    late_ports = restore(site, watch, part)
    watch.until("the alert is resolved", lambda: site.alerts()[-1]["kind"] == "resolved")
    alerts = site.alerts()
    print(*(f"{alert['time']} {alert['kind']}: {alert['subject']}" for alert in alerts), sep="\n")
    assert alerts[-1]["kind"] == "resolved" and all(len(alert["problems"]) <= 1 for alert in alerts), alerts
    assert_one_problem_and_one_incident(site, watch, late_ports, planned=False)


def test_a_lun_is_grown_while_it_is_written(site: Site) -> None:
    site.san.grow(0, 2 * LUN_MIB)
    site.n1.run("lun", "resize", "busy")
    for node in site.nodes:
        assert int(node.guest.run("blockdev --getsize64 /dev/mapper/busy").out) == 2 * LUN_MIB << 20
        node.guest.run(f"dd if=/dev/mapper/busy of=/dev/null bs=1M skip={2 * LUN_MIB - 1} iflag=direct")
    assert site.n1.lun(BUSY)["state"] == "healthy"


def test_a_lun_is_found_and_retired(site: Site) -> None:
    number, wwid = 2, lun_wwid(2)
    site.san.map(number)
    [found] = site.n1.run("lun", "rescan", "--json").json()["task"]["luns"]
    assert (found["wwid"], found["size_bytes"], found["paths"]) == (wwid, LUN_MIB << 20, {"n1": 4, "n2": 4}), found
    site.n1.run("lun", "add", wwid, "--alias", "new")
    wait_cells(site.nodes, wwid, "healthy", {node.name: "healthy" for node in site.nodes}, WAIT_SECONDS)
    for node in site.nodes:
        node.disk(wwid, "new")

    site.n1.run("lun", "retire", "new", "--yes")
    for node in site.nodes:
        assert wwid not in node.maps() and wwid not in node.allowed() and node.san.paths(wwid) == [], node.name
    site.san.unmap(number)
    wait("no problem is left", lambda: not site.problems())
    assert site.alerts() == []

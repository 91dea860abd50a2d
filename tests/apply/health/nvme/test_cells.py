"""Native NVMe: reading subsystems from sysfs and diagnosing their health."""

from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.cells.multipath_map import MapDetail
from apply.health.baseline import Acceptance, Baseline, apply_acceptance
from apply.health.classify import TRANSIENT_SECONDS, PathClass
from apply.health.nvme.cells import classify_nvme_path, live_controllers, observe_nvme
from apply.health.nvme.luns import namespace_cells
from apply.host.kernel.nvme_records import Controller, Namespace, Subsystem
from store.health.cells import content_hash
from tests.apply.health.nvme.subsystems import NQN, ONE, TWO, SubsystemHost, diagnose, subsystem


@pytest.fixture
def host(tmp_path: Path) -> SubsystemHost:
    return SubsystemHost(tmp_path)


def test_a_subsystem_is_read(host: SubsystemHost) -> None:
    place = host.subsystem()
    host.controller(place, 3, 0)
    host.controller(place, 4, 1, state="connecting")
    host.namespace(place, 3, 1, {3: "optimized", 4: "inaccessible"})
    host.namespace(place, 3, 2, {3: None})
    [found] = host.sysfs.scan().subsystems
    assert (found.nqn, found.model, found.serial, found.iopolicy) == (NQN, "Pure FlashArray", "SN1", "numa")
    assert found.controllers == (Controller("nvme3", ONE, "tcp", "live"), Controller("nvme4", TWO, "tcp", "connecting"))
    assert found.namespaces == (
        Namespace(1, "eui.0000000000000001", 1 << 30, {"nvme3": "optimized", "nvme4": "inaccessible"}, "nvme3n1"),
        Namespace(2, "eui.0000000000000002", 1 << 30, {"nvme3": ""}, "nvme3n2"),
    )


def test_local_disks_and_discovery_subsystems_are_left_out(host: SubsystemHost) -> None:
    assert host.sysfs.scan().subsystems == ()
    local = host.subsystem(0, "nqn.2014.08.org.nvmexpress:local")
    host.controller(local, 0, 0, "pcie")
    host.controller(host.subsystem(1, "nqn.2014-08.org.nvmexpress.discovery", "discovery"), 1, 0)
    host.subsystem(2, "nqn.2014-08.org.nvmexpress:empty")
    assert host.sysfs.scan().subsystems == ()
    host.controller(local, 5, 1, "pcie")
    assert [each.nqn for each in host.sysfs.scan().subsystems] == ["nqn.2014.08.org.nvmexpress:local"]
    host.write("module/nvme_core/parameters/multipath", "N")
    assert host.sysfs.scan().subsystems == (), "then multipathd has them"


@pytest.mark.parametrize(
    ("controller", "ana", "expected"),
    [
        ("live", "optimized", (PathClass.ACTIVE, "")),
        ("live", "non-optimized", (PathClass.STANDBY, "")),
        ("live", "change", (PathClass.TRANSIENT, "")),
        ("live", "", (PathClass.ACTIVE, "")),
        ("live", "inaccessible", (PathClass.FAILED, "ana-inaccessible")),
        ("live", "persistent-loss", (PathClass.FAILED, "ana-inaccessible")),
        ("live", "invalid state", (PathClass.SUSPECT, "path-suspect")),
        ("new", "optimized", (PathClass.TRANSIENT, "")),
        ("connecting", "optimized", (PathClass.TRANSIENT, "")),
        ("resetting", "", (PathClass.TRANSIENT, "")),
        ("deleting", "optimized", (PathClass.FAILED, "controller-lost")),
        ("deleting (no IO)", "optimized", (PathClass.FAILED, "controller-lost")),
        ("dead", "optimized", (PathClass.FAILED, "controller-lost")),
        ("", "optimized", (PathClass.FAILED, "controller-lost")),
    ],
)
def test_the_class_of_a_path(controller: str, ana: str, expected: tuple[PathClass, str]) -> None:
    assert classify_nvme_path(controller, ana) == expected


@pytest.mark.parametrize(
    ("found", "learned", "state", "reasons"),
    [
        (subsystem("live", "live", ("optimized", "non-optimized")), (ONE, TWO), "healthy", ()),
        (subsystem("live", "live", ("optimized", "inaccessible")), (ONE, TWO), "degraded", ("ana-inaccessible",)),
        (subsystem("live", "live", ("non-optimized", "non-optimized")), (ONE, TWO), "degraded", ("no-optimized",)),
        (subsystem("live", "live", ("inaccessible", "persistent-loss")), (ONE, TWO), "failed", ("ana-inaccessible", "all-paths-failed")),
        (subsystem("live", "live", ("optimized", "invalid state")), (ONE, TWO), "degraded", ("path-suspect",)),
        (subsystem("live", "dead", ("optimized", "optimized")), (ONE, TWO), "degraded", ("controller-lost",)),
        (subsystem("dead", "deleting", ("optimized", "optimized")), (ONE, TWO), "failed", ("controller-lost", "all-paths-failed")),
        (subsystem("live", None), (ONE, TWO), "degraded", ("controller-lost",)),
        (subsystem("live", None), (), "healthy", ()),
        (subsystem("live", "live"), (), "healthy", ()),
        (subsystem("live", "live", ("optimized", "optimized"), ("inaccessible", "optimized")), (), "degraded", ("ana-inaccessible",)),
    ],
)
def test_the_state_of_a_subsystem(found: Subsystem, learned: tuple[str, ...], state: str, reasons: tuple[str, ...]) -> None:
    [cell] = diagnose(found, learned=learned)
    assert (cell.kind, cell.id, cell.state, cell.reasons) == ("nvme.subsystem", NQN, state, reasons)


def test_a_subsystem_reports_that_its_connections_are_being_learned() -> None:
    [cell] = observe_nvme([subsystem()], {NQN: Baseline(candidates={ONE: 1e9})}, {}, 0.0, 1e9).cells
    assert (cell.state, cell.reasons) == ("healthy", ("paths-not-learned",))


@pytest.mark.parametrize(("learned", "second", "reasons"), [((), "dead", ("controller-lost",)), ((TWO,), "live", ())])
def test_learning_is_not_reported_instead_of_a_problem_or_once_a_controller_is_known(
    learned: tuple[str, ...], second: str, reasons: tuple[str, ...]
) -> None:
    [cell] = observe_nvme([subsystem("live", second)], {NQN: Baseline(learned, candidates={ONE: 1e9})}, {}, 0.0, 1e9).cells
    assert cell.reasons == reasons


def test_io_waits_for_a_namespace_that_outlasts_its_controllers(host: SubsystemHost) -> None:
    host.namespace(host.subsystem(), 0, 1, {})
    [cell] = diagnose(*host.sysfs.scan().subsystems, learned=(ONE, TWO))
    assert cell.state == "failed" and "io-hangs" in cell.detail["flags"]
    [gone] = observe_nvme([], {NQN: Baseline((ONE, TWO)), f"namespaces/{NQN}": Baseline(("eui.1 #1",))}, {}, 0.0, 1e9).cells
    assert gone.state == "failed" and not gone.detail["flags"]


def test_the_details_of_a_cell() -> None:
    [cell] = diagnose(subsystem("live", None, firmware="7"), learned=(ONE, TWO))
    assert cell.detail["missing_paths"] == [TWO] and cell.detail["redundancy"] == "single"
    assert (cell.detail["paths"]["usable"], cell.detail["paths"]["expected"], cell.detail["paths"]["expected_source"]) == (1, 2, "learned")
    [namespace] = diagnose(subsystem("live", "live", ("optimized", "inaccessible")))[0].detail["namespaces"]
    assert namespace == {
        "nsid": 1,
        "wwid": "eui.1",
        "size_bytes": 512,
        "state": "degraded",
        "paths": {ONE: "optimized", TWO: "inaccessible"},
    }


def test_a_brief_controller_reset_is_ignored_and_a_long_one_is_a_loss() -> None:
    up, away = subsystem("live", "live", ("optimized", "optimized")), subsystem("live", "connecting", ("optimized", "optimized"))
    cells = diagnose(up, away, away, away, away, away)
    assert [cell.state for cell in cells] == ["healthy"] * 3 + ["degraded"] * 3
    assert [bool(cell.read(MapDetail).blocked_paths) for cell in cells] == [False, True, True, False, False, False]
    assert cells[-1].reasons == ("controller-lost",)


def test_discovery_numbers_and_firmware_do_not_change_the_cell() -> None:
    one = subsystem("live", "live", ("optimized", "optimized"))
    renamed = Subsystem(
        NQN, "M", "S", "2", "numa",
        (Controller("nvme9", TWO, "tcp", "live"), Controller("nvme7", ONE, "tcp", "live")),
        (Namespace(1, "eui.1", 512, {"nvme9": "optimized", "nvme7": "optimized"}),),
    )  # fmt: skip
    assert content_hash(diagnose(one)[0]) == content_hash(diagnose(renamed)[0])


def test_a_subsystem_that_the_kernel_gave_up_is_reported_until_that_is_accepted() -> None:
    observed = observe_nvme([], {NQN: Baseline((ONE, TWO)), "3624a": Baseline(("x",))}, {}, 0.0, 1e9)
    [cell] = observed.cells
    assert (cell.id, cell.state, cell.detail["missing_paths"]) == (NQN, "degraded", [ONE, TWO])
    assert cell.reasons == ("controller-lost",)
    [cell] = observe_nvme([], {NQN: Baseline((ONE, TWO)), f"namespaces/{NQN}": Baseline(("eui.1 #1",))}, {}, 0.0, 1e9).cells
    assert (cell.state, cell.reasons) == ("failed", ("controller-lost", "all-paths-failed", "namespace-lost"))
    assert observe_nvme([], {NQN: Baseline()}, {}, 0.0, 1e9).cells == []


def test_the_active_acceptance_is_reported() -> None:
    accepted = {NQN: apply_acceptance(Baseline((ONE, TWO)), Acceptance("n1/7", (ONE,), 0.0, "one is enough", "n2"), 0.0)}
    reported = {"id": "n1/7", "by": "n2", "reason": "one is enough", "expires": 0.0}
    for found in ([subsystem("live", None)], []):
        [cell] = observe_nvme(found, accepted, {}, 0.0, 1e9).cells
        assert cell.detail["acked"] == reported


def test_equal_connections_are_counted() -> None:
    twice = Subsystem(NQN, "M", "S", "1", "numa", (Controller("nvme0", ONE, "tcp", "live"), Controller("nvme1", ONE, "tcp", "live")), ())
    assert live_controllers(twice) == {ONE, f"{ONE}#2"}


BOTH = ("optimized", "optimized")
ANA_STATES = st.sampled_from(["optimized", "non-optimized", "inaccessible"])


@pytest.mark.parametrize("state", ["connecting", "resetting"])
def test_a_subsystem_without_a_live_controller_fails_at_the_next_poll(state: str) -> None:
    _, down = diagnose(subsystem("live", "live", BOTH), subsystem(state, state, BOTH), learned=(ONE, TWO))
    assert (down.state, down.reasons) == ("failed", ("controller-lost", "all-paths-failed"))
    assert (down.detail["paths"]["usable"], down.detail["queueing"], down.detail["flags"]) == (0, "on", ["io-hangs"])


def test_an_agent_that_starts_during_the_outage_reports_it_immediately() -> None:
    [cell] = diagnose(subsystem("connecting", "connecting", BOTH), learned=(ONE, TWO))
    assert cell.state == "failed" and "io-hangs" in cell.detail["flags"]


def test_the_first_connection_to_a_subsystem_is_no_outage() -> None:
    for cell in diagnose(subsystem("connecting", None), subsystem("connecting", None), step=1.0):
        assert cell.state == "pending" and "io-hangs" not in cell.detail["flags"]


@pytest.mark.parametrize("state", ["connecting", "dead"])
def test_a_subsystem_without_namespaces_is_only_degraded_without_its_controllers(state: str) -> None:
    cell = diagnose(subsystem("live", None), subsystem(state, None), step=1.0)[-1]
    assert (cell.state, cell.reasons, cell.detail["flags"], cell.detail["queueing"]) == ("degraded", ("controller-lost",), [], "none")


def test_a_namespace_without_paths_waits_for_a_controller_that_was_never_seen_working() -> None:
    [cell] = diagnose(replace(subsystem("connecting", None), namespaces=(Namespace(1, "eui.1", 512, {}),)))
    assert [path["class"] for path in cell.detail["path_list"]] == ["failed"]


def test_the_stale_ana_state_of_a_reconnecting_controller_is_ignored() -> None:
    ana = ("optimized", "inaccessible")
    _, down = diagnose(subsystem("live", "live", ana), subsystem("connecting", "live", ana), learned=(ONE, TWO))
    assert down.state == "failed" and "io-hangs" in down.detail["flags"]
    assert [each["class"] for each in down.detail["path_list"]] == ["failed", "active"]


def test_a_controller_that_is_still_reconnecting_after_an_outage_stays_lost() -> None:
    polls = [subsystem(first, second, BOTH) for first, second in (("live", "live"), ("connecting", "connecting"), ("live", "connecting"))]
    last = diagnose(*polls, learned=(ONE, TWO), step=1.0)[-1]
    assert (last.state, last.reasons, last.detail["flags"]) == ("degraded", ("controller-lost",), [])


def test_io_waits_for_inaccessible_paths_but_not_for_dead_controllers() -> None:
    [inaccessible] = diagnose(subsystem("live", "live", ("inaccessible", "inaccessible")))
    [dead] = diagnose(subsystem("dead", "deleting", BOTH))
    assert (inaccessible.detail["flags"], dead.detail["flags"]) == (["io-hangs"], [])


@given(st.lists(st.tuples(*[st.sampled_from(["live", "connecting", "resetting", "dead"])] * 2, *[ANA_STATES] * 2), min_size=1, max_size=6))
def test_a_namespace_without_a_working_path_always_fails_its_subsystem(polls: list[tuple[str, str, str, str]]) -> None:
    cells = diagnose(*(subsystem(first, second, (a, b)) for first, second, a, b in polls), learned=(ONE, TWO), step=1.0)
    for (first, second, a, b), cell in zip(polls, cells, strict=True):
        works = any(state == "live" and ana != "inaccessible" for state, ana in ((first, a), (second, b)))
        assert works or cell.state == "failed"
        assert not works or "io-hangs" not in cell.detail["flags"]


@pytest.mark.parametrize("ana", ["optimized", "non-optimized", "change"])
def test_a_refused_path_stays_down_until_its_controller_is_live_again(ana: str) -> None:
    """Otherwise the subsystem is degraded without a down path, and no maintenance or cause explains that."""
    refused, returned = ("inaccessible", "optimized"), (ana, "optimized")
    polls = [subsystem("live", "live", refused), subsystem("connecting", "live", refused), subsystem("connecting", "live", returned)]
    *_, reconnecting, live = diagnose(*polls, subsystem("live", "live", BOTH), learned=(ONE, TWO), step=1.0)
    assert (reconnecting.state, live.state) == ("degraded", "healthy")
    assert [path.cls for path in namespace_cells(reconnecting)["eui.1"].read(MapDetail).path_list] == ["failed", "active"]


def test_a_reconnecting_controller_that_was_not_seen_working_is_lost_at_once_unless_it_is_new() -> None:
    reconnecting = subsystem("live", "connecting", BOTH)
    assert [cell.reasons for cell in diagnose(reconnecting, reconnecting, step=1.0)] == [("controller-lost",)] * 2
    assert diagnose(subsystem("live", "live", BOTH), reconnecting, step=1.0)[-1].state == "healthy"
    new = replace(reconnecting, namespaces=(Namespace(1, "eui.1", 512, {"nvme0": "optimized"}),))
    assert diagnose(new)[0].state == "healthy"


def test_a_failed_namespace_is_listed_however_many_there_are() -> None:
    [cell] = diagnose(subsystem("live", "live", *[BOTH] * 100, ("inaccessible", "inaccessible")))
    assert (cell.detail["namespace_count"], cell.detail["namespaces"][-1]["nsid"]) == (101, 101)


def test_the_nsid_comes_from_sysfs_and_not_from_the_device_name(host: SubsystemHost) -> None:
    place = host.subsystem()
    controller = host.controller(place, 0, 0)
    host.namespace(place, 0, 1, {0: "optimized"})
    host.write(f"{place}/nvme0n1/nsid", "7")
    for name, text in (("nsid", "9"), ("wwid", "eui.09"), ("size", "1")):
        host.write(f"{controller}/nvme0n2/{name}", text)  # A private namespace has no multipath head.
    [found] = host.sysfs.scan().subsystems
    assert [(each.nsid, each.ana) for each in found.namespaces] == [(7, {"nvme0": "optimized"}), (9, {"nvme0": ""})]
    host.write(f"{place}/nvme0n1/nsid", "")
    assert [each.nsid for each in host.sysfs.scan().subsystems[0].namespaces] == [9]


@pytest.mark.parametrize(("non_optimized", "reasons"), [(True, ()), (False, ("no-optimized",))])
def test_accepting_ends_the_warning_that_no_path_is_optimized(non_optimized: bool, reasons: tuple[str, ...]) -> None:
    baseline = apply_acceptance(Baseline(), Acceptance("a:1", (ONE, TWO), non_optimized=non_optimized), 1e9)
    [cell] = observe_nvme([subsystem("live", "live", ("non-optimized", "non-optimized"))], {NQN: baseline}, {}, 0.0, 1e9).cells
    assert cell.reasons == reasons


def test_subsystems_that_are_left_out_are_counted(host: SubsystemHost, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("apply.host.kernel.nvme_subsystems.MAX_SUBSYSTEMS", 1)
    for number, nqn in enumerate(("nqn.a", "nqn.b", "")):
        host.controller(host.subsystem(number, nqn), number, 0)
        assert host.sysfs.scan().omitted == number
    host.write("class/nvme-subsystem/nvme-subsys9", "not a directory")
    assert host.sysfs.scan().omitted == 3


def test_an_unreadable_list_of_subsystems_is_not_an_empty_one(host: SubsystemHost) -> None:
    host.write("class/nvme-subsystem", "not a directory")
    assert host.sysfs.scan().omitted


def test_a_long_change_of_the_ana_state_is_a_problem_of_the_array_and_not_of_the_controller() -> None:
    changing = subsystem("live", "live", ("optimized", "change"))
    cells = diagnose(subsystem("live", "live", BOTH), *[changing] * (int(TRANSIENT_SECONDS) + 1), step=1.0)
    assert [(cell.state, cell.reasons) for cell in cells[-2:]] == [("healthy", ()), ("degraded", ("ana-inaccessible",))]


def test_controllers_that_share_a_host_port_are_one_failure_domain() -> None:
    controllers = (Controller("nvme0", ONE, "tcp", "live"), Controller("nvme1", TWO.replace("10.0.1.5", "10.0.0.5"), "tcp", "live"))
    [cell] = diagnose(replace(subsystem(), controllers=controllers))
    assert cell.detail["flags"] == ["single-failure-domain"]


def test_an_acceptance_without_controllers_is_no_expectation() -> None:
    [cell] = observe_nvme([subsystem()], {NQN: apply_acceptance(Baseline(), Acceptance("a:1", ()), 1e9)}, {}, 0.0, 1e9).cells
    assert (cell.detail["paths"]["expected"], cell.detail["paths"]["expected_source"]) == (None, "none")


@pytest.mark.parametrize(("text", "expected"), [("0", False), ("1", True), ("", None)])
def test_the_cell_says_whether_a_namespace_is_read_only(host: SubsystemHost, text: str, expected: bool | None) -> None:
    place = host.subsystem()
    host.controller(place, 0, 0)
    host.namespace(place, 0, 1, {0: "optimized"})
    host.write(f"{place}/nvme0n1/ro", text)
    [cell] = diagnose(*host.sysfs.scan().subsystems)
    assert cell.detail["namespaces"][0].get("read_only") is expected

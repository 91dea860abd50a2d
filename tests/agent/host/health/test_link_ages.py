"""The ages of a node's links: what restarts them, and what leaves the report unchanged."""

from pathlib import Path
from typing import Any

import msgspec
import pytest

from agent.host.health.link_ages import LinkAgeTracker
from agent.host.health.link_order import LinkOrder
from apply.cells.link_ages import MAX_CHANGED_LINKS, LinkAges
from scripts.golden.host.link_ages import AGES, EARLIER_AGES, LINK_ORDER, SUSPECTED_AGES
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, Cell, content_hash

FIRST, SECOND = "fc:1>a", "fc:2>b"


def lun(name: str = "w", second: str | None = "active", faults: int = 0) -> Cell:
    paths = [{"id": FIRST, "class": "active"}, *([{"id": SECOND, "class": second}] if second else [])]
    return Cell(MULTIPATH_MAP, name, "healthy", (), {"path_list": paths}, {"path_faults": faults})


def ages(*polls: Any) -> tuple[float, dict[str, float]]:
    """Return the age of unchanged links and the other ages by array port, after polls that are ten seconds apart."""
    tracker = LinkAgeTracker(40)
    for number, cells in enumerate(polls):
        tracker.record_poll(cells, 10.0 * number)
    report = tracker.cell({}, 10.0 * (len(polls) - 1), 0).read(LinkAges)
    return report.others, {link.array_port: link.seconds for link in report.changed}


@pytest.mark.parametrize("down", ["failed", "suspect", None])
def test_a_failure_and_a_return_restart_the_age_of_their_link(down: str | None) -> None:
    assert ages([lun()], [lun(second=down)], [lun(second=down)]) == (20, {"fc:b": 10})
    assert ages([lun()], [lun(second=down)], [lun()], [lun()]) == (30, {"fc:b": 10})


def test_a_block_restarts_the_age_of_its_link() -> None:
    blocked = lun()
    blocked.detail["path_list"][1]["dev_state"] = "blocked"
    assert ages([lun()], [blocked], [blocked]) == (20, {"fc:b": 10})


def test_a_failover_and_a_new_lun_on_known_links_are_no_change() -> None:
    assert ages([lun()], [lun(second="standby")], [lun(), lun("new")], [lun("new")]) == (30, {})


def test_a_new_link_is_a_change() -> None:
    assert ages([lun(second=None)], [lun(second=None), lun("new")]) == (10, {"fc:b": 0})


def test_a_failure_between_two_polls_restarts_all_links_of_the_map() -> None:
    assert ages([lun()], [lun(faults=1)]) == (10, {"fc:a": 0, "fc:b": 0})


def test_a_link_is_only_suspected_until_its_own_path_changes() -> None:
    tracker, suspected = LinkAgeTracker(40), []
    for now, cell in enumerate([lun(), lun(faults=1), lun(second="failed", faults=2)]):
        tracker.record_poll([cell], now)
        suspected.append([link.array_port for link in tracker.cell({}, now, 0).read(LinkAges).changed if link.suspected])
    assert suspected == [[], ["fc:a", "fc:b"], ["fc:a"]]
    golden = Path(__file__).parents[3] / "data/golden/suspected_links-1/ages.cell"
    assert msgspec.msgpack.decode(golden.read_bytes(), type=Cell).read(LinkAges) == SUSPECTED_AGES


def test_a_namespace_that_becomes_accessible_is_a_change() -> None:
    def subsystem(state: str) -> Cell:
        return Cell(NVME_SUBSYSTEM, "nqn", "healthy", (), {**lun().detail, "namespaces": [{"nsid": 1, "paths": {SECOND: state}}]})

    assert ages([subsystem("inaccessible")], [subsystem("non-optimized")], [subsystem("optimized")]) == (20, {"fc:b": 10})


def test_unobserved_time_restarts_all_ages() -> None:
    assert ages([lun()], [lun()], None, [lun()], [lun()]) == (10, {})
    tracker = LinkAgeTracker(40)
    tracker.record_poll([lun()], 0)
    tracker.record_poll([lun()], 41)
    assert tracker.cell({}, 41, 0).read(LinkAges).others == 0
    tracker.record_poll(None, 42)
    assert tracker.cell({}, 42, 0).state == "unknown"


def restarted(cells: list[Cell], boot: str = "boot-1") -> LinkAgeTracker:
    tracker = LinkAgeTracker(40, boot)
    tracker.resume(LINK_ORDER)
    tracker.record_poll(None, 490)
    tracker.record_poll(cells, 500)
    return tracker


def test_the_order_outlasts_restarts_until_the_link_returns_but_the_ages_do_not() -> None:
    tracker = LinkAgeTracker(90, "boot-1")
    tracker.record_poll([lun()], 20)
    tracker.record_poll([lun(second="failed")], 100)
    tracker.record_poll(None, 110)
    assert tracker.order() == LINK_ORDER
    tracker = restarted([lun(second=None)])
    assert tracker.cell({}, 500, 0).read(LinkAges) == EARLIER_AGES
    assert tracker.order() == LINK_ORDER
    tracker.record_poll([lun()], 510)
    assert tracker.order() == LinkOrder() and not tracker.cell({}, 510, 0).read(LinkAges).earlier


@pytest.mark.parametrize(("cells", "boot"), [([lun(second=None)], "boot-2"), ([], "boot-1")], ids=["reboot", "unseen failure"])
def test_an_order_that_may_be_wrong_is_dropped(cells: list[Cell], boot: str) -> None:
    tracker = restarted(cells, boot)
    assert tracker.order() == LinkOrder() and not tracker.cell({}, 500, 0).read(LinkAges).earlier


def test_the_golden_order_is_read() -> None:
    golden = Path(__file__).parents[3] / "data/golden/link_order-1"
    assert msgspec.json.decode((golden / "links.json").read_bytes(), type=LinkOrder) == LINK_ORDER
    assert msgspec.msgpack.decode((golden / "ages.cell").read_bytes(), type=Cell).read(LinkAges) == EARLIER_AGES


def test_changes_that_do_not_fit_restart_the_other_links() -> None:
    paths = [{"id": f"fc:1>{number}", "class": "active"} for number in range(MAX_CHANGED_LINKS + 1)]
    others, changed = ages([], [Cell(MULTIPATH_MAP, "w", "healthy", (), {"path_list": paths})])
    assert (others, len(changed)) == (0, MAX_CHANGED_LINKS)


def test_time_alone_changes_no_report_but_a_request_updates_the_ages() -> None:
    tracker, reports = LinkAgeTracker(40), []
    for now in (0, 10, 20):
        tracker.record_poll([lun()], now)
        reports.append(tracker.cell({"n2": 7} if now == 20 else {}, now, now))
    assert content_hash(reports[0]) == content_hash(reports[1])
    assert (reports[2].read(LinkAges).others, reports[2].read(LinkAges).answered) == (20, {"n2": 7})


def test_the_released_format_is_readable() -> None:
    cell = msgspec.msgpack.decode((Path(__file__).parents[3] / "data/golden/links-1/ages.cell").read_bytes(), type=Cell)
    assert cell.read(LinkAges).to_plain() == AGES.to_plain()


def test_the_golden_request_of_a_trial_is_read() -> None:
    file = Path(__file__).parents[3] / "data/golden/trial_requests-1/ages.cell"
    assert msgspec.msgpack.decode(file.read_bytes(), type=Cell).read(LinkAges) == LinkAges([], request=42, full_request=40)


@pytest.mark.parametrize(("has_standby", "changed"), [(True, {}), (False, {"fc:b": 0})])
def test_a_path_that_goes_on_standby_is_no_change(has_standby: bool, changed: dict[str, float]) -> None:
    def subsystem(state: str) -> Cell:
        detail = {"has_standby_paths": has_standby, "namespaces": [{"nsid": 1, "paths": {SECOND: state}}]}
        return Cell(NVME_SUBSYSTEM, "nqn", "healthy", (), {**lun().detail, **detail})

    assert ages([subsystem("optimized")], [subsystem("inaccessible")])[1] == changed

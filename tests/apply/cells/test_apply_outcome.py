"""Apply outcomes, the cells that report them, and the backoff after a failure."""

from apply.cells.apply_outcome import (
    APPLIED_CLOCK,
    ApplyError,
    ApplyOutcome,
    ApplyState,
    apply_cell,
    mark_pending,
    merge_error_history,
    reported_clock,
)
from apply.reconcile.backoff import Backoff
from store.codes.advice import as_advice
from store.codes.finding import Finding
from store.health.cells import content_hash
from store.limits import limit


def test_the_cell_of_an_outcome() -> None:
    outcome = ApplyOutcome(
        ApplyState.FAILED,
        "d2",
        "d1",
        1_800_000_000.5,
        (ApplyError("not-installed", "gone", "apt install multipath-tools", 1_800_000_100.0, 3),),
    )
    cell = apply_cell(outcome, 1_800_000_200.0)
    assert (cell.kind, cell.id, cell.state, cell.reasons) == ("multipath.apply", "config", "failed", ("not-installed",))
    assert cell.detail == {
        "state": "failed",
        "desired": "d2",
        "applied": "d1",
        "at": "2027-01-15T08:00:00Z",
        "errors": [
            {
                "code": "not-installed",
                "message": "gone",
                "hint": "apt install multipath-tools",
                "since": "2027-01-15T08:01:40Z",
                "count": 3,
            }
        ],
        "notes": [],
    }
    assert content_hash(cell) == content_hash(apply_cell(outcome, 5.0))


def test_the_cell_names_the_lun_of_an_error() -> None:
    errors = (ApplyError("wwid-create-failed", "no map", wwid="361"), ApplyError("write-failed", "full"))
    reported = apply_cell(ApplyOutcome(ApplyState.FAILED, "d", errors=errors), 0.0).detail["errors"]
    assert [error.get("wwid") for error in reported] == ["361", None]


def test_the_cell_state_of_each_apply_state() -> None:
    states = {state: apply_cell(ApplyOutcome(state, "d"), 0.0).state for state in ApplyState}
    assert states == {
        ApplyState.IN_SYNC: "healthy",
        ApplyState.PENDING: "pending",
        ApplyState.FAILED: "failed",
        ApplyState.TEARDOWN: "pending",
        ApplyState.NOT_APPLICABLE: "healthy",
        ApplyState.MONITOR: "healthy",
        ApplyState.HELD: "healthy",
    }


def test_an_apply_pending_for_a_minute_is_behind() -> None:
    waits = ApplyOutcome(ApplyState.PENDING, "d2", "d1", since=1000.0)
    assert [apply_cell(waits, now).state for now in (1000.0, 1059.0, 1060.0)] == ["pending", "pending", "degraded"]
    assert apply_cell(waits, 1060.0).reasons == ("apply-behind",) and apply_cell(waits, 1060.0).detail["state"] == "pending"


def test_a_lun_that_was_just_allowed_may_have_its_map_in_a_moment() -> None:
    error = ApplyError("wwid-create-failed", "no map", since=1000.0, wwid="361")
    failed = ApplyOutcome(ApplyState.FAILED, "d", errors=(error, ApplyError("prune-deferred", "in use")))
    soon, late = apply_cell(failed, 1010.0), apply_cell(failed, 1020.0)
    assert (soon.state, soon.detail["state"], [note["code"] for note in soon.detail["notes"]]) == (
        "pending",
        "pending",
        ["wwid-create-failed"],
    )
    assert (late.state, late.detail["state"], late.detail["notes"]) == ("failed", "failed", [])
    worse = ApplyOutcome(ApplyState.FAILED, "d", errors=(error, ApplyError("write-failed", "full")))
    assert apply_cell(worse, 1010.0).reasons == ("write-failed",) and apply_cell(worse, 1010.0).state == "failed"


def test_the_cell_reports_the_applied_clock_unless_it_has_too_many_actors() -> None:
    clock = {bytes([n]) * 16: n for n in (2, 1)}
    reported = reported_clock(clock)
    assert reported == {"01" * 16: 1, "02" * 16: 2}
    outcome = ApplyOutcome(ApplyState.IN_SYNC, "d", "d", applied_clock=reported)
    assert apply_cell(outcome, 0.0).detail[APPLIED_CLOCK] == reported
    assert mark_pending(outcome, "d2", 1.0).applied_clock == reported, (
        "the applied clock is still reported while a newer version is pending"
    )
    assert APPLIED_CLOCK not in apply_cell(ApplyOutcome(ApplyState.IN_SYNC, "d", "d"), 0.0).detail
    most = {n.to_bytes(16): 1 for n in range(limit("applied_clock"))}
    assert len(reported_clock(most)) == len(most) and reported_clock({**most, b"x" * 16: 1}) == {}


def test_a_repeated_error_keeps_its_start_time_and_is_counted() -> None:
    first = merge_error_history([Finding("a", "m"), Finding("a", "m"), Finding("b", "m")], (), 10.0, counted=True)
    assert first == (ApplyError("a", "m", "", 10.0, 1), ApplyError("b", "m", "", 10.0, 1))
    second = merge_error_history([Finding("b", "m", "new hint"), Finding("a", "other")], first, 20.0, counted=True)
    assert second == (ApplyError("b", "m", "", 10.0, 2).advised("new hint"), ApplyError("a", "other", "", 20.0, 1))
    assert merge_error_history([Finding("b", "m")], second, 30.0, counted=False)[0].count == 2


def test_successive_edits_do_not_reset_the_pending_time() -> None:
    first = mark_pending(ApplyOutcome(ApplyState.IN_SYNC, "d1", "d1", since=5.0), "d2", 10.0)
    assert (first.state, first.desired, first.applied, first.since) == (ApplyState.PENDING, "d2", "d1", 10.0)
    assert mark_pending(first, "d3", 50.0) == ApplyOutcome(ApplyState.PENDING, "d3", "d1", since=10.0)


def test_backoff() -> None:
    backoff = Backoff().for_digest("d1")
    assert backoff.seconds == 0
    waits = []
    for _ in range(8):
        backoff = backoff.failed("d1")
        waits.append(backoff.seconds)
    assert waits == [10, 20, 40, 80, 160, 300, 300, 300]
    assert backoff.for_digest("d1") == backoff
    assert backoff.for_digest("d2").seconds == 0
    assert backoff.failed("d2").seconds == 10
    assert backoff.succeeded("d1").seconds == 0


def test_a_finding_keeps_its_lun_and_hint_in_the_stored_form() -> None:
    findings = [Finding("a", "m", "h", ids=("361",)), Finding("b", "m")]
    stored = merge_error_history(findings, (), 10.0, counted=True)
    assert [error.wwid for error in stored] == ["361", ""]
    assert [error.to_finding() for error in stored] == [item._replace(advice=as_advice(item.advice)) for item in findings]

"""The decision table, and the evidence that needs several readings."""

import pytest

from apply.health.reasons.history import Attempt, ConnectionHistory, DeviceHistory
from apply.health.reasons.table import Connects, DeviceEvidence, FoundReason, NetworkEvidence, TransportEvidence, find_reason

UP = TransportEvidence(True, "LOGGED_IN", uses_tcp=True, is_iscsi=True, has_link=True)
DOWN = UP._replace(is_up=False, state="FAILED", network=NetworkEvidence())
BLOCKED = TransportEvidence(False, "Blocked", has_link=True)
RUNNING = DeviceEvidence("running", "active/optimized", 512, 512, 512)
OFFLINE = DeviceEvidence("offline", may_be_revived=True, rechecks_wwid=True, map_may_reload=True)
SMALL = RUNNING._replace(request_kb=64)
BEYOND = "portal-silent tcp-dropped login-refused"


def network(**facts):
    return DOWN._replace(network=NetworkEvidence(**facts))


@pytest.mark.parametrize(
    ("transport", "device", "expected"),
    [
        (DOWN._replace(iscsid_runs=False, has_link=False), None, "iscsid-stopped"),
        (DOWN._replace(is_disabled=True, has_link=False), None, "interface-disabled"),
        (DOWN._replace(has_link=False), None, "no-link"),
        (TransportEvidence(has_link=False), None, "no-link"),
        (network(has_address=False), None, "no-route"),
        (network(has_route=False), None, "no-route"),
        (network(detour="eth0", next_hop_answers=False), None, f"no-route {BEYOND}"),
        (DOWN._replace(network=None, has_link=None), None, f"no-link no-route {BEYOND}"),
        (DOWN, OFFLINE, BEYOND),
        (DOWN._replace(iscsid_runs=None), None, f"iscsid-stopped {BEYOND}"),
        (network(next_hop_answers=False), None, "portal-silent"),
        (network(next_hop_answers=False, router="10.0.0.1"), None, "router-silent"),
        (network(next_hop_answers=True), None, "tcp-dropped login-refused"),
        (network(next_hop_answers=True, connects=Connects.HANG), None, "tcp-dropped"),
        (network(next_hop_answers=True, connects=Connects.END), None, "login-refused"),
        (network(next_hop_answers=True, connects=Connects.END)._replace(iscsid_runs=None), None, "iscsid-stopped login-refused"),
        (network(next_hop_answers=True, connects=Connects.HANG, router="10.0.0.1"), None, "portal-silent tcp-dropped"),
        (BLOCKED, None, "left-fabric"),
        (BLOCKED._replace(has_link=None), None, "no-link left-fabric"),
        (BLOCKED._replace(state="Marginal"), OFFLINE, None),
        (UP._replace(has_link=False, iscsid_runs=False), OFFLINE, "device-offline"),
        (UP, RUNNING._replace(is_up=True), None),
        (UP, RUNNING._replace(state="blocked", is_refused=True), None),
        (UP, RUNNING._replace(access_state="unavailable", is_refused=True), "alua-state"),
        (UP, RUNNING._replace(access_state="standby", is_refused=True), "alua-state lun-refused"),
        (UP, RUNNING._replace(access_state="unknown", is_refused=True), "alua-state lun-refused"),
        (UP, RUNNING._replace(is_refused=True), "lun-refused"),
        (TransportEvidence(), RUNNING._replace(is_refused=True), None),
        (UP, SMALL, "lun-refused requests-too-large"),
        (UP, SMALL._replace(is_refused=True), "lun-refused"),
        (UP, SMALL._replace(is_refused=False, is_up=True), "requests-too-large"),
        (UP, SMALL._replace(is_refused=False, is_up=True, request_kb=0), None),
    ],
)
def test_each_row_gives_its_reason_or_its_candidates(transport, device, expected):
    verdict = find_reason(transport, device)
    assert (verdict and (verdict.reason or " ".join(verdict.candidates))) == expected
    assert verdict is None or (verdict.evidence and bool(verdict.reason) == (" " not in expected))


@pytest.mark.parametrize("device", [RUNNING, RUNNING._replace(access_state="standby"), SMALL._replace(has_failed_below=True)])
def test_a_failed_path_that_is_logged_in_has_only_its_evidence(device):
    assert find_reason(UP, device) == FoundReason(evidence=("the iSCSI session is logged in", "the device is running"))


@pytest.mark.parametrize(
    ("device", "remedy"),
    [
        (OFFLINE, "set-running"),
        (OFFLINE._replace(rechecks_wwid=False), "delete"),
        (OFFLINE._replace(rechecks_wwid=False, map_may_reload=False), ""),
        (OFFLINE._replace(may_be_revived=False), ""),
        (SMALL._replace(is_refused=False), "raise-limit"),
        (SMALL._replace(is_refused=False, hardware_kb=64), ""),
    ],
)
def test_a_remedy_is_safe_and_possible(device, remedy):
    assert find_reason(UP, device).remedy == remedy


def readings(attempt_at, seconds):
    history = ConnectionHistory(0)
    return [history.record(attempt_at(now), now) for now in range(0, seconds + 1, 2)]


def test_a_dead_portal_that_the_kernel_still_trusts_is_never_taken_for_a_firewall():
    results = readings(lambda now: Attempt(now < 54, True), 120)
    assert set(results) == {(None, Connects.UNKNOWN), (False, Connects.UNKNOWN)}
    assert results.index((False, Connects.UNKNOWN)) == 29, "one unanswered reading does not count"


@pytest.mark.parametrize(
    ("attempt_at", "expected"),
    [
        (lambda now: Attempt(True, now % 8 < 5), (True, Connects.HANG)),
        (lambda now: Attempt(now % 20 == 0 or None, now == 30), (True, Connects.END)),
        (lambda now: Attempt(True, now < 28), (True, Connects.UNKNOWN)),
        (lambda now: Attempt(True, None), (True, Connects.UNKNOWN)),
        (lambda now: Attempt(None, False), (None, Connects.UNKNOWN)),
        (lambda now: Attempt(True, False) if now > 10 else None, (None, Connects.UNKNOWN)),
    ],
)
def test_connections_are_judged_after_a_whole_minute(attempt_at, expected):
    *earlier, last = readings(attempt_at, 60)
    assert set(earlier) == {(None, Connects.UNKNOWN)} and last == expected


def test_a_restart_of_iscsid_is_no_reason():
    history = ConnectionHistory(0)
    states = [history.iscsid_runs(runs, 2 * index) for index, runs in enumerate([False, False, True, False, False, False])]
    assert states == [None, None, True, None, None, False]


def refusals(*counters, is_up=False):
    history = DeviceHistory()
    return [history.is_refused(errors, timeouts, 20 * index, is_up=is_up) for index, (errors, timeouts) in enumerate(counters)]


def test_the_error_counter_tells_a_refusal_from_a_request_that_was_never_sent():
    assert refusals((5, 0), (6, 0), (7, 0)) == [None, None, True]
    assert refusals((5, 0), (6, 1), (7, 2)) == [None, None, None]
    assert refusals((5, 0), (5, 0), (5, 0)) == [None, None, False]
    assert refusals((5, 0), (5, 0), (6, 0), (6, 0), is_up=True) == [None, False, None, None]

"""The one interpretation of each transport's states."""

import pytest

from apply.host.kernel.fc import port_works
from apply.host.kernel.iscsi import session_works
from apply.host.kernel.nvme import controller_works


@pytest.mark.parametrize(
    ("works", "working", "failed"),
    [
        (port_works, ["Online", "Marginal"], ["Blocked", "Not Present", "Deleted", "Linkdown", "Offline", "Error", "Bypassed"]),
        (session_works, ["LOGGED_IN"], ["FAILED", "FREE"]),
        (controller_works, ["live"], ["new", "connecting", "resetting", "deleting", "deleting (no IO)", "dead"]),
    ],
)
def test_a_state_works_or_fails_or_is_unknown(works, working, failed):
    assert {works(state) for state in working} == {True}
    assert {works(state) for state in failed} == {False}
    assert {works(state) for state in ("", "Unknown", "unknown state", "a later word")} == {None}

"""The paths that would not return after an interruption, because iscsid is stopped."""

import pytest

from agent.cluster.san.checks.iscsid import iscsid_doubt
from agent.cluster.san.parts import Link
from apply.cells.audit.facts import Reading
from apply.cells.audit.iscsid import IscsidFacts


@pytest.mark.parametrize(
    ("facts", "code"),
    [
        (IscsidFacts(sessions=1), None),
        (IscsidFacts(stopped=True), "needs-iscsid"),
        (IscsidFacts(stopped=True, firmware_portals=["10.0.1.1:3260"]), None),
        (IscsidFacts(stopped=True, firmware_portals=["10.0.2.1:3260"]), "needs-iscsid"),
    ],
)
def test_a_session_needs_a_running_iscsid_unless_firmware_manages_it(facts, code):
    doubt = iscsid_doubt({"n1": Reading(facts)}, Link("n1", "iscsi:10.0.1.9", "iscsi:10.0.1.1:3260"))
    assert (doubt and doubt.code) == code

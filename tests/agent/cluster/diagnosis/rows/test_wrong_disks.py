"""The advice for a LUN whose number the array has given to another disk."""

from typing import Any

from agent.cluster.diagnosis.rows.wrong_disks import CHECK_MAPPING_FIRST
from tests.agent.cluster.diagnosis.cells import seen

BOTH = ("n1", "n2")


def hints(row: Any, node: str) -> dict[str, str]:
    return {problem.code: problem.hint for problem in row.findings if node in problem.nodes}


def test_a_reassigned_path_is_neither_accepted_nor_rescanned_but_an_ordinary_lost_path_may_be(diagnose_row: Any) -> None:
    dropped = seen("degraded", "path-lost", "single-path", "path-reassigned", flags=["session-without-path"])
    row = diagnose_row({"n1": dropped, "n2": seen("degraded", "path-lost")}, expected=BOTH)
    on_n1 = hints(row, "n1")
    assert "Do not rescan" in on_n1.pop("path-reassigned")
    assert on_n1 == dict.fromkeys(("path-lost", "single-path", "session-without-path"), CHECK_MAPPING_FIRST)
    assert "pathmesh accept" in hints(row, "n2")["path-lost"]


def test_the_error_names_the_devices_and_overrules_all_other_advice(diagnose_row: Any) -> None:
    reasons = ("wrong-disk", "path-failed", "path-reassigned")
    wrong = seen("failed", *reasons, flags=["wrong-disk"], wrong_devices=["sdb"], serials=["other"])
    row = diagnose_row({"n1": seen(), "n2": wrong}, expected=BOTH)
    error, *others = row.findings
    assert (error.code, error.nodes) == ("wrong-disk", ("n2",)) and error.message.endswith("through sdb on n2")
    assert {problem.code: problem.hint for problem in others} == dict.fromkeys(reasons[1:], CHECK_MAPPING_FIRST)
    assert row.nodes["n1"].reasons == ()

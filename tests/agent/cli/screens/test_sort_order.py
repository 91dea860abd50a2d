"""The sort order on every screen: LUNs with the fewest usable paths come first, and a last path is always shown."""

from agent.cli.screens import matrix
from agent.cli.terminal.console import Console
from tests.agent.cli.screens.statuses import lun, status

LUNS = [
    lun("a", "healthy", 2, 2),
    lun("b", "unknown", 1, last={"state": "degraded"}),
    lun("c", "degraded", 3),
    lun("d", "healthy", 1, 1),
    lun("e", "degraded", 1),
    lun("f", "failed", 0),
]


def test_status_order() -> None:
    lines = status(LUNS)
    assert [line.split()[1] for line in lines[-6:]] == list("fedcba")
    assert "  healthy   d  n2: one path left (1/1)" in lines and any(line.endswith("; 2 with one path left") for line in lines)


def test_many_accepted_last_paths_hide_no_problem() -> None:
    lines = status([*(lun(f"x{n}", "healthy", 1, 1, acked={"by": f"n{n // 2}"}) for n in range(40)), lun("c", "degraded", 3)])
    assert lines[-2].endswith("n2: 3/4 paths") and lines[-1] == "  and 22 more: run `pathmesh status -v` to list all"


def test_matrix_order() -> None:
    assert matrix.matrix_screen(Console(), LUNS, {}) == [
        "RESOURCE  STATE     n2        n1",
        "f         failed    FAIL 0/4  2/2",
        "e         degraded  deg 1/4*  2/2",
        "d         healthy   1/1*      2/2",
        "c         degraded  deg 3/4   2/2",
        "b         unknown   ?(deg)    2/2",
        "a         healthy   2/2       2/2",
        "FAIL=failed, deg=degraded, ?=unknown, *=one path left, (...)=last known state",
    ]


def test_a_row_with_an_unknown_node_also_describes_the_nodes_that_give_it_its_state() -> None:
    row = lun("a", "unknown", 2, last={"state": "healthy"}) | {"state": "healthy"}
    assert status([row])[-1] == "  healthy  a  n2: unknown (was healthy); n1: 2/2 paths"


def test_a_failed_path_counts_even_if_it_was_never_expected() -> None:
    row = lun("a", "degraded", 1, paths={"usable": 1, "failed": 1, "visible": 2, "expected": 1})
    assert status([row])[-1].endswith("n2: one path left (1/2)")

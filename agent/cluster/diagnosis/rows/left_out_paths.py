"""The step for a path device that is not in its LUN's map. This module does no I/O."""

from collections.abc import Iterator, Mapping, Sequence

from agent.cluster.diagnosis.rows.node_splits import split_by_node
from apply.cells.multipath_map import LeftOutObstacle, MapDetail
from store.codes.advice import Advice, Hint, Role, Step
from store.codes.finding import Finding
from store.codes.maps import ADD_PATH_COMMAND, CHECK_WWID_COMMAND, IO_HANGS, NO_PATHS, PATH_LEFT_OUT
from store.codes.table import FOLLOWS_PATH_LOSS

_STEPS: Mapping[object, Hint] = {
    LeftOutObstacle.NONE: f"Run `{ADD_PATH_COMMAND}` on NODE. This adds the device only if it still leads to the LUN",
    LeftOutObstacle.SIZE: Advice.of(
        "The LUN has grown. Run `pathmesh lun resize LUN`, which also adds the path",
        Step(f"rescan the map's paths and run `multipathd resize map MAP` on NODE, then run `{ADD_PATH_COMMAND}`", Role.BY_HAND),
    ),
    LeftOutObstacle.IN_USE: "The device is used directly on NODE, so do not add it yet. Move its user to the map first",
    LeftOutObstacle.RETIREMENT: "The LUN is being retired, so do not add its paths to the map. See `pathmesh task ls`",
}
_GROWN_WITHOUT_PATHS = (
    "The LUN has grown while its map had no path, so multipathd refuses its devices. "
    f"Run `{CHECK_WWID_COMMAND} && multipath WWID` on NODE, which loads the map with the new size"
)
"""A resize needs the map's paths, so `pathmesh lun resize` would wait forever."""


def with_left_out_steps(findings: Sequence[Finding], details: Mapping[str, MapDetail]) -> Iterator[Finding]:
    """Yield a LUN's findings, split by node where the step depends on what keeps a path out of the map."""
    left_out = next((problem for problem in findings if problem.code == PATH_LEFT_OUT), None)
    if left_out is None:
        yield from findings
        return
    without_paths = {node for problem in findings if problem.code == NO_PATHS for node in problem.nodes}

    def step_on(node: str, problem: Finding) -> Hint | None:
        if node not in left_out.nodes or node not in details:
            return None
        obstacle = details[node].left_out_obstacle
        names_the_problem = problem is left_out or (problem.code in (NO_PATHS, IO_HANGS) and node in without_paths)
        would_restore_paths = obstacle == LeftOutObstacle.RETIREMENT and problem.code in FOLLOWS_PATH_LOSS
        if names_the_problem and obstacle == LeftOutObstacle.SIZE and node in without_paths:
            return _GROWN_WITHOUT_PATHS
        return _STEPS.get(obstacle) if names_the_problem or would_restore_paths else None

    def case_on(problem: Finding, node: str) -> Finding:
        step = step_on(node, problem)
        return problem._replace(advice=step, arguments=left_out.arguments) if step else problem

    for problem in findings:
        yield from split_by_node(problem, case_on)

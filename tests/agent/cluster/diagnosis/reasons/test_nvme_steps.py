"""A known reason gives the step of an NVMe subsystem's problem, also if no failed part explains it."""

import pytest

from agent.cluster.diagnosis.grouped.group import Group as FindingGroup
from agent.cluster.diagnosis.grouped.reason_choice import choose_step
from agent.cluster.diagnosis.outages import NO_OUTAGES
from agent.cluster.diagnosis.reasons.lookup import Reasons
from agent.cluster.diagnosis.rows.nvme import diagnose_subsystem
from agent.cluster.san.graph import San
from agent.cluster.san.paths import Group, PathState, Pattern, SanNode, SanPath
from apply.cells.multipath_map import no_paths
from apply.cells.nvme_subsystem import ListedController, SubsystemDetail
from apply.cells.path_reasons import DownPaths, PathReasons
from store.codes.maps import ALL_PATHS_FAILED, CONTROLLER_LOST, IO_HANGS, NAMESPACE_LOST
from store.health.cells import NVME_SUBSYSTEM, Cell
from store.health.matrix import CellState, EffectiveCell

NQN = "nqn.2014-08.com.example:one"
ENDS = ("nvme:10.0.1.11", "nvme:10.0.1.200:4420")
RECONNECTING = [ListedController("a", "failed", state="connecting")]
ONE_LIVE = SubsystemDetail(path_list=RECONNECTING, paths={**no_paths(), "usable": 1})
NONE_LIVE = SubsystemDetail(path_list=RECONNECTING)
GONE = SubsystemDetail(missing_paths=["a"])


@pytest.mark.parametrize(
    ("detail", "codes", "reason", "gives_step"),
    [
        (ONE_LIVE, [CONTROLLER_LOST], "login-refused", True),
        (NONE_LIVE, [ALL_PATHS_FAILED], "login-refused", True),
        (NONE_LIVE, [IO_HANGS], "tcp-dropped", True),
        (GONE, [ALL_PATHS_FAILED, NAMESPACE_LOST], "no-route", True),
        # A live controller does not serve the namespace either, so the array comes first.
        (ONE_LIVE, [ALL_PATHS_FAILED], "login-refused", False),
        (ONE_LIVE, [NAMESPACE_LOST], "no-route", False),
    ],
)
def test_a_known_reason_replaces_the_guess(detail, codes, reason, gives_step):
    cell = Cell(NVME_SUBSYSTEM, NQN, "failed", tuple(codes), detail.to_plain())
    findings = diagnose_subsystem(NQN, {"n1": EffectiveCell(CellState.FAILED, cell.reasons, cell)}, None, ()).findings
    assert {item.code for item in findings} == set(codes)
    paths = Pattern((SanPath(*ENDS, PathState.FAILED),))
    san = San([SanNode("n1", groups=(Group(paths, frozenset({NQN})),))])
    reasons = Reasons(san, {"n1": PathReasons([DownPaths(*ENDS, reason=reason, rest=True)])})
    step = choose_step(FindingGroup("id", leads=list(findings)), {"n1": [NQN]}, reasons, NO_OUTAGES, {})
    assert (step and step.reason) == (reason if gives_step else None)

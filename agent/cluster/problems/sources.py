"""The interface by which a feature adds its problems to the list. `agent.wiring` registers the sources."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from agent.cluster.diagnosis.accepted_setups import NO_SETUPS, Setups
from agent.cluster.diagnosis.direct_use import DirectUses
from agent.cluster.diagnosis.outages import Rows
from agent.cluster.view.cluster_view import ClusterView
from store.codes.advice import Hint
from store.codes.finding import Finding


class Scope(NamedTuple):
    """The input of a source. `nodes` have a current report and are not in maintenance, and their problems are wanted."""

    view: ClusterView
    nodes: Sequence[str]
    rows: Rows
    direct: DirectUses
    silent: Sequence[str] = ()
    """The nodes outside maintenance whose report is not current."""
    in_maintenance: Sequence[str] = ()
    """The nodes in maintenance that have a current report. Of their problems, those that forbid reassurance are wanted too."""
    silent_in_maintenance: Sequence[str] = ()
    """The other nodes in maintenance. The same problems of their last reports are wanted, marked by `as_last_known`."""


class Contribution(NamedTuple):
    """The result of a source. It is computed after every change of the cluster, so it must be cheap or cached."""

    findings: Sequence[Finding] = ()
    """The problems that the nodes' cells do not show. One with `ids` is about exactly one LUN. One without is shown as it is."""
    accepted: Setups = NO_SETUPS
    """The warnings that an admin can end, or has ended."""
    hints: Mapping[str, Hint] = {}
    """By WWID, the hint that replaces those of the LUN's own findings, because following them would do harm."""
    weaknesses: Callable[[], Iterable[Finding]] = tuple
    """Returns lasting problems of the setup, which have no `ids`. It may be slow, because only the whole list includes them."""
    undecided_nodes: Collection[str] = ()
    """The nodes that may have a problem which the source cannot confirm yet."""
    last_findings: Sequence[Finding] = ()
    """The `findings` in the last reports of the `silent` nodes. Nobody knows whether they still apply."""
    last_accepted: Callable[[Rows], Setups] = lambda _rows: NO_SETUPS
    """Returns `accepted` for the `silent` nodes, given the rows that their last reports would have."""
    damage: Sequence[Finding] = ()
    """The findings about a LUN whose damage outlasts them. Incidents record them even without a row, and on nodes in maintenance."""


ProblemSource = Callable[[Scope], Contribution]

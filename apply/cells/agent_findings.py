"""The cell in which a node with an alert destination shares the problems of its own agent."""

from collections.abc import Sequence

from store.codes.entry import Code
from store.health.cells import ALERT_AGENT
from store.health.detail import Detail

AGENT_CELL = (ALERT_AGENT, "agent")
"""The kind and id of the cell that contains `AgentFindings`."""


class AgentFindings(Detail, frozen=True):
    """The codes of problems that only the affected agent can detect. They are shared so that any node can send the alert."""

    codes: Sequence[Code] = []

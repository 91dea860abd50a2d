"""The wait for the nodes to read the audit's facts again. One request waits briefly, and a client can continue it with another."""

from typing import NamedTuple

from agent.cluster.view.cluster_view import ClusterView
from agent.host.loops import Host
from agent.host.new_polls import CONFIRM_SECONDS, answers_to, wait_until
from agent.host.readers.subjects import REREADING, STILL_READING
from store.health.cells import AUDIT_FACTS


class Refresh(NamedTuple):
    """The state of one request for new facts."""

    request: int
    late: set[str]
    """The reachable nodes that have not answered."""
    waiting: list[str]
    """The nodes that are worth waiting for, because they are still reading."""


async def await_facts(view: ClusterView, host: Host, request: int, including: str = "") -> Refresh:
    """Wait briefly for the answers to a request. Of the nodes in maintenance, wait only for the one named by `including`."""

    def waiting() -> list[str]:
        answers = answers_to(view, host, request)
        nodes = {*view.fresh_nodes(), view.own_name} - (set(view.maintenance()) - {including})
        return sorted(node for node in nodes if answers.get(node) is False or _is_reading(view, node))

    await wait_until(lambda: not waiting(), CONFIRM_SECONDS)
    answered = {node for node, has_answered in answers_to(view, host, request).items() if has_answered}
    return Refresh(request, set(view.fresh_nodes()) - answered, waiting())


def _is_reading(view: ClusterView, node: str) -> bool:
    if not view.entries(node):  # its first poll has not ended
        return True
    errors = (cell.detail.get("error") for cell in view.cells_of(node, AUDIT_FACTS).values() if cell.state != "healthy")
    return any(error in (*STILL_READING, REREADING) for error in errors)

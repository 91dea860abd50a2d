"""The request that all nodes poll their hosts again, so that a decision does not rest on an older report."""

import asyncio
import time
from collections.abc import Callable
from typing import Protocol

from agent.cluster.view.cluster_view import ClusterView
from apply.cells.link_ages import LINK_AGES_CELL, LinkAges, Purpose

CONFIRM_SECONDS = 10.0
"""How long the nodes have to answer."""
_CHECK_SECONDS = 0.05


class Asker(Protocol):
    """The part of `Host` that sends the requests."""

    @property
    def last_poll_request(self) -> int: ...

    def request_polls(self, purpose: Purpose = ...) -> int: ...


async def poll_all_nodes(view: ClusterView, host: Asker, seconds: float = CONFIRM_SECONDS, *, purpose: Purpose = Purpose.FULL) -> set[str]:
    """Ask all nodes for a new poll, and return those whose current report comes from such a poll.

    The nodes skip the slow readers whose facts the `purpose` does not need.
    """
    request = host.request_polls(purpose)
    await wait_until(lambda: all(answers_to(view, host, request, purpose).values()), seconds)
    return {name for name, has_answered in answers_to(view, host, request, purpose).items() if has_answered}


def answers_to(view: ClusterView, host: Asker, request: int, purpose: Purpose = Purpose.FULL) -> dict[str, bool]:
    """Return whether each reachable node has answered this request or a later one. Versions that cannot answer are omitted."""
    cells = {name: cell for name in view.fresh_nodes() if (cell := view.cell(name, *LINK_AGES_CELL)) is not None}
    answers = {name: cell.read(LinkAges).answer_to(view.own_name, purpose) for name, cell in cells.items()}
    return {name: request <= number <= host.last_poll_request for name, number in answers.items()}


async def wait_until(is_done: Callable[[], bool], seconds: float) -> None:
    """Wait until a condition on the nodes' reports is true, or the time is up."""
    deadline = time.monotonic() + seconds
    while not is_done():
        if time.monotonic() >= deadline:
            return
        await asyncio.sleep(_CHECK_SECONDS)

"""The request that all nodes poll their hosts again, so that a decision does not rest on an older report."""

import asyncio
import time

from agent.cluster.view.cluster_view import ClusterView
from agent.host.loops import Host
from apply.cells.link_ages import LINK_AGES_CELL, LinkAges

CONFIRM_SECONDS = 10.0
"""How long the nodes have to answer."""
_CHECK_SECONDS = 0.05


async def poll_all_nodes(view: ClusterView, host: Host, seconds: float = CONFIRM_SECONDS) -> set[str]:
    """Ask all nodes for a new poll, and return those whose current report comes from such a poll."""
    deadline = time.monotonic() + seconds
    first = host.request_polls()
    while True:
        cells = {name: cell for name in view.fresh_nodes() if (cell := view.cell(name, *LINK_AGES_CELL)) is not None}
        answers = {name: cell.read(LinkAges).answered.get(view.own_name, 0) for name, cell in cells.items()}
        confirmed = {name for name, number in answers.items() if first <= number <= host.last_poll_request}
        if len(confirmed) == len(cells) or time.monotonic() >= deadline:
            return confirmed
        await asyncio.sleep(_CHECK_SECONDS)

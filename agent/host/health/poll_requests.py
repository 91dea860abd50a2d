"""The requests by which one node asks all others for a new poll. A request and its answer travel in the cell of link ages.

    a request is    when
    received        a peer's report has a new number, or this node asks
    open            a full scan of the disks' users, and the slow readers of its purpose, have finished, and began after it was received
    answered        a health poll is published that began after the request became open

Requests wait in two queues. Those of `ok-to-stop` have their own, so that they never wait for the audit's other readers.

An answer also answers all earlier requests of its node in that queue, and a peer may never see their numbers. A node therefore also
reports its latest *full* request, and a scan is full while one of those is unserved.
"""

import asyncio
import secrets
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence

import structlog
from msgspec import UNSET
from msgspec.structs import replace

from apply.cells.link_ages import STOP_PREFIX, LinkAges, Purpose

Scan = Callable[[Purpose], Awaitable[None]]
_OWN = ""
"""The name of this node among the askers."""

log = structlog.get_logger("host")


class _Queue:
    """The latest request and the latest full request of each asker. A scan has the purpose `least` unless a full request waits."""

    def __init__(self, least: Purpose) -> None:
        self.latest: Mapping[str, tuple[int, int]] = {}
        self.open: Mapping[str, tuple[int, int]] = {}
        self._least = least
        self._received = asyncio.Event()

    def receive(self, name: str, request: int, full_request: int, nodes: Collection[str] | None = None) -> bool:
        """Record an asker's numbers, and return whether they are new. Forget the peers that are not among `nodes`."""
        if not request or request == self.latest.get(name, (0, 0))[0]:
            return False
        kept = {asker: numbers for asker, numbers in self.latest.items() if nodes is None or asker == _OWN or asker in nodes}
        self.latest = kept | {name: (request, full_request)}
        self._received.set()
        return True

    async def serve(self, scans: Sequence[Scan], poll_now: Callable[[], None]) -> None:
        while True:
            await self._received.wait()
            self._received.clear()
            received = self.latest
            needs_all = any(full not in (0, self.open.get(name, (0, 0))[1]) for name, (_, full) in received.items())
            results = await asyncio.gather(*(scan(Purpose.FULL if needs_all else self._least) for scan in scans), return_exceptions=True)
            # Only the type is logged, because a message about storage.cfg may contain a password.
            if errors := [type(result).__name__ for result in results if result is not None]:
                log.error("failed to scan the users of disks", why=", ".join(errors))
            else:
                self.open = received
                poll_now()


class PollRequests:
    """This node's requests, and those that it has received."""

    def __init__(self) -> None:
        self.last = 0
        """The number of this node's latest request."""
        self._stops, self._others = _Queue(Purpose.STOP), _Queue(Purpose.TRIAL)

    def new(self, purpose: Purpose) -> int:
        """Ask all nodes for a new poll, and return the request's number. It starts at random, so that no old answer matches it."""
        self.last = (self.last or secrets.randbelow(2**48)) + 1
        queue = self._stops if purpose is Purpose.STOP else self._others
        queue.receive(_OWN, self.last, self.last if purpose is Purpose.FULL else queue.latest.get(_OWN, (0, 0))[1])
        return self.last

    def receive(self, peer: str, ages: LinkAges, nodes: Collection[str]) -> bool:
        """Record the requests in a peer's report, and return whether one of them is new."""
        request, full_request = ages.request, ages.request if ages.full_request is UNSET else ages.full_request
        stop_request = 0
        if ages.requests is not UNSET:
            stop_request, request, full_request = ages.requests
        return self._stops.receive(peer, stop_request, 0, nodes) | self._others.receive(peer, request, full_request, nodes)

    def open(self, own_name: str) -> dict[str, int]:
        """Return `LinkAges.answered` for a poll that begins now."""
        answered = {name or own_name: request for name, (request, _) in self._others.open.items()}
        for name in self._stops.latest:
            answered[STOP_PREFIX + (name or own_name)] = self._stops.open.get(name, (0, 0))[0]
        return answered

    def added_to(self, ages: LinkAges) -> LinkAges:
        """Return a report with this node's requests."""
        (stop_request, _), (request, full_request) = (queue.latest.get(_OWN, (0, 0)) for queue in (self._stops, self._others))
        requests = (stop_request, request, full_request) if stop_request else UNSET
        return replace(ages, request=self.last, full_request=UNSET if full_request == self.last else full_request, requests=requests)

    async def serve(self, scans: Sequence[Scan], poll_now: Callable[[], None]) -> None:
        """Run the scans after each request, until cancelled. If one fails, the request gets no answer."""
        async with asyncio.TaskGroup() as group:
            for queue in (self._stops, self._others):
                group.create_task(queue.serve(scans, poll_now))

"""The exchange of inspections: a node asks all nodes for the facts about a LUN before a task or a write, or to list its users.

Requests and answers travel in one cell of each node's health, so the exchange writes no edit and a dry run leaves no trace. An answer
is withdrawn together with its request. Any member can ask, so the work is bounded: a node inspects `MAX_PARALLEL` LUNs at a time,
one per peer, and pauses after each.
"""

import asyncio
import secrets
from collections.abc import Awaitable, Callable, Iterable

import msgspec
import structlog

from agent.base.debounce import wait_for_event
from agent.cluster.view.cluster_view import ClusterView
from apply.cells.tasks import INSPECTIONS_CELL, Answers, InspectionAnswer, InspectionRequest, Inspections, LunInspection
from apply.multipathd.topology import sanitize
from apply.options.wwid import check_wwid
from store.errors import PathmeshError, UsageError
from store.limits import KIB, limit
from store.replica.feature_level import TASKS_LEVEL

MAX_REQUESTS = limit("inspection_requests")
MAX_PARALLEL = 2
INSPECTION_SECONDS = 60.0
"""The time limit of one inspection. Each of its steps has a shorter one."""
PAUSE_SECONDS = 0.2
"""The shortest pause between two inspections for one peer. After a slower inspection, the pause is as long as that took."""
MAX_PAUSE_SECONDS = 3.0
_ANSWER_BYTES = limit("cell_bytes") - 8 * KIB
"""The room for all answers. The rest of the cell is left for the requests and for the notices that an answer does not fit."""
_MAX_ANSWERS = 16
_TOO_LARGE = LunInspection(unknown=["the answer is too large to be sent"])

log = structlog.get_logger("tasks")


class InspectionExchange:
    """This node's requests, and its answers to those of its peers. `changed` is called when `detail` has changed."""

    def __init__(self, view: ClusterView, inspect: Callable[[str], Awaitable[LunInspection]], changed: Callable[[], None]) -> None:
        self._view = view
        self._inspect = inspect
        self._changed = changed
        self._requests: dict[int, tuple[str, asyncio.Event]] = {}
        """This node's open requests by number: the WWID, and the event that is set when an answer may have arrived."""
        self._asked: dict[str, dict[int, str]] = {}
        """The open requests of fresh peers: the WWID by node and number."""
        self._answers: dict[tuple[str, int], LunInspection] = {}
        self._serving: set[str] = set()
        self._slots = asyncio.Semaphore(MAX_PARALLEL)
        self._wake = asyncio.Event()

    @property
    def detail(self) -> Inspections | None:
        """The detail of this node's cell, or None if there is nothing to publish."""
        if not self._requests and not self._answers:
            return None
        answers, room = [], _ANSWER_BYTES
        for (node, number), result in list(self._answers.items())[-_MAX_ANSWERS:]:
            size = len(msgspec.msgpack.encode(result))
            answers.append(InspectionAnswer(node, number, result if size <= room else _TOO_LARGE))
            room -= size if size <= room else 0
        return Inspections([InspectionRequest(number, wwid) for number, (wwid, _) in self._requests.items()], answers)

    def on_reports(self, nodes: Iterable[str]) -> None:
        """Read the requests of the nodes whose reports or freshness have changed."""
        for _, arrived in self._requests.values():
            arrived.set()
        view = self._view
        peers = [node for node in nodes if node != view.own_name and (node in self._asked or view.cell(node, *INSPECTIONS_CELL))]
        if not peers:
            return
        fresh = view.config.members.intersection(view.fresh_nodes())
        for node in peers:
            requests = self._read(node).requests[:MAX_REQUESTS] if node in fresh else ()
            self._asked[node] = {request.number: request.wwid for request in requests}
        self._asked = {node: requests for node, requests in self._asked.items() if requests}
        if withdrawn := [key for key in self._answers if not self._is_open(*key)]:
            for key in withdrawn:
                del self._answers[key]
            self._changed()
        self._wake.set()

    async def run(self) -> None:
        """Answer the peers' requests until cancelled."""
        async with asyncio.TaskGroup() as group:
            while True:
                await self._wake.wait()
                self._wake.clear()
                for node in self._asked.keys() - self._serving:
                    if number := next((number for number in self._asked[node] if number and (node, number) not in self._answers), 0):
                        self._serving.add(node)
                        group.create_task(self._answer(node, number), name="inspection")

    async def _answer(self, node: str, number: int) -> None:
        clock = asyncio.get_running_loop().time
        async with self._slots:
            started = clock()
            result = await self.inspect_here(self._asked[node][number]) if self._is_open(node, number) else None
        if result is not None and self._is_open(node, number):
            self._answers[node, number] = result
            self._changed()
        await asyncio.sleep(min(max(PAUSE_SECONDS, clock() - started), MAX_PAUSE_SECONDS))
        self._serving.discard(node)
        self._wake.set()

    async def ask_all(self, wwid: str, seconds: float) -> Answers:
        """Return a new inspection of the LUN from every active member, or the reason why a member's answer is unknown.

        This waits for up to `seconds`, and only for members that are reachable. Raises PathmeshError if the feature level is too low
        or too many requests are open.
        """
        view = self._view
        if view.config.level < TASKS_LEVEL:
            hint = f"Upgrade all nodes, then check the effects with `pathmesh cluster level --raise {TASKS_LEVEL} --dry-run`"
            raise UsageError(f"inspecting a LUN requires feature level {TASKS_LEVEL}", code="level-too-low", hint=hint)
        if len(self._requests) >= MAX_REQUESTS:
            raise PathmeshError(f"this node is already inspecting {MAX_REQUESTS} LUNs", code="busy", hint="Repeat the command")
        number, arrived = 1 + secrets.randbelow(2**48), asyncio.Event()  # random, so that no answer from before a restart matches
        self._requests[number] = (wwid, arrived)
        self._changed()
        own = asyncio.create_task(self.inspect_here(wwid), name="inspection")
        own.add_done_callback(lambda _: arrived.set())
        clock = asyncio.get_running_loop().time
        deadline = clock() + seconds
        try:
            while True:
                arrived.clear()
                answers, fresh = self._answers_to(number), set(view.fresh_nodes())
                answers |= {view.own_name: own.result()} if own.done() else {}
                awaited = (view.config.members & {*fresh, view.own_name}) - answers.keys()
                if not awaited or clock() >= deadline:
                    break
                await wait_for_event(arrived, deadline - clock())
        finally:
            own.cancel()
            del self._requests[number]
            self._changed()
        late = f"it did not answer within {seconds:g} s"
        return {node: answers.get(node, late if node in awaited else "it is unreachable") for node in sorted(view.config.members)}

    def _answers_to(self, number: int) -> dict[str, LunInspection]:
        own_name = self._view.own_name
        return {
            node: answer.result
            for node in self._view.config.members - {own_name}
            for answer in self._read(node).answers[:_MAX_ANSWERS]
            if (answer.node, answer.number) == (own_name, number)
        }

    def _read(self, node: str) -> Inspections:
        cell = self._view.cell(node, *INSPECTIONS_CELL)
        return cell.read(Inspections) if cell is not None else Inspections()

    def _is_open(self, node: str, number: int) -> bool:
        return number in self._asked.get(node, ())

    async def inspect_here(self, wwid: str) -> LunInspection:
        """Inspect a LUN on this host. Any failure gives an incomplete inspection, which permits nothing."""
        try:
            checked = check_wwid(wwid)
        except UsageError:
            return LunInspection(unknown=["the request has an invalid WWID"])
        try:
            async with asyncio.timeout(INSPECTION_SECONDS):
                result = await self._inspect(checked)
            msgspec.msgpack.encode(result)  # raises for text that cannot be sent
            return result
        except TimeoutError:
            return LunInspection(unknown=[f"the inspection did not finish within {INSPECTION_SECONDS:g} s"])
        except PathmeshError as error:
            return LunInspection(unknown=[sanitize(error.message)])
        except Exception as error:  # the agent must survive whatever the host's files and replies contain
            log.error("failed to inspect a LUN", wwid=checked, why=str(error), exc_info=True)
            return LunInspection(unknown=[f"internal error: {type(error).__name__}"])

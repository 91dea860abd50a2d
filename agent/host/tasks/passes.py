"""The execution of one pass of an operation, with a timeout. Whatever the operation does or raises, the pass ends in a named state."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager

import msgspec
import structlog

from agent.host.tasks.journal import TaskRecord
from agent.host.tasks.rules import Eligibility
from apply.cells.tasks import StepState, TaskProgress
from apply.multipathd.client import DaemonDown, DaemonTimeout
from apply.multipathd.control import ReconfigurePending
from apply.multipathd.topology import sanitize
from apply.tasks.context import Outcome, TaskWithdrawn
from apply.tasks.task import Operation, Task
from store.codes.advice import Advice, Hint, Role, Step
from store.codes.host import INTERNAL
from store.codes.table import advice_for
from store.codes.tasks import TASK_LUN_ADDED, TASK_TIMEOUT
from store.errors import PathmeshError
from store.shell import shell_command

PASS_SECONDS = 300.0
"""The time limit of a pass, which starts again when it gets the lock. Each step has its own, much shorter limit."""

Exclusive = Callable[[], AbstractAsyncContextManager[None]]

log = structlog.get_logger("tasks")


async def run_pass(
    task: Task, perform: Callable[[Exclusive], Awaitable[Outcome]], lock: asyncio.Lock, may_run: Callable[[], Awaitable[bool]]
) -> Outcome | None:
    """Call `perform` with the function that takes `lock`, and return the outcome. Return None if the task was withdrawn.

    A cancellation of the task never interrupts a pass. It takes effect when the pass next takes the lock, so the steps that an operation
    makes while it holds the lock stay together.
    """
    timeout = asyncio.timeout(PASS_SECONDS)

    @asynccontextmanager
    async def exclusive() -> AsyncIterator[None]:
        timeout.reschedule(None)  # the holder of the lock has its own time limits
        async with lock:
            timeout.reschedule(asyncio.get_running_loop().time() + PASS_SECONDS)
            if not await may_run():
                raise TaskWithdrawn
            yield

    try:
        async with timeout:
            outcome = await perform(exclusive)
        msgspec.msgpack.encode(outcome.progress)  # raises for text that cannot be stored or sent
        return outcome
    except TaskWithdrawn:
        return None
    except (DaemonDown, DaemonTimeout, ReconfigurePending) as error:  # multipathd is never started: it may have been stopped on purpose
        return _stopped(StepState.WAITING, error.code, error.message, error.advice)
    except PathmeshError as error:
        return _stopped(StepState.FAILED, error.code, error.message, error.advice or repeat_hint(task))
    except Exception as error:  # the agent must survive whatever the host's files and replies contain
        if timeout.expired():
            return _stopped(
                StepState.FAILED, TASK_TIMEOUT, f"the operation did not finish within {PASS_SECONDS:g} s", advice_for(TASK_TIMEOUT)
            )
        log.error("task failed", task=task.id, why=str(error), exc_info=True)
        return _stopped(StepState.FAILED, INTERNAL, f"internal error: {type(error).__name__}", advice_for(INTERNAL))


def skipped(task: Task | None, record: TaskRecord, decision: Eligibility) -> Outcome:
    """Return the outcome of a task that this node must not continue. If it was started, the outcome says what may be left."""
    notes = list(record.progress.notes)
    hint: Hint = advice_for(decision.code)
    if record.started and task is not None:
        notes.append(_stopped_note(task, record))
        if record.lun_added_again or decision.code == TASK_LUN_ADDED:
            hint = "If the LUN has lost paths on this node, run `pathmesh lun rescan`"
        hint = hint or repeat_hint(task)
    progress = TaskProgress(step=record.progress.step, code=decision.code, message=decision.message, notes=notes).advised(hint)
    return Outcome(StepState.SKIPPED, progress)


def _stopped_note(task: Task, record: TaskRecord) -> str:
    if record.state is StepState.MANUAL:
        return "do not run the commands that were listed for this node"
    if task.operation is Operation.RETIRE_DEAD:
        return (
            "the retirement was stopped and nothing is undone, so queueing may still be off. If the LUN returns, run `pathmesh lun rescan`"
        )
    if task.operation is Operation.RETIRE:
        return "the retirement was stopped and nothing is undone, so the map or its paths may remain"
    return "the task was stopped and nothing is undone"


def _stopped(state: StepState, code: str, message: str, hint: Hint) -> Outcome:
    return Outcome(state, TaskProgress(code=code, message=sanitize(message)).advised(hint))


def repeat_hint(task: Task) -> Advice:
    """Return the hint that repeats a task. It has the WWID, because a retired LUN has lost its alias."""
    words = ["retire", task.wwid, "--dead"] if task.operation is Operation.RETIRE_DEAD else [task.operation.value, task.wwid]
    role = Role.LOSES_DATA if task.operation is Operation.RETIRE_DEAD else Role.FIRST
    return Advice.of(Step(f"To repeat the operation, run `{shell_command('pathmesh', 'lun', *filter(None, words))}`", role))

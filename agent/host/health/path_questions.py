"""The loop that asks suspect paths which disk they lead to (see `apply.health.wrong_disks`). It also runs in monitor mode."""

import asyncio
from collections.abc import Callable, Sequence

import structlog

from apply.health.wrong_disks import Check, PathAnswer, TrackedPath, WrongDiskTracker
from apply.host.scsi.devices import ScsiDevices
from apply.tasks.inspection.paths import PathVerdict, verdict
from store.errors import PathmeshError

QUESTIONS_AT_ONCE = 32
"""How many devices share one time limit. These use only half of the query threads, so that a task can still ask its devices."""
_CHECKS = {PathVerdict.THIS_LUN: Check.NONE, PathVerdict.OTHER_DISK: Check.OTHER_DISK, PathVerdict.UNVERIFIABLE: Check.INCONCLUSIVE}

log = structlog.get_logger("host")


class PathQuestions:
    """The sender of the tracker's questions. `devices()` is called only if there are any, and `on_answers()` should start a poll."""

    def __init__(self, tracker: WrongDiskTracker, devices: Callable[[], ScsiDevices], on_answers: Callable[[], None]) -> None:
        self._tracker = tracker
        self._devices = devices
        self._on_answers = on_answers
        self._wake = asyncio.Event()

    def wake(self) -> None:
        """Look for new questions. Call this after each poll."""
        self._wake.set()

    async def run(self) -> None:
        """Ask until cancelled."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            await self.ask()

    async def ask(self) -> None:
        """Answer all open questions. A path that cannot be asked counts as unanswered."""
        paths = self._tracker.take_questions()
        if not paths:
            return
        answers = {(path.wwid, path.dev): PathAnswer(path, Check.UNANSWERED) for path in paths}
        try:
            answers |= {(answer.path.wwid, answer.path.dev): answer for answer in await self._identify(paths)}
        except Exception as error:  # the agent must survive whatever the devices return
            log.warning("failed to ask paths for their WWIDs", why=str(error), exc_info=not isinstance(error, PathmeshError))
        self._tracker.answer(answers.values())
        self._on_answers()

    async def _identify(self, paths: Sequence[TrackedPath]) -> list[PathAnswer]:
        devices = self._devices()
        disks = {disk.name: disk for disk in await devices.disks()}
        present = [path for path in paths if path.dev in disks]
        answers = []
        for start in range(0, len(present), QUESTIONS_AT_ONCE):
            batch = present[start : start + QUESTIONS_AT_ONCE]
            for path, identity in zip(batch, await devices.identify([disks[path.dev] for path in batch]), strict=True):
                check = _CHECKS.get(verdict(path.wwid, disks[path.dev], identity), Check.UNANSWERED)
                answers.append(PathAnswer(path, check, identity.wwids))
        return answers

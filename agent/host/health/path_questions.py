"""The loop that asks suspect and returned paths which disk they lead to (see `apply.health.wrong_disks`). It also runs in monitor mode.

No poll waits for it. When a whole fabric returns, a host asks `QUESTIONS_AT_ONCE` paths, and then pauses for `PAUSE_SECONDS`.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from math import inf

import structlog

from apply.health.wrong_disks import Check, PathAnswer, TrackedPath, WrongDiskTracker
from apply.host.scsi.devices import ScsiDevice, ScsiDevices
from apply.tasks.inspection.paths import PathVerdict, verdict
from store.codes.storages import STORAGE_TOOLS_OFF
from store.errors import PathmeshError

QUESTIONS_AT_ONCE = 32
"""How many devices share one time limit. These use only half of the query threads, so that a task can still ask its devices."""
PAUSE_SECONDS = 1.0
LISTING_SECONDS = 30.0
"""How long one list of the host's disks serves an unbroken series of questions. Listing thousands of disks takes seconds."""
_CHECKS = {PathVerdict.THIS_LUN: Check.NONE, PathVerdict.OTHER_DISK: Check.OTHER_DISK, PathVerdict.UNVERIFIABLE: Check.INCONCLUSIVE}

log = structlog.get_logger("host")


class PathQuestions:
    """The sender of the tracker's questions. `devices()` is called only if there are any, and `on_answers()` should start a poll."""

    def __init__(self, tracker: WrongDiskTracker, devices: Callable[[], ScsiDevices], on_answers: Callable[[], None]) -> None:
        self._tracker = tracker
        self._devices = devices
        self._on_answers = on_answers
        self._wake = asyncio.Event()
        self._disks: Mapping[str, ScsiDevice] = {}
        self._listed_at = -inf

    def wake(self) -> None:
        """Look for new questions. Call this after each poll."""
        self._wake.set()

    async def run(self) -> None:
        """Ask until cancelled."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            while await self.ask():  # noqa: ASYNC110 - the pause limits the rate, and waits for nothing
                await asyncio.sleep(PAUSE_SECONDS)

    async def ask(self) -> bool:
        """Answer the most urgent questions, and return whether there were any. A path that cannot be asked counts as unanswered."""
        paths = self._tracker.take_questions(QUESTIONS_AT_ONCE)
        if not paths:
            self._disks = {}
            return False
        answers = {(path.wwid, path.dev): PathAnswer(path, Check.UNANSWERED) for path in paths}
        try:
            answers |= {(answer.path.wwid, answer.path.dev): answer for answer in await self._identify(paths)}
        except Exception as error:  # the agent must survive whatever the devices return
            if isinstance(error, PathmeshError) and error.code == STORAGE_TOOLS_OFF:  # asking again would never help
                answers = {key: PathAnswer(answer.path, Check.INCONCLUSIVE) for key, answer in answers.items()}
            else:
                log.warning("failed to ask paths for their WWIDs", why=str(error), exc_info=not isinstance(error, PathmeshError))
        needs_poll = any(answer.can_change_health for answer in answers.values())
        self._tracker.answer(answers.values())
        if needs_poll:
            self._on_answers()
        return True

    async def _identify(self, paths: Sequence[TrackedPath]) -> list[PathAnswer]:
        devices = self._devices()
        now = asyncio.get_running_loop().time()
        if now - self._listed_at >= LISTING_SECONDS or any(path.dev not in self._disks for path in paths):
            self._disks = {disk.name: disk for disk in await devices.disks()}
            self._listed_at = now
        disks = self._disks
        present = [path for path in paths if path.dev in disks]
        answers = []
        for path, identity in zip(present, await devices.identify([disks[path.dev] for path in present]), strict=True):
            check = _CHECKS.get(verdict(path.wwid, disks[path.dev], identity), Check.UNANSWERED)
            answers.append(PathAnswer(path, check, identity.wwids))
        return answers

"""The delivery of alerts to a program, which runs only while no other user can replace it (`agent.base.settings.program_writers`)."""

import asyncio
import contextlib
from collections.abc import Callable
from functools import partial
from pathlib import Path

import msgspec

from agent.base.settings.program_writers import NOT_RUN, SETTING, protection_step
from agent.features.alerts.delivery_error import DeliveryError, response_text
from agent.features.alerts.message import AlertMessage
from apply.host.run_command import HostProgramRunner
from store.codes.finding import encode_note
from store.codes.host import ALERT_PROGRAM_UNSAFE, PROGRAM_MISSING, PROGRAM_STUCK, PROGRAM_TIMEOUT
from store.disk_read import DiskRead
from store.errors import PathmeshError

WATCH_SECONDS = 15.0
"""How often the permissions are checked between deliveries."""
_MISSING = f"{SETTING} does not exist or is not executable"


class AlertProgram:
    """The program of one node. Each run times out after `seconds`."""

    def __init__(self, path: Path, seconds: float) -> None:
        self._path = path
        self._seconds = seconds
        self._programs = HostProgramRunner()
        self._protection = DiskRead(partial(protection_step, path))
        self._step = ""

    def notes(self) -> list[str]:
        """Return the note for this node's health if the last check has failed."""
        return [encode_note(ALERT_PROGRAM_UNSAFE, f"{SETTING} {NOT_RUN}. {self._step}")] if self._step else []

    async def check(self) -> None:
        """Check the permissions, and update the notes. If the disk hangs or the program is missing, they stay as they are."""
        with contextlib.suppress(OSError, RuntimeError):  # a delivery reports these
            self._step = await self._protection.latest()

    async def watch(self, on_checked: Callable[[], None]) -> None:
        """Check the permissions periodically, until cancelled."""
        while True:
            await asyncio.sleep(WATCH_SECONDS)
            await self.check()
            on_checked()

    async def send(self, message: AlertMessage) -> None:
        """Run the program with the message as its input. Raises DeliveryError."""
        await self._require_protected()
        try:
            output = await self._programs.run_with_input(str(self._path), msgspec.json.encode(message) + b"\n", seconds=self._seconds)
        except PathmeshError as error:
            messages: dict[str, str] = {
                PROGRAM_MISSING: _MISSING,
                PROGRAM_TIMEOUT: f"timed out after {self._seconds:g} s",
                PROGRAM_STUCK: "the previous run is still hanging",
            }
            raise DeliveryError(messages.get(error.code, "failed to start (check that a script begins with a #! line)")) from None
        if output.status:
            cause = f"exited with status {output.status}" if output.status > 0 else f"terminated by signal {-output.status}"
            raise DeliveryError(cause, response_text(output.stderr.strip()))

    async def _require_protected(self) -> None:
        try:
            self._step = await self._protection.latest()
        except (TimeoutError, RuntimeError):
            raise DeliveryError(f"the permissions of {SETTING} could not be read in time") from None
        except OSError:
            raise DeliveryError(_MISSING) from None
        if self._step:
            raise DeliveryError(f"{SETTING} {NOT_RUN}", self._step)

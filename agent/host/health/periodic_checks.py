"""Host checks that are too slow, or change too rarely, to be part of each health poll.

Each check produces notes for admins.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial

from agent.cluster.view.clock_skew import ClockSkew
from agent.host.access import HostAccess
from agent.host.health.clock_check import ClockCheck
from agent.host.health.duplicate_iqn import DuplicateIqnCheck
from agent.host.readers.runner import Job
from apply.files.initramfs import Initramfs
from apply.files.other_managers import other_manager_notes
from store.codes.finding import Note
from store.threads import run_in_thread

HOST_CHECK_SECONDS = 60.0
NVME_BOOT = "nvme-boot"
"""The check that depends on the configuration. Its notes have commands, so it also runs more often while it has one."""
RECHECK_SECONDS = 5.0

Check = Callable[[], Awaitable[Sequence[Note]]]


class PeriodicChecks:
    """The latest notes of the named `checks`, in their order. A check that fails produces no notes."""

    def __init__(self, checks: Mapping[str, Check], on_notes_changed: Callable[[], None]) -> None:
        self._notes: dict[str, tuple[Note, ...]] = dict.fromkeys(checks, ())
        self._on_notes_changed = on_notes_changed
        self.jobs = [
            Job(name, partial(self._run, name, check), HOST_CHECK_SECONDS, busy_interval=partial(self._busy_interval, name))
            for name, check in checks.items()
        ]
        self.jobs_of_config = [job for job in self.jobs if job.name == NVME_BOOT]
        """The jobs to wake after a change of the configuration."""

    def notes(self) -> list[Note]:
        """Return the notes of all checks."""
        return [note for notes in self._notes.values() for note in notes]

    def _busy_interval(self, name: str) -> float:
        return RECHECK_SECONDS if name == NVME_BOOT and self._notes[name] else HOST_CHECK_SECONDS

    async def _run(self, name: str, check: Check, requested: bool) -> None:
        try:
            notes = tuple(await check())
        except Exception:
            self._store(name, ())
            raise
        self._store(name, notes)

    def _store(self, name: str, notes: tuple[Note, ...]) -> None:
        if notes != self._notes[name]:
            self._notes[name] = notes
            self._on_notes_changed()


def host_checks(access: HostAccess, initiators: DuplicateIqnCheck | None, nvme_boot: Check, clock_skew: ClockSkew) -> dict[str, Check]:
    """Return the periodic host checks. The boot belongs to the real machine, so it is not checked for a simulated multipathd."""
    checks: dict[str, Check] = {"other-managers": partial(run_in_thread, other_manager_notes, access.paths)}
    if access.has_tools:
        checks["initramfs"] = partial(run_in_thread, Initramfs(access.paths).notes)
        checks[NVME_BOOT] = nvme_boot
    if initiators is not None:
        checks["initiators"] = initiators.notes
    checks["clock"] = clock_check(clock_skew.offsets)
    return checks


def clock_check(offsets: Callable[[], Mapping[str, float]]) -> Check:
    """Return the check of the wall clock. `offsets()` returns the peers' clock offsets in seconds."""
    clock = ClockCheck()

    async def check() -> Sequence[str]:
        note = clock.note(offsets())
        return [note] if note else []

    return check

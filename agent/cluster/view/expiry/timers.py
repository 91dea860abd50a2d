"""Local expiry timers for maintenance windows and acceptances, and the clock that carries them across restarts.

A timer starts when this node first receives the entry, and runs for `expires` minus `since`. It therefore does not depend on the
author's clock.

An inherited entry may be months old, so its timer does not restart. It counts from `since`, or from now if `since` is in the
future. An entry is inherited if it is in the database without a timer record, or if it arrives during the first sync of an empty
database.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager, suppress
from functools import cache
from pathlib import Path
from typing import NamedTuple

import msgspec

from agent.base.debounce import wait_for_event
from agent.base.write_behind import write_behind
from agent.cluster.view.expiry.maintenance import MAINTENANCE_PREFIX, SAN_MAINTENANCE_PREFIX, parse_timestamp
from gossip.engine import Engine
from gossip.events import Publish
from gossip.runner import boottime_ms
from store.document import ACCEPTED_PREFIX, Options
from store.kv import Records

WALL_STEP_SECONDS = 1.0
"""A larger jump of the wall clock means that it was set. Smaller drift is ignored, so that displayed times stay stable."""
TIMER_RECORD_KIND = "terms"
_CLOCK_RECORD = "time"
"""The name of the record that stores the persistent clock. All other records are named after their key."""
CLOCK_SAVE_SECONDS = 60.0
"""How often the clock is saved while a timer runs. Also the retry delay after a failed write."""


class ClockReading(msgspec.Struct, frozen=True):
    """A reading of the host's clocks in seconds. `boot` is the boot ID that `steady` counts from, or empty if unknown."""

    boot: str
    steady: float
    wall: float


class PersistentTime(msgspec.Struct, frozen=True):
    """The stored value of the persistent clock, with the reading of the host's clocks at that moment."""

    seconds: float
    at: ClockReading


@cache
def boot_id() -> str:
    """Return the ID of the host's current boot, or an empty string if it is unknown."""
    try:
        return Path("/proc/sys/kernel/random/boot_id").read_bytes().strip().decode()
    except OSError:
        return ""


def read_clocks() -> ClockReading:
    """Read the host's clocks."""
    return ClockReading(boot_id(), boottime_ms() / 1000, time.time())


class PersistentClock:
    """A monotonic clock that continues across restarts and reboots. It resumes from the stored timestamp `last`, or starts at zero.

    Within one boot it follows CLOCK_BOOTTIME. Only the wall clock can measure how long the host was off. If the wall clock went
    backwards, no time is counted.
    """

    def __init__(self, clocks: Callable[[], ClockReading], last: PersistentTime | None = None) -> None:
        self._clocks = clocks
        now, seconds = clocks(), 0.0
        if last is not None:
            same_boot = now.boot and now.boot == last.at.boot
            seconds = last.seconds + max(0.0, now.steady - last.at.steady if same_boot else now.wall - last.at.wall)
        self._steady_at_zero = now.steady - seconds
        self._wall_at_zero = now.wall - seconds

    def now(self) -> PersistentTime:
        """Return the current timestamp."""
        now = self._clocks()
        return PersistentTime(now.steady - self._steady_at_zero, now)

    def to_wall_time(self, seconds: float) -> float:
        """Convert a value of this clock to Unix seconds, according to the current setting of the wall clock."""
        now = self.now()
        if abs(now.at.wall - now.seconds - self._wall_at_zero) > WALL_STEP_SECONDS:
            self._wall_at_zero = now.at.wall - now.seconds
        return self._wall_at_zero + seconds


class ValidityPeriod(NamedTuple):
    """A period of validity, in Unix seconds."""

    since: float
    expires: float

    @property
    def length(self) -> float:
        """The duration in seconds."""
        return self.expires - self.since


def _parse_period(options: Options) -> ValidityPeriod | None:
    since, expires = parse_timestamp(options.get("since", "")), parse_timestamp(options.get("expires", ""))
    return None if since is None or expires is None else ValidityPeriod(since, expires)


class ExpiryTimers:
    """The timers of all maintenance windows and accepted warnings, and of this node's accepted paths."""

    def __init__(self, engine: Engine, clocks: Callable[[], ClockReading] = read_clocks) -> None:
        self._engine = engine
        self._clocks = clocks
        self._prefixes = (MAINTENANCE_PREFIX, SAN_MAINTENANCE_PREFIX, ACCEPTED_PREFIX, f"ack/{engine.identity.name}/")
        self._clock = PersistentClock(clocks)
        self._starts: dict[str, dict[ValidityPeriod, float]] = {}
        """Start times on the persistent clock, by key and written period. Not by edit, so resolving a conflict restarts nothing."""
        self._inheriting = False
        """Whether the entries that arrive now are of unknown age."""
        self._unsaved: set[str] = set()
        self._saved_at = 0.0
        self._wake = asyncio.Event()

    def local_period(self, key: str, options: Options) -> ValidityPeriod | None:
        """Return the period of an entry by the local wall clock, or None if the entry has no duration."""
        period = _parse_period(options)
        if period is None:
            return None
        since = self._clock.to_wall_time(self._start_time(key, period))
        return ValidityPeriod(since, since + period.length)

    def on_change(self, change: Publish) -> None:
        """Start and remove timers for the changed keys."""
        self._sync_timers(change.keys)
        if change.settled:
            self._inheriting = False

    @asynccontextmanager
    async def persisted(self, records: Records) -> AsyncIterator[None]:
        """Load the stored timers and save changes in the background. Enter this before the first change is dispatched."""
        stored = await records.load(TIMER_RECORD_KIND)
        mark = stored.pop(_CLOCK_RECORD, b"")
        with suppress(msgspec.MsgspecError, UnicodeDecodeError):  # unreadable records are treated as absent
            last = msgspec.msgpack.decode(mark, type=PersistentTime)
            self._starts = {
                key: dict(msgspec.msgpack.decode(data, type=list[tuple[ValidityPeriod, float]])) for key, data in stored.items()
            }
            self._clock, self._saved_at = PersistentClock(self._clocks, last), last.seconds
        self._unsaved = stored.keys() - self._starts.keys()
        self._inheriting = True
        self._sync_timers({*stored, *self._engine.replica.registers})
        self._inheriting = self._engine.member is None
        async with write_behind(self._save_forever(records), lambda: self._save(records), name="terms"):
            yield

    def _sync_timers(self, keys: Iterable[str]) -> None:
        for key in keys:
            if not key.startswith(self._prefixes):
                continue
            written = (_parse_period(sibling.value or {}) for sibling in self._engine.replica.registers.siblings(key))
            starts = {period: self._start_time(key, period) for period in written if period is not None}
            if starts != self._starts.pop(key, {}):
                self._unsaved.add(key)
                self._wake.set()
            if starts:
                self._starts[key] = starts

    def _start_time(self, key: str, period: ValidityPeriod) -> float:
        if (start := self._starts.get(key, {}).get(period)) is not None:
            return start
        now = self._clock.now()
        return now.seconds - (max(0.0, now.at.wall - period.since) if self._inheriting else 0.0)

    async def _save_forever(self, records: Records) -> None:
        while True:
            self._wake.clear()
            await self._save(records)
            await wait_for_event(self._wake, CLOCK_SAVE_SECONDS)

    async def _save(self, records: Records) -> None:
        running = any(start + period.length > self._saved_at for starts in self._starts.values() for period, start in starts.items())
        if not self._unsaved and not running:
            return
        saved, timestamp = {key: self._starts.get(key) for key in self._unsaved}, self._clock.now()
        put = {key: msgspec.msgpack.encode(list(starts.items())) for key, starts in saved.items() if starts}
        await records.change(TIMER_RECORD_KIND, {**put, _CLOCK_RECORD: msgspec.msgpack.encode(timestamp)}, saved.keys() - put.keys())
        self._saved_at = timestamp.seconds
        self._unsaved -= {key for key, starts in saved.items() if self._starts.get(key) == starts}

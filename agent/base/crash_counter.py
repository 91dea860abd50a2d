"""The detection of an agent that crashes again and again. The starting agent counts, because only its host knows how the last one ended.

A running agent has a marker, which an orderly stop removes. A start that finds the marker counts as a crash.

    state       event                                   next state
    quiet       a crash                                 counting
    counting    the third crash within ten minutes      looping
    any         ten minutes without a crash, or a boot  quiet
    any         an orderly restart                      the same

An agent that fails before it goes into service neither counts nor leaves a marker. Its node stays offline, which has its own alert.
"""

import msgspec

from agent.base.runtime_files import RuntimeFiles
from gossip.runner import boottime_ms
from store.kv import decode_json

MARKER_FILE = "running"
CRASHES_FILE = "crashes.json"
LOOP_CRASHES = 3
QUIET_SECONDS = 600.0


class Crashes(msgspec.Struct, frozen=True):
    """The crashes since the last ten quiet minutes. `latest` has the uptimes of the starts after the last `LOOP_CRASHES` of them."""

    count: int = 0
    latest: tuple[float, ...] = ()
    is_loop: bool = False

    def have_ended(self, now: float) -> bool:
        """Return whether the quiet time has passed at the uptime `now`."""
        return not self.latest or not 0 <= now - self.latest[-1] < QUIET_SECONDS

    def including(self, now: float) -> "Crashes":
        """Return the crashes with a further one."""
        before = Crashes() if self.have_ended(now) else self
        latest = (*before.latest, now)[-LOOP_CRASHES:]
        is_frequent = len(latest) == LOOP_CRASHES and now - latest[0] <= QUIET_SECONDS
        return Crashes(before.count + 1, latest, before.is_loop or is_frequent)


class CrashCounter:
    """The crashes of this node's agent in the current boot."""

    def __init__(self, files: RuntimeFiles) -> None:
        self._files = files
        self._crashes = decode_crashes(files.read(CRASHES_FILE) or b"")

    def record_start(self) -> None:
        """Count a crash if the previous agent has left its marker, and set the marker. Call this before the first report."""
        if self._files.read(MARKER_FILE) is None:
            self._files.write(MARKER_FILE, b"")
            return
        self._crashes = self._crashes.including(_uptime())
        self._files.write(CRASHES_FILE, msgspec.json.encode(self._crashes))

    def record_stop(self) -> None:
        """Remove the marker. Call this when a stop begins, so that it is no crash if systemd ends a slow stop."""
        self._files.remove(MARKER_FILE)

    def crashes_in_loop(self) -> int:
        """Return the number of crashes while they are a loop, and otherwise 0."""
        crashes = self._crashes
        return crashes.count if crashes.is_loop and not crashes.have_ended(_uptime()) else 0


def decode_crashes(content: bytes) -> Crashes:
    """Return the stored crashes. A damaged file has none."""
    return decode_json(content, Crashes) or Crashes()


def _uptime() -> float:
    return boottime_ms() / 1000

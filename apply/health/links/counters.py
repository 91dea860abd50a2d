"""The error counters of links that the kernel keeps in memory, and their growth.

event                                           effect
a counter appears, falls or wraps               its value is the new starting point
a counter rises                                 the increase is recorded, and the counter is reported as growing
the recorded increases reach the threshold      the growth is serious
an increase is an hour old                      it is forgotten
"""

from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from apply.cells.audit.paths import CARRIER_CHANGES, CONGESTION, CRC_ERRORS, DELIVERY, LINK_INTEGRITY, RETRANSMISSIONS, CounterGrowth
from apply.health.links.sessions import RoutedSession
from apply.host.kernel import fc, net

WINDOW_SECONDS = 3600.0
THRESHOLDS = {CRC_ERRORS: 5, CARRIER_CHANGES: 6, RETRANSMISSIONS: 50, LINK_INTEGRITY: 1, CONGESTION: 3, DELIVERY: 3}
"""The growth within the window that is serious. Replugging a cable or restarting a switch should stay below it."""
MIN_RETRANSMITTED_SHARE = 0.01
"""A busy connection retransmits some segments on a sound network too."""


class Counter(NamedTuple):
    """The identity of a counter. `instance` distinguishes the counters of one place, such as successive connections."""

    kind: str
    place: str
    instance: str = ""


class Sample(NamedTuple):
    """The value of a counter. For retransmissions, `sent` is the number of all segments."""

    errors: int
    sent: int = 0


def read_counters(sysfs: Path, sessions: Sequence[RoutedSession]) -> tuple[dict[Counter, Sample], set[str]]:
    """Return the counters, and the reasons why others are missing. Call this in a worker thread."""
    samples, missing = {}, set()
    for session in sessions:
        if (connection := session.connection) is not None and session.tcp is not None and session.interface:
            counter = Counter(RETRANSMISSIONS, f"the connection to {session.portal}", f"{connection.source}:{connection.local_port}")
            samples[counter] = Sample(session.tcp.retransmitted, session.tcp.sent)
        else:
            missing.add(f"the kernel has no counters for the session to {session.portal}")
    values = dict(_fabric_notifications(sysfs))
    for interface in {session.interface for session in sessions} - {""}:
        nics = net.read_interface(sysfs, interface).nics
        if not nics:
            missing.add(f"the physical interfaces below {interface} are unknown")
        for nic in nics or (interface,):
            values[Counter(CRC_ERRORS, nic)], values[Counter(CARRIER_CHANGES, nic)] = net.link_errors(sysfs, nic)
    for counter, value in values.items():
        if value is None:
            missing.add(f"the kernel lacks counters for {counter.place}")
        else:
            samples[counter] = Sample(value)
    return samples, missing


def _fabric_notifications(sysfs: Path) -> Iterator[tuple[Counter, int | None]]:
    targets = [port for port in fc.remote_ports(sysfs) if port.is_target or port.is_nvme_target]
    for side, ports in (("host", fc.host_ports(sysfs)), ("array", targets)):
        for port in ports:
            place, counts = f"{side} port {port.wwpn or port.name}", fc.notifications(sysfs, port.name)
            yield Counter(LINK_INTEGRITY, place, port.name), counts.link_integrity
            yield Counter(DELIVERY, place, port.name), counts.delivery
            yield Counter(CONGESTION, place, port.name), counts.congestion


class GrowthTracker:
    """The recent increases of a host's counters."""

    def __init__(self) -> None:
        self._samples: Mapping[Counter, Sample] = {}
        self._increases: dict[tuple[str, str], deque[tuple[float, int]]] = {}
        """The time and size of each increase, by kind and place."""

    def update(self, samples: Mapping[Counter, Sample], now: float) -> list[CounterGrowth]:
        """Record a reading, and return the counters that have grown within the window."""
        for counter, sample in samples.items():
            before = self._samples.get(counter, sample)
            increase, sent = sample.errors - before.errors, sample.sent - before.sent
            if increase > 0 and sent >= 0 and increase >= MIN_RETRANSMITTED_SHARE * sent:
                increases = self._increases.setdefault((counter.kind, counter.place), deque(maxlen=THRESHOLDS[counter.kind]))
                increases.append((now, increase))
        self._samples = samples
        growing = []
        for (kind, place), increases in sorted(self._increases.items()):
            if total := sum(increase for time, increase in increases if now - time < WINDOW_SECONDS):
                growing.append(CounterGrowth(kind, place, serious=total >= THRESHOLDS[kind]))
            else:
                del self._increases[kind, place]
        return growing

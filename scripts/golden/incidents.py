"""Sample incidents, and the golden archive with a finished incident, an open one and an unobserved period."""

import secrets
from collections.abc import Mapping

import msgspec

from agent.features.incidents.model import (
    ACCESS,
    Anchor,
    Episode,
    GapReason,
    GuestDisk,
    Headline,
    Incident,
    Level,
    Step,
    TrackerState,
    Unobserved,
)
from agent.features.incidents.spans import Span
from store.codes.maps import COMMON_CAUSE

START = 1_700_000_000.0


def sample_incident(start: float, seconds: float, part: str, guests: Mapping[int, str], luns: int = 12) -> Incident:
    """Return the finished outage of a part with a title such as `controller CT0`. The guests use the first LUN on n2."""
    kind, _, name = part.rpartition(" ")
    headline = Headline(ACCESS, Level.PART, COMMON_CAUSE, "down", "part", f"{kind}:{name}", part)
    names = {f"36001405{number:025x}": f"vm-{number:02}" for number in range(1, luns + 1)}
    message, first_lun = f"All paths to {part} are down ({luns} LUNs, 2 nodes).", min(names)
    return Incident(
        secrets.token_hex(4),
        headline,
        start,
        seconds,
        is_open=False,
        fewest_paths=2,
        nodes={"n1", "n2"},
        parts={headline.id, name},
        luns=names,
        guests={GuestDisk(str(number), guest, "vm", "n2", first_lun) for number, guest in guests.items()},
        steps=[Step(0, "began", message), Step(seconds, "recovered", "The failure has ended.")],
        worst=((0,), Step(0, "worst", message)),
    )


def golden_records() -> tuple[TrackerState, Incident, Unobserved]:
    """Return the contents of the archive."""
    finished = sample_incident(START, 180, "controller CT0", {102: "db1"}, luns=2)
    finished.id, finished.stopped_on = "0000000a", {"n2": {min(finished.luns)}}
    finished.add_stopped(min(finished.luns), 60, 5)
    ongoing = msgspec.structs.replace(finished, id="0000000b", start=START + 3600, is_open=True)
    state = TrackerState(ongoing.end, episodes=[Episode(ongoing, ongoing.start, False, {("n2", "fc:01", "fc:02")})])
    return state, finished, Unobserved(START + 600, START + 660, GapReason.STOPPED)


def golden_span_records() -> tuple[TrackerState, Incident, Unobserved]:
    """Return the contents of the archive that has spans, an anchor and the unobserved periods of single nodes."""
    state, finished, _ = golden_records()
    finished.spans = [Span(0, 115, "n2", "3", ("102",), 2), Span(115, 180, "n2", "1", ("102",), 0, is_error=True, is_stopped=True)]
    ongoing = state.episodes[0].incident
    ongoing.spans, ongoing.anchor = [Span(0, 180, "n1", "3", (), 2, is_open=True, borders_gap=True)], Anchor(ongoing.start, 60)
    finished.reason, finished.reason_code = "The host port hba1 on n2 has no link", "no-link"
    ongoing.headline = msgspec.structs.replace(ongoing.headline, alternative="array port CT1.FC0")
    state.episodes[0].reasons = {"no-link"}
    state.silences = {"n3": Unobserved(ongoing.start, ongoing.start, GapReason.NO_MULTIPATHD, "n3", ("*",))}
    state.boot_id, state.uptime = "golden", 500
    return state, finished, Unobserved(START + 600, START + 660, GapReason.NODE_UNREACHABLE, "n2", ("102", "db1"))


def golden_mount_records() -> tuple[TrackerState, Incident, Unobserved]:
    """Return the contents of the archive that has mount points, a lasting term of a part, and a failure without a diagnosis."""
    state, finished, gap = golden_records()
    finished.mounts = [("n2", "/srv/db")]
    finished.parts.add("controller#0123456789abcdef")
    state.episodes[0].incident.lacks_diagnosis = True
    return state, finished, gap

"""The trace of a run: a hash of all engine events in order, and optionally one log line per event.

Each line has the form `time node mark text`. `LEGEND` explains the marks. `s` is a snapshot of the host's health, `B` an installed
checkpoint, and `*` an action of the simulator.
"""

import hashlib
from collections.abc import Callable
from struct import Struct

import msgspec

from gossip import events as ev
from gossip.wire.messages import MESSAGE_TYPES
from gossip.wire.transport import Knocked, MessageReceived, PeerDown, PeerUp

LEGEND = (
    "< frame came   x queue refused a frame   . tick   + peer up   - peer down   e local edit   s snapshot   C committed   F commit failed"
    "   B checkpoint   b checkpoint failed   E epoch set   ? refused key knocked   @ located   ! alarm   * fault or repair"
)
_head = Struct(">QIB")
_encoder = msgspec.msgpack.Encoder()

TracedEvent = ev.EngineEvent


def frame_digest(header: bytes, body: bytes) -> bytes:
    """Return the digest that represents a frame in the trace, so that the frame is hashed only once for all recipients."""
    return hashlib.sha256(header + body).digest()


class RunTrace:
    """A running hash of engine events. If `line` is given, it receives one log line per event."""

    def __init__(self, line: Callable[[str], None] | None = None) -> None:
        self.events = 0
        self._hash = hashlib.sha256()
        self._line = line

    @property
    def hexdigest(self) -> str:
        """The current hash, as 64 hex digits."""
        return self._hash.hexdigest()

    def event(self, now_ms: int, index: int, label: str, event: TracedEvent, digest: bytes = b"") -> None:
        """Record an event before the engine of machine `index` handles it. For a message, `digest` is that of its frame."""
        number, content = _content(event, digest)
        self.events += 1
        self._hash.update(_head.pack(now_ms, index, number))
        self._hash.update(content)
        if self._line is not None:
            self._line(f"{now_ms:>9} {label:<6} {describe_traced_event(event)}")

    def note(self, now_ms: int, label: str, mark: str, text: str) -> None:
        """Log something that is not an engine event. It does not affect the hash."""
        if self._line is not None:
            self._line(f"{now_ms:>9} {label:<6} {mark} {text}")


def _content(event: TracedEvent, digest: bytes) -> tuple[int, bytes]:
    match event:
        case MessageReceived():
            return 1, event.key.encode() + (digest or frame_digest(event.header, event.body))
        case ev.Tick():
            return 2, b""
        case ev.Committed():
            return 3, b"".join(signed.raw for signed in event.batch)
        case ev.CommitFailed():
            return 4, b"".join(signed.raw for signed in event.batch)
        case ev.LocalEdit():
            return 5, _encoder.encode(
                (event.request, dict(event.changes), event.wall, event.reason, event.kind, {k: list(v) for k, v in event.covers.items()})
            )
        case ev.LocalSnapshot():
            return 6, _encoder.encode(event.cells)
        case ev.SendRefused():
            return 7, event.key.encode() + bytes((event.message.CLASS,))
        case PeerUp():
            return 8, event.key.encode()
        case PeerDown():
            return 9, event.key.encode()
        case ev.Rebased():
            return 10, b""
        case ev.RebaseFailed():
            return 11, event.why.encode()
        case ev.EpochSet():
            return 12, event.epoch.to_bytes(8, "big")
        case Knocked():
            return 13, event.key.encode()
        case ev.Located():
            return 14, _encoder.encode((event.name, event.endpoint))


_CLASS_NAMES = {number: kind.__name__.lower() for number, kind in MESSAGE_TYPES.items()}


def describe_traced_event(event: TracedEvent) -> str:
    """Return a one-line description of an event, using the marks in `LEGEND`."""
    match event:
        case MessageReceived():
            name = _CLASS_NAMES.get(event.header[6], f"class-{event.header[6]}") if len(event.header) > 6 else "no-header"
            return f"< {name} {len(event.body)} B from {event.key[:6]}"
        case ev.Tick():
            return "."
        case ev.Committed():
            return "C " + " ".join(_short_dot(signed) for signed in event.batch)
        case ev.CommitFailed():
            return f"F {event.why}: " + " ".join(_short_dot(signed) for signed in event.batch)
        case ev.LocalEdit():
            return f"e {event.kind} " + " ".join(
                f"{key}{'' if value is not None else ' (deleted)'}" for key, value in event.changes.items()
            )
        case ev.LocalSnapshot():
            return "s " + " ".join(f"{cell.id}={cell.state}" for cell in event.cells)
        case ev.SendRefused():
            return f"x {type(event.message).__name__.lower()} to {event.key[:6]}"
        case PeerUp():
            return f"+ {event.key[:6]}"
        case PeerDown():
            return f"- {event.key[:6]}"
        case ev.Rebased():
            return "B"
        case ev.RebaseFailed():
            return f"b {event.why}"
        case ev.EpochSet():
            return f"E {event.epoch}"
        case Knocked():
            return f"? {event.key[:6]}"
        case ev.Located():
            return f"@ {event.name} {event.endpoint}"


def _short_dot(signed: object) -> str:
    edit = getattr(signed, "edit", None)
    return f"{edit.actor.hex()[:6]}:{edit.counter}" if edit is not None else "?"

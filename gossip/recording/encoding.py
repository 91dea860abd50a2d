"""Conversion between engine events and the compact records that a recording stores.

Most events are stored unchanged. Local health is stored as the difference from the previous snapshot, and committed edits as their
raw bytes. A refused message is stored only if it is a hello or a ping, because the engine treats all others alike.

Recordings store the class and field names of the records, including the private ones, so those names must not change.
"""

from collections.abc import Mapping
from sys import intern
from typing import Any, get_args

import msgspec

from gossip import events
from gossip.events import EngineEvent
from gossip.wire import codec
from gossip.wire.messages import Delta, Hello, Ping
from gossip.wire.transport import MessageReceived, TransportEvent
from store.health.cells import Cell, changed_by_identity
from store.health.streams import Truncation, truncate_cell
from store.replica.clocks import Dot
from store.replica.edits import decode_edit

RecordedHealth = dict[tuple[str, str], Cell]
"""This node's health as of the latest recorded snapshot."""


class _Edit(msgspec.Struct, frozen=True):
    request: int
    changes: dict[str, dict[str, str] | None]
    wall: float
    reason: str
    kind: str
    covers: dict[str, tuple[Dot, ...]]
    more: bool = False
    person: str | msgspec.UnsetType = msgspec.UNSET
    reserved: bool | msgspec.UnsetType = msgspec.UNSET


class _Batch(msgspec.Struct, frozen=True):
    """A finished commit. `why` is the error message if it failed."""

    raws: tuple[bytes, ...]
    why: str | None


class _Health(msgspec.Struct, frozen=True):
    """The changed cells, encoded as msgpack, and the keys of the removed cells."""

    cells: bytes
    gone: tuple[tuple[str, str], ...]


class _Refused(msgspec.Struct, frozen=True):
    """A refused send. `hello` contains the message's two frames if it was a hello or a ping."""

    key: str
    hello: tuple[bytes, bytes] | None


_STORED_UNCHANGED = get_args(TransportEvent | events.Tick | events.Rebased | events.RebaseFailed | events.EpochSet | events.Located)
_KINDS: Mapping[str, type[Any]] = {kind.__name__: kind for kind in (*_STORED_UNCHANGED, _Edit, _Batch, _Health, _Refused)}
_cells_decoder = msgspec.msgpack.Decoder(tuple[Cell, ...])
_encoder = msgspec.msgpack.Encoder()


def event_to_record(event: EngineEvent, health: RecordedHealth, max_health_bytes: int) -> tuple[Any, int]:
    """Return the record to store for an event, and its size in bytes without the fixed overhead.

    `health` holds the previous snapshot and is updated in place. Health changes larger than `max_health_bytes` are stored without detail.
    """
    match event:
        case MessageReceived():
            return event, len(event.body)
        case events.LocalSnapshot():
            return _health_record(event, health, max_health_bytes)
        case events.Committed():
            return _batch_record(tuple(signed.raw for signed in event.batch), None)
        case events.CommitFailed():
            return _batch_record(tuple(signed.raw for signed in event.batch), event.why)
        case events.SendRefused():
            return _Refused(event.key, codec.encode_message(event.message) if isinstance(event.message, Hello | Ping) else None), 0
        case events.LocalEdit():
            changes = {key: dict(value) if value is not None else None for key, value in event.changes.items()}
            covers = {key: tuple(dots) for key, dots in event.covers.items()}
            person, reserved = event.person or msgspec.UNSET, event.reserved or msgspec.UNSET
            edit = _Edit(event.request, changes, event.wall, event.reason, event.kind, covers, event.more, person, reserved)
            return edit, len(_encoder.encode(edit))
        case _:
            return event, 0


def record_to_event(kind: str, body: bytes | msgspec.Raw, health: RecordedHealth) -> EngineEvent:
    """Rebuild an event from a record's type name and msgpack encoding, updating `health` in place.

    Raises MsgspecError, ValueError or KeyError if the record is damaged.
    """
    record = msgspec.msgpack.decode(body, type=_KINDS[kind])
    match record:
        case _Health():
            for key in record.gone:
                health.pop(key, None)
            health.update({cell.key: cell for cell in _cells_decoder.decode(record.cells)})
            return events.LocalSnapshot(tuple(health.values()))
        case _Batch():
            batch = tuple(decode_edit(raw) for raw in record.raws)
            return events.Committed(batch) if record.why is None else events.CommitFailed(batch, record.why)
        case _Refused():
            return events.SendRefused(record.key, codec.decode_message(*record.hello) if record.hello is not None else Delta())
        case _Edit():
            # The kind is interned because the encoder omits a default value by identity, not by equality.
            kind, person, reserved = intern(record.kind), record.person or "", record.reserved is True
            return events.LocalEdit(
                record.request, record.changes, record.wall, record.reason, kind, record.covers, record.more, person, reserved
            )
    event: EngineEvent = record
    return event


def _batch_record(raws: tuple[bytes, ...], why: str | None) -> tuple[_Batch, int]:
    return _Batch(raws, why), sum(map(len, raws))


def _health_record(event: events.LocalSnapshot, health: RecordedHealth, max_bytes: int) -> tuple[_Health, int]:
    fresh = changed_by_identity(tuple(health.values()), event.cells)
    current = {(cell.kind, cell.id): cell for cell in (event.cells if fresh is None else fresh)}
    changed = tuple(cell for key, cell in current.items() if not _is_unchanged(health.get(key), cell))
    removed: tuple[tuple[str, str], ...] = ()
    if fresh is None:
        removed = tuple(sorted(health.keys() - current.keys()))
        health.clear()
    health.update(current)
    cells = _encoder.encode(changed)
    if len(cells) > max_bytes:
        cells = _encoder.encode(tuple(truncate_cell(cell, Truncation.DETAIL) for cell in changed))
    return _Health(cells, removed), len(cells)


def _is_unchanged(old: Cell | None, new: Cell) -> bool:
    """Return whether a cell is unchanged. Volatile fields are ignored, as they are by the engine."""
    return (
        old is not None and old.state == new.state and old.reasons == new.reasons and (old.detail is new.detail or old.detail == new.detail)
    )

"""One cell of the matrix, as its own node reports it, and the small form in which every other node keeps it."""

import hashlib
import sys
import zlib
from collections.abc import Mapping, Sequence
from itertools import compress, count
from operator import is_not
from typing import TYPE_CHECKING, Any, Generic, Protocol, TypeVar

import msgspec

from store.codes.entry import Code
from store.health.detail import Detail, Form, read, read_packed

MULTIPATH_MAP = "multipath.map"
MULTIPATH_APPLY = "multipath.apply"
NVME_SUBSYSTEM = "nvme.subsystem"
NODE_FACTS = "node.facts"
VISIBLE_LUNS = "luns.visible"
GOSSIP_REACH = "gossip.reach"
STORAGE = "storage"
STORAGE_GROUPS = "storage.groups"
PROXMOX_STORAGES = "storage.proxmox"
REMEMBERED_PATHS = "paths.remembered"

if TYPE_CHECKING:  # a default needs Python 3.13
    import typing_extensions

    Value = typing_extensions.TypeVar("Value", default=Any)
else:
    Value = TypeVar("Value")
"""What stands in a cell's detail and measures. Only a decoder names it, to have the values checked while they are read."""


class CellView(Protocol):
    """What readers use of a cell, however it is kept.

    `detail` and `measures` may be decoded anew at each access: read them once, and not at all where the rest is enough.
    """

    @property
    def kind(self) -> str: ...
    @property
    def id(self) -> str: ...
    @property
    def state(self) -> str: ...
    @property
    def reasons(self) -> tuple[Code, ...]: ...
    @property
    def detail(self) -> Mapping[str, Any]: ...
    @property
    def measures(self) -> Mapping[str, Any]: ...
    @property
    def observed_at(self) -> float: ...
    @property
    def key(self) -> tuple[str, str]: ...

    def read(self, form: type[Form]) -> Form:
        """The detail as the type of its kind, without decoding anything else; what has not the right form is left out."""
        ...

    def whole(self) -> "Cell":
        """The cell with everything decoded."""
        ...


class Cell(msgspec.Struct, Generic[Value], frozen=True, forbid_unknown_fields=False):
    """What a node says of one resource.

    `detail` is content: a change of it is a change of the cell. `measures` is volatile (counters, countdowns, sd names): it travels with
    the next change but never causes one. Both hold plain JSON values only. `observed_at` is wall time in seconds, for people only.
    """

    kind: str
    id: str
    state: str
    reasons: tuple[Code, ...] = ()
    detail: dict[str, Value] = {}
    measures: dict[str, Value] = {}
    observed_at: float = 0.0

    @property
    def key(self) -> tuple[str, str]:
        """The resource that this cell is about."""
        return (self.kind, self.id)

    def read(self, form: type[Form]) -> Form:
        """The detail as the type of its kind."""
        return read(self.detail, form)

    def whole(self) -> "Cell":
        """Itself."""
        return self


class LastKnown(Detail, frozen=True):
    """What stands beside an unknown cell, as `last` in its detail: how it read when it was known."""

    state: str = ""
    reasons: Sequence[Code] = []


class _WithLast(Detail, frozen=True):
    last: LastKnown | None = None


def last_known(cell: CellView) -> LastKnown | None:
    """How a cell read when it was known last; None if it tells nothing of that."""
    return cell.read(_WithLast).last


def not_seen(cell: Cell, reason: str) -> Cell:
    """What is left of a cell when its node cannot look: `unknown` for this reason, with what was known last beside it."""
    if cell.state == "unknown":
        return cell if cell.reasons == (reason,) else msgspec.structs.replace(cell, reasons=(reason,))
    last = {"state": cell.state, "reasons": list(cell.reasons), **{key: cell.detail[key] for key in ("flags",) if key in cell.detail}}
    return msgspec.structs.replace(cell, state="unknown", reasons=(reason,), detail={**cell.detail, "last": last})


_canonical = msgspec.msgpack.Encoder(order="deterministic")
_body = msgspec.msgpack.Decoder(tuple[dict[str, Any], dict[str, Any]])
_ZLIB_FRAME_BYTES = 6
_raw_body = msgspec.msgpack.Decoder(tuple[msgspec.Raw, msgspec.Raw])
_PLAIN = b"\x92"
"""What a body begins with that is not compressed: a msgpack array of two. A zlib stream never does (RFC 1950, section 2.2: CM is 8)."""


class PackedCell(msgspec.Struct, frozen=True, gc=False):
    """A cell of another node: as it is read, with its detail and measures in a few hundred bytes instead of several thousand.

    A node holds the cells of all others and shows few of them at a time. Equal cells, packed alike, are equal without being decoded.
    What rows are made from (state and reasons) is not in it, and names that every node repeats are kept once.
    """

    kind: str
    id: str
    state: str
    reasons: tuple[Code, ...]
    observed_at: float
    body: bytes
    """Detail and measures as one msgpack array, perhaps compressed; empty if both are."""

    @property
    def key(self) -> tuple[str, str]:
        """The resource that this cell is about."""
        return (self.kind, self.id)

    @property
    def detail(self) -> dict[str, Any]:
        """Decoded at each access."""
        return self._decoded()[0]

    @property
    def measures(self) -> dict[str, Any]:
        """Decoded at each access."""
        return self._decoded()[1]

    def read(self, form: type[Form]) -> Form:
        """The detail as the type of its kind, decoded at each access."""
        return read_packed(self._unpacked(), form) if self.body else form()

    def whole(self) -> Cell:
        """The cell that was packed."""
        detail, measures = self._decoded()
        return Cell(self.kind, self.id, self.state, self.reasons, detail, measures, self.observed_at)

    def encodable(self) -> Cell:
        """The whole cell for a msgpack encoder alone: its detail and measures stay bytes."""
        parts: Any = _raw_body.decode(self._unpacked()) if self.body else ({}, {})
        return Cell(self.kind, self.id, self.state, self.reasons, parts[0], parts[1], self.observed_at)

    def _decoded(self) -> tuple[dict[str, Any], dict[str, Any]]:
        return _body.decode(self._unpacked()) if self.body else ({}, {})

    def _unpacked(self) -> bytes:
        return self.body if self.body.startswith(_PLAIN) else zlib.decompress(self.body)


def pack(cell: Cell) -> PackedCell:
    """The small form of a cell that came as a message or from the disk. The order of a dict's items is not kept."""
    return packed_as(cell, squeezed(canonical_body(cell)))


def canonical_body(cell: Cell) -> bytes:
    """Detail and measures as one msgpack array, with sorted keys."""
    return _canonical.encode((cell.detail, cell.measures))


def squeezed(body: bytes) -> bytes:
    """A `canonical_body`, compressed if that is shorter."""
    return min(body, zlib.compress(body, 1), key=len) if len(body) > _ZLIB_FRAME_BYTES else body


def packed_as(cell: Cell, body: bytes) -> PackedCell:
    """The small form of a cell with this `canonical_body`, `squeezed` or not."""
    if not cell.detail and not cell.measures:
        body = b""
    reasons: Any = tuple(map(sys.intern, cell.reasons))
    return PackedCell(sys.intern(cell.kind), sys.intern(cell.id), sys.intern(cell.state), reasons, float(cell.observed_at), body)


def content_hash(cell: Cell) -> bytes:
    """SHA-256 of what makes the cell (32 bytes); volatile parts are left out, so equal hashes mean nothing to send."""
    return hashlib.sha256(_canonical.encode([cell.kind, cell.id, cell.state, cell.reasons, cell.detail])).digest()


def renewed(before: Sequence[Cell], after: Sequence[Cell]) -> list[Cell] | None:
    """The cells that are other objects than those in their places before; None unless both tell of the same resources, in one order.

    Of a thousand maps a poll finds few changed, and the cells of all others stay the objects that they were.
    """
    if len(before) != len(after):
        return None
    found = []
    for place in compress(count(), map(is_not, before, after)):
        old, new = before[place], after[place]
        if old.id != new.id or old.kind != new.kind:
            return None
        found.append(new)
    return found


def is_repeated(cell: Cell, before: Cell) -> bool:
    """Whether a cell is the one before but for its time, as far as that shows without looking into it: nobody changes a cell's dicts."""
    same_measures = cell.measures is before.measures or not (cell.measures or before.measures)
    return cell.detail is before.detail and same_measures and cell.state == before.state and cell.reasons == before.reasons

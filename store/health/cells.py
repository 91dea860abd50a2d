"""Health cells, each the state of one resource on one node, and the packed form in which other nodes store them."""

import hashlib
import sys
import zlib
from collections.abc import Mapping, Sequence
from itertools import compress, count
from operator import is_not
from typing import TYPE_CHECKING, Any, Generic, Protocol, TypeVar

import msgspec

from store.codes.entry import Code
from store.health.detail import Detail, DetailT, read_detail, read_packed_detail

MULTIPATH_MAP = "multipath.map"
MULTIPATH_LUNS = "multipath.luns"
MULTIPATH_REPORT = "multipath.report"
MULTIPATH_APPLY = "multipath.apply"
NVME_SUBSYSTEM = "nvme.subsystem"
NVME_NAMESPACES = "nvme.namespaces"
NODE_FACTS = "node.facts"
VISIBLE_LUNS = "luns.visible"
DIRECT_DISKS = "disks.direct"
SAN_PORTS = "san.ports"
GOSSIP_REACH = "gossip.reach"
STORAGE = "storage"
STORAGE_GROUPS = "storage.groups"
PROXMOX_STORAGES = "storage.proxmox"
PROXMOX_LUNS = "luns.proxmox"
REMEMBERED_PATHS = "paths.remembered"
SAN_LINKS = "san.links"
TASK_PROGRESS = "task.progress"
TASK_INSPECTIONS = "task.inspections"
ALERT_DESTINATION = "alerts.destination"
ALERT_AGENT = "alerts.agent"
AUDIT_FACTS = "audit.facts"
KNOWN_KINDS = frozenset(
    {MULTIPATH_MAP, MULTIPATH_APPLY, NVME_SUBSYSTEM, NODE_FACTS, VISIBLE_LUNS, DIRECT_DISKS, SAN_PORTS, SAN_LINKS, GOSSIP_REACH, STORAGE}
    | {STORAGE_GROUPS, PROXMOX_STORAGES, PROXMOX_LUNS, REMEMBERED_PATHS, TASK_PROGRESS, TASK_INSPECTIONS, ALERT_DESTINATION, ALERT_AGENT}
    | {MULTIPATH_LUNS, MULTIPATH_REPORT, AUDIT_FACTS, NVME_NAMESPACES}
)
"""All kinds of cell. Any other kind comes from a later version and may describe LUNs, so it prevents a yes from `san ok-to-stop`."""

if TYPE_CHECKING:  # a default needs Python 3.13
    import typing_extensions

    Value = typing_extensions.TypeVar("Value", default=Any)
else:
    Value = TypeVar("Value")
"""The type of the values in a cell's detail and measures. Only decoders specify it, to validate the values while decoding."""


class CellView(Protocol):
    """The read interface of a cell, whether it is decoded, packed or split into shared parts.

    `detail` and `measures` may be decoded on every access. Read them once, and avoid them if the other fields are enough.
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

    def read(self, detail_type: type[DetailT]) -> DetailT:
        """Return the detail as the given type, without decoding anything else. Malformed parts are omitted."""
        ...

    def decoded(self) -> "Cell":
        """Return the fully decoded cell."""
        ...


class Cell(msgspec.Struct, Generic[Value], frozen=True, forbid_unknown_fields=False):
    """A node's report on one resource.

    A change to `detail` is a change of the cell. `measures` is volatile (counters, countdowns, sd names): it is sent with the next
    change but never triggers one. Both contain only plain JSON values. `observed_at` is wall time in seconds, for display only.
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
        """The `(kind, id)` of the resource."""
        return (self.kind, self.id)

    def read(self, detail_type: type[DetailT]) -> DetailT:
        """Return the detail as the given type."""
        return read_detail(self.detail, detail_type)

    def decoded(self) -> "Cell":
        """Return this cell, which is already decoded."""
        return self


class LastKnown(Detail, frozen=True):
    """The last known state of a cell that is now unknown. It is stored under `last` in the cell's detail."""

    state: str = ""
    reasons: Sequence[Code] = []


class _WithLast(Detail, frozen=True):
    last: LastKnown | None = None


def last_known(cell: CellView) -> LastKnown | None:
    """Return the cell's last known state, or None if the cell does not record one."""
    return cell.read(_WithLast).last


def mark_unknown(cell: Cell, reason: str) -> Cell:
    """Mark a cell as `unknown` because its node cannot check the resource. The last known state is kept in the detail."""
    if cell.state == "unknown":
        return cell if cell.reasons == (reason,) else msgspec.structs.replace(cell, reasons=(reason,))
    last = {"state": cell.state, "reasons": list(cell.reasons), **{key: cell.detail[key] for key in ("flags",) if key in cell.detail}}
    return msgspec.structs.replace(cell, state="unknown", reasons=(reason,), detail={**cell.detail, "last": last})


_canonical = msgspec.msgpack.Encoder(order="deterministic")
_body_decoder = msgspec.msgpack.Decoder(tuple[dict[str, Any], dict[str, Any]])
_ZLIB_FRAME_BYTES = 6
_raw_body_decoder = msgspec.msgpack.Decoder(tuple[msgspec.Raw, msgspec.Raw])
_UNCOMPRESSED_PREFIX = b"\x92"
"""The first byte of an uncompressed body: a msgpack array of two. No zlib stream starts with it (RFC 1950, section 2.2: CM is 8)."""


class PackedCell(msgspec.Struct, frozen=True, gc=False):
    """Another node's cell, with its detail and measures packed into a few hundred bytes instead of several thousand.

    A node stores the cells of all other nodes but shows only a few at a time. Cells that were packed the same way can be compared
    without decoding. State and reasons stay unpacked because matrix rows are built from them. Strings that all nodes repeat are
    interned.
    """

    kind: str
    id: str
    state: str
    reasons: tuple[Code, ...]
    observed_at: float
    body: bytes
    """Detail and measures as one msgpack array, possibly compressed. Empty if both are empty."""

    @property
    def key(self) -> tuple[str, str]:
        """The `(kind, id)` of the resource."""
        return (self.kind, self.id)

    @property
    def detail(self) -> dict[str, Any]:
        """The detail, decoded on every access."""
        return self._decode_body()[0]

    @property
    def measures(self) -> dict[str, Any]:
        """The measures, decoded on every access."""
        return self._decode_body()[1]

    def read(self, detail_type: type[DetailT]) -> DetailT:
        """Decode the detail as the given type. The result is not cached."""
        return read_packed_detail(self._decompressed(), detail_type) if self.body else detail_type()

    def decoded(self) -> Cell:
        """Return the fully decoded cell."""
        detail, measures = self._decode_body()
        return Cell(self.kind, self.id, self.state, self.reasons, detail, measures, self.observed_at)

    def encodable(self) -> Cell:
        """Return a `Cell` whose detail and measures are raw msgpack. It is only suitable for passing to a msgpack encoder."""
        parts: Any = _raw_body_decoder.decode(self._decompressed()) if self.body else ({}, {})
        return Cell(self.kind, self.id, self.state, self.reasons, parts[0], parts[1], self.observed_at)

    def _decode_body(self) -> tuple[dict[str, Any], dict[str, Any]]:
        return _body_decoder.decode(self._decompressed()) if self.body else ({}, {})

    def _decompressed(self) -> bytes:
        return self.body if self.body.startswith(_UNCOMPRESSED_PREFIX) else zlib.decompress(self.body)


def pack(cell: Cell) -> PackedCell:
    """Pack a cell from a message or from disk. The order of dict items is not preserved."""
    return pack_with_body(cell, compress_body(canonical_body(cell)))


def canonical_body(cell: Cell) -> bytes:
    """Encode detail and measures as one msgpack array, with sorted keys."""
    return _canonical.encode((cell.detail, cell.measures))


def compress_body(body: bytes) -> bytes:
    """Compress a `canonical_body` if that makes it shorter."""
    return min(body, zlib.compress(body, 1), key=len) if len(body) > _ZLIB_FRAME_BYTES else body


def pack_with_body(cell: Cell, body: bytes) -> PackedCell:
    """Pack a cell, given its `canonical_body` in compressed or uncompressed form."""
    if not cell.detail and not cell.measures:
        body = b""
    reasons: Any = tuple(map(sys.intern, cell.reasons))
    return PackedCell(sys.intern(cell.kind), sys.intern(cell.id), sys.intern(cell.state), reasons, float(cell.observed_at), body)


def content_hash(cell: Cell) -> bytes:
    """Return the SHA-256 (32 bytes) of the cell's content. Volatile fields are excluded, so an equal hash means nothing to send."""
    return hashlib.sha256(_canonical.encode([cell.kind, cell.id, cell.state, cell.reasons, cell.detail])).digest()


def has_same_content(cell: Cell, other: Cell) -> bool:
    """Return whether two cells of one resource differ at most in their volatile fields, so that there is nothing to send.

    The details are compared in their encoded form, because Python considers `1`, `1.0` and `True` equal, and a list and a tuple different.
    """
    return cell.state == other.state and cell.reasons == other.reasons and _canonical.encode(cell.detail) == _canonical.encode(other.detail)


def changed_by_identity(before: Sequence[Cell], after: Sequence[Cell]) -> list[Cell] | None:
    """Return the cells in `after` that are not the same object as the cell at the same index in `before`.

    Return None unless both list the same resources in the same order. Comparing identities is enough because a poll of a thousand
    maps changes few of them, and reuses the cell objects of all others.
    """
    if len(before) != len(after):
        return None
    changed = []
    for index in compress(count(), map(is_not, before, after)):
        old, new = before[index], after[index]
        if old.id != new.id or old.kind != new.kind:
            return None
        changed.append(new)
    return changed


def is_repeated(cell: Cell, before: Cell) -> bool:
    """Return whether a cell equals `before` except for its time. Dicts are compared by identity, because they are never mutated."""
    same_measures = cell.measures is before.measures or not (cell.measures or before.measures)
    return cell.detail is before.detail and same_measures and cell.state == before.state and cell.reasons == before.reasons

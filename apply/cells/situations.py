"""The parts into which a map's cell (its health on one node) is split, so that LUNs can share them. Only this module decodes map cells.

- The *inventory* belongs to the LUN: its name, its disk and its users. It rarely changes, and most nodes report the same one.
- The *situation* is the rest: the state, the reasons and the paths. All LUNs of a node share a few situations.
- The *devices* are the kernel's names of the map and of its paths.

Equal inventories are one object, and so are equal situations. Readers compare them by identity, and compute a result once per situation.

The inventory has the alias, vendor, product, sizes, serial numbers, LUN numbers, confirmations, users and guests. The situation also has
the flags, the baseline, the priorities, and whether the map is in use. If all paths of a LUN lead to one iSCSI target, its IQN belongs to
the inventory, and the situation has `iqn.*` in its place. An array with one target per LUN thus has as few situations as any other.

`view.maps(node)` returns a node's cells, and its LUNs grouped by situation. To visit many LUNs, read `cell.situation.detail` and
`cell.inventory`. To show one LUN, call `cell.read(MapDetail)`, which joins the parts.
"""

import re
import sys
from collections.abc import Iterable, Mapping
from functools import cached_property, lru_cache
from typing import Any
from weakref import WeakValueDictionary

import msgspec
from msgspec import UNSET

from apply.cells.guests import bounded_guests
from apply.cells.multipath_map import MapDetail, MapMeasures
from store.codes.entry import Code
from store.health.cells import MULTIPATH_MAP, Cell, CellView
from store.health.detail import DetailT, read_detail

INVENTORY_FIELDS = frozenset(
    {"alias", "vendor", "product", "size_bytes", "serials", "vendors", "products", "path_sizes", "lun_numbers"}
    | {"confirmed_serials", "confirmed_products", "accepted_size", "used_by", "guests"}
)
"""The fields of `MapDetail` that belong to the LUN. Any other field is part of the situation, which can only reduce the sharing."""
PORT_FIELDS = frozenset({"path_list", "baseline", "missing_paths", "active_group", "priority"})
"""The fields in which nodes differ although their maps are equally healthy. A shared diagnosis must not read them."""
ANY_TARGET = "iqn.*"
"""The stand-in for a LUN's only iSCSI target in its situation. Without it, an array with one target per LUN would share nothing."""
MAX_TARGET_CHARS = 223
"""The longest iSCSI name (RFC 7143, section 4.2.7.1)."""
_TARGET_NAME = re.compile(rb"iqn(?<=[,>]iqn)\.[-.:\w]+")
_encode = msgspec.json.Encoder(order="deterministic").encode


class SituationFields(msgspec.Struct, frozen=True):
    """The plain values of a situation. They are part of the wire format (`apply.cells.map_reports`)."""

    state: str
    reasons: tuple[Code, ...]
    detail: dict[str, Any]
    priorities: Mapping[str, int]
    with_device: tuple[str, ...]
    """The paths that have a device name."""
    in_use: bool | None
    """Whether the map has a user, or None if that is unknown."""


class Situation:
    """The state of a map and of its paths, without anything that names the LUN. Create it with `shared_situation`, and never modify it."""

    def __init__(self, encoded: bytes) -> None:
        self.encoded = encoded
        self.fields = msgspec.json.decode(encoded, type=SituationFields)
        self.detail = read_detail(self.fields.detail, MapDetail)
        """The typed detail. The `INVENTORY_FIELDS` have their defaults."""

    @cached_property
    def last(self) -> MapDetail | None:
        """The last known detail of a map whose state is unknown."""
        return _read_last(self.fields.detail)

    @cached_property
    def shape(self) -> bytes:
        """A key for everything but the `PORT_FIELDS`, so that it is equal on nodes that have the same fault."""
        fields = self.fields
        return _encode((fields.state, fields.reasons, fields.in_use, _partition(fields.detail, PORT_FIELDS)[1]))

    def for_target(self, target: str) -> SituationFields:
        """Return the plain values with the real path identities of a LUN that has this iSCSI target."""
        return msgspec.json.decode(fill_target(self.encoded, target), type=SituationFields) if target else self.fields


class _Uses(msgspec.Struct, gc=False):
    used_by: tuple[str, ...] = ()


_USES_DECODER = msgspec.json.Decoder(_Uses)


class Inventory:
    """A node's facts about one LUN. Create it with `shared_inventory`. To save memory, only the facts that tables need stay decoded."""

    __slots__ = (
        "__weakref__",
        "accepted_size",
        "alias",
        "bounded_guests",
        "disk",
        "encoded",
        "guests",
        "map_name",
        "product",
        "size_bytes",
        "target",
        "vendor",
    )

    def __init__(self, encoded: bytes, target: str) -> None:
        self.encoded = encoded
        self.target = target
        """The name that `ANY_TARGET` stands for, or an empty string."""
        fields = self.fields()
        detail, last = read_detail(fields, MapDetail), _read_last(fields) or MapDetail()
        self.alias, self.size_bytes = detail.alias, detail.size_bytes
        self.map_name = last.alias or detail.alias
        """The alias, or the last known one if the state of the map is unknown."""
        self.vendor, self.product = sys.intern(detail.vendor), sys.intern(detail.product)
        self.accepted_size = detail.accepted_size or last.accepted_size or 0
        self.disk: tuple[tuple[str, object], ...] = _shared_tuple((*_disk_claims(detail), *_disk_claims(last)))
        """Each property of the disk with each value that the node reports, or reported last."""
        guests = detail.guests
        self.guests = None if guests is UNSET or guests.running is UNSET else guests.hashable()
        """The running guests in a hashable form, or None if they are unknown."""
        bounded = bounded_guests(self.guests)
        self.bounded_guests = self.guests if bounded == self.guests else bounded
        """The result of `bounded_guests`, which is usually the same object."""

    def fields(self) -> dict[str, Any]:
        """Decode the plain values."""
        return msgspec.json.decode(self.encoded, type=dict)

    def uses(self) -> tuple[str, ...]:
        """Decode `MapDetail.used_by`. It is empty if the users are unknown."""
        try:
            return _USES_DECODER.decode(self.encoded).used_by
        except msgspec.ValidationError:
            return ()


class Devices(msgspec.Struct, frozen=True, gc=False):
    """The kernel's name of a map, and the `names` of its `paths`. It may include paths that the situation no longer has."""

    sysfs: str
    paths: tuple[str, ...]
    names: tuple[str, ...]

    def by_path(self) -> dict[str, str]:
        """Return the device name of each path."""
        return dict(zip(self.paths, self.names, strict=True))


class MapCell(msgspec.Struct, frozen=True, gc=False):
    """One LUN on one node, as a `CellView`. The whole detail is joined on every access, so read the parts when you visit many LUNs."""

    id: str
    situation: Situation
    inventory: Inventory
    devices: Devices
    seq: int
    """The position in the node's stream at which the cell last changed."""
    observed_at: float

    @property
    def kind(self) -> str:
        return MULTIPATH_MAP

    @property
    def key(self) -> tuple[str, str]:
        return (MULTIPATH_MAP, self.id)

    @property
    def state(self) -> str:
        return self.situation.fields.state

    @property
    def reasons(self) -> tuple[Code, ...]:
        return self.situation.fields.reasons

    @property
    def detail(self) -> dict[str, Any]:
        shared, own = self.situation.for_target(self.inventory.target).detail, self.inventory.fields()
        detail = shared | own
        if isinstance(shared.get("last"), dict) and isinstance(own.get("last"), dict):
            detail["last"] = shared["last"] | own["last"]
        return detail

    @property
    def measures(self) -> dict[str, Any]:
        """The device names and priorities. The counters of `MapMeasures` are omitted, because only the node's own poll reads them."""
        fields, names = self.situation.fields, self.devices.by_path()
        measures = {
            "sysfs": self.devices.sysfs,
            "devs": {self.real_path(path): names[path] for path in fields.with_device if path in names},
            "priorities": {self.real_path(path): priority for path, priority in fields.priorities.items()},
        }
        return {name: value for name, value in measures.items() if value}

    def real_path(self, identity: str) -> str:
        """Return the identity that a path of the situation has for this LUN."""
        return identity.replace(ANY_TARGET, self.inventory.target or ANY_TARGET)

    def read(self, detail_type: type[DetailT]) -> DetailT:
        """Return the whole detail as the given type."""
        return read_detail(self.detail, detail_type)

    def decoded(self) -> Cell:
        """Return the whole cell."""
        return Cell(MULTIPATH_MAP, self.id, self.state, self.reasons, self.detail, self.measures, self.observed_at)


_situations: WeakValueDictionary[bytes, Situation] = WeakValueDictionary()
_inventories: WeakValueDictionary[tuple[bytes, str], Inventory] = WeakValueDictionary()


def split_cell(cell: CellView, seq: int = 0) -> MapCell:
    """Return a cell in its parts. A cell that is already split is returned as it is. The cell of an NVMe subsystem has the same form."""
    if isinstance(cell, MapCell):
        return cell
    cell = cell.decoded()
    own, shared = _partition(cell.detail, INVENTORY_FIELDS)
    measures = read_detail(cell.measures, MapMeasures)
    encoded = _encode(SituationFields(cell.state, cell.reasons, shared, measures.priorities, tuple(sorted(measures.devs)), _in_use(own)))
    names = measures.devs
    if target := _only_target(encoded):
        encoded = encoded.replace(target.encode(), ANY_TARGET.encode())
        names = {path.replace(target, ANY_TARGET): name for path, name in names.items()}
    devices = shared_devices(measures.sysfs, names)
    return MapCell(cell.id, _situation_from(encoded), shared_inventory(own, target), devices, seq, cell.observed_at)


def cells_with_use(cells: Iterable[MapCell], use: str) -> list[MapCell]:
    """Return the cells that have this entry in `used_by`. Most of the others are not decoded."""
    encoded = _encode(use)
    return [cell for cell in cells if encoded in cell.inventory.encoded and use in cell.inventory.uses()]


def shared_situation(fields: SituationFields) -> Situation:
    """Return the one situation that has these values."""
    return _situation_from(_encode(fields))


def shared_inventory(fields: Mapping[str, Any], target: str) -> Inventory:
    """Return the one inventory that has these values. `target` must contain no character that JSON escapes."""
    key = (_encode(fields), target)
    return _inventories.get(key) or _inventories.setdefault(key, Inventory(*key))


def shared_devices(sysfs: str, names: Mapping[str, str]) -> Devices:
    """Return the devices with their strings shared. The LUNs of a node have the same paths, and all nodes use the same names."""
    return Devices(sys.intern(sysfs), _shared_tuple(tuple(names)), tuple(map(sys.intern, names.values())))


def fill_target(encoded: bytes, target: str) -> bytes:
    """Return JSON that was made from a situation, with the name of a LUN's iSCSI target filled in."""
    return encoded.replace(ANY_TARGET.encode(), target.encode()) if target else encoded


def _situation_from(encoded: bytes) -> Situation:
    return _situations.get(encoded) or _situations.setdefault(encoded, Situation(encoded))


@lru_cache(maxsize=4096)
def _shared_tuple(values: tuple[Any, ...]) -> tuple[Any, ...]:
    return values


def _partition(detail: Mapping[str, Any], names: frozenset[str]) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the fields with these names, and the others. The last known detail is divided in the same way."""
    others = dict(detail)
    named = {name: others.pop(name) for name in names if name in others}
    if isinstance(last := others.get("last"), dict):
        named["last"], others["last"] = _partition(last, names)
    return named, others


def _in_use(inventory: Mapping[str, Any]) -> bool | None:
    users = read_detail({"used_by": inventory["used_by"]}, MapDetail).used_by if "used_by" in inventory else UNSET
    return None if users is UNSET else bool(users)


def _only_target(encoded: bytes) -> str:
    """Return the iSCSI target of all paths in an encoded situation, if replacing its name can be undone. Otherwise return ""."""
    names: list[bytes] = _TARGET_NAME.findall(encoded)
    if len(set(names)) != 1 or encoded.count(names[0]) != len(names) or ANY_TARGET.encode() in encoded:
        return ""
    return names[0].decode() if len(names[0]) <= MAX_TARGET_CHARS else ""


def _read_last(detail: Mapping[str, Any]) -> MapDetail | None:
    last = detail.get("last")
    return read_detail(last, MapDetail) if isinstance(last, dict) else None


def _disk_claims(detail: MapDetail) -> list[tuple[str, object]]:
    claims: list[tuple[str, object]] = [("size", detail.size_bytes)]
    claims += [("serial", serial) for serial in detail.serials or ()]
    claims += [("vendor", vendor) for vendor in detail.vendors or [detail.vendor]]
    claims += [("product", product) for product in detail.products or [detail.product]]
    return [claim for claim in claims if claim[1]]

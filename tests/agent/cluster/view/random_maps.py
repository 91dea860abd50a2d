"""Random reports of a cluster in which a few faults recur on many LUNs and nodes, so that rows share their diagnosis."""

from random import Random
from typing import Any

from apply.cells.multipath_map import no_paths
from store.health.cells import MULTIPATH_MAP, Cell

NODES = ("n1", "n2", "n3", "n4")
WWIDS = tuple(f"36{number:031x}" for number in range(24))
_REASONS = (
    *("path-failed", "path-lost", "single-path", "all-paths-failed", "flapping", "recovering", "paths-not-learned", "path-slow"),
    *("not-assembled", "not-visible", "lun-shrunk", "merged-luns", "non-optimized-group", "path-left-out", "suspended", "from-the-future"),
)
_CONDITIONS: dict[str, list[Any]] = {
    "flags": [["io-hangs"], ["single-failure-domain"], ["merged-luns"], "malformed"],
    "health": ["failed", "degraded"],
    "read_only": [True],
    "allowed": [False],
    "resizing": [True],
    "monitor_only": [True],
    "better_group": [1, 2],
    "left_out": [["sdq"]],
    "queueing": ["on", "off"],
    "acked": [{"id": "a:1", "reason": "100%b"}],
    "later_field": [{"a": [1.5]}],
}
_HEALTHY = ("healthy", (), ["active"] * 3, {})
_ODDITIES: list[dict[str, Any]] = [
    {"serials": ["other"]},
    {"serials": ["a", "b"]},
    {"serials": ["a", "b"], "confirmed_serials": ["a", "b"]},
    {"serials": [], "vendor": "", "product": ""},
    {"product": "other"},
    {"size_bytes": 2**31},
    {"accepted_size": 2**30},
    {"alias": "mpatha"},
    {"alias": None},
    {"used_by": []},
    {"used_by": ["mount:/srv"], "guests": {"running": [{"type": "vm", "id": 104}], "complete": True}},
    {"used_by": [7]},
]


class RandomMaps:
    """The map cells of each node, which `change` modifies."""

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self._transport = rng.choice(["fc", "one target", "target per LUN"])
        self._vendor, self._product = rng.choice([("PURE", "FlashArray"), ("NEXENTA", "COMSTAR")])
        self._faults = [self._fault() for _ in range(rng.randint(1, 3))]
        self.cells: dict[str, dict[str, Cell]] = {node: {} for node in NODES}

    def change(self, wall: float) -> None:
        """Replace or remove some cells of each node."""
        rng, share = self._rng, self._rng.choice([0.1, 1, 1])
        for node, cells in self.cells.items():
            for wwid in WWIDS:
                if rng.random() < 0.05:
                    cells.pop(wwid, None)
                elif rng.random() < share:
                    cells[wwid] = self._cell(node, wwid, wall)

    def change_alike(self, wall: float) -> None:
        """Give most LUNs of some nodes the same fault, as a failed port does."""
        rng = self._rng
        port_down = ("degraded", ("path-failed",), ["active", "failed", "active"], {})
        for node, cells in self.cells.items():
            if cells and rng.random() < 0.3:
                continue
            fault = rng.choice([_HEALTHY, port_down, port_down, *self._faults])
            for wwid in WWIDS:
                if rng.random() < 0.95:
                    cells[wwid] = self._cell(node, wwid, wall, fault)

    def _fault(self) -> tuple[str, tuple[Any, ...], list[str], dict[str, Any]]:
        rng = self._rng
        state = rng.choice(["healthy", "healthy", "degraded", "degraded", "failed", "missing", "unexpected", "unknown", "pending"])
        reasons = ["paths-not-learned"] if state == "healthy" and rng.random() < 0.7 else rng.sample(_REASONS, rng.randint(1, 3))
        conditions = {name: rng.choice(values) for name, values in _CONDITIONS.items() if rng.random() < 0.25}
        return state, tuple(reasons), rng.choices(["active", "failed", "lost"], k=3), conditions

    def _cell(self, node: str, wwid: str, wall: float, fault: Any = None) -> Cell:
        rng, number = self._rng, WWIDS.index(wwid)
        state, reasons, classes, conditions = fault or rng.choice([_HEALTHY, *self._faults])
        ids = [self._path(node, number, port) for port in range(3)]
        listed = {path: cls for path, cls in zip(ids, classes, strict=True) if cls != "lost"}
        detail: dict[str, Any] = {
            "alias": f"lun{number}",
            "vendor": self._vendor,
            "product": self._product,
            "serials": [f"S{number}"],
            "size_bytes": 2**30,
            "allowed": True,
            "read_only": False,
            "baseline": ids,
            "paths": {**no_paths(), "usable": classes.count("active"), "failed": classes.count("failed"), "visible": len(listed)},
            "path_list": [{"id": path, "class": cls} for path, cls in listed.items()],
            "missing_paths": [path for path in ids if path not in listed],
            **conditions,
            **(rng.choice(_ODDITIES) if rng.random() < 0.1 else {}),
        }
        if "flapping" in reasons or "path-slow" in reasons:
            detail |= {"flapping_paths": ids[:1], "slow_paths": ids[1:]}
        measures: dict[str, Any] = {"sysfs": f"dm-{number}"}
        if listed:
            measures |= {"devs": {path: f"sd{number}-{ids.index(path)}" for path in listed}, "priorities": dict.fromkeys(listed, 50)}
        if state == "unknown":
            detail, measures = {"alias": detail["alias"], "last": {**detail, "state": "degraded", "reasons": list(reasons)}}, {}
            reasons = ("daemon-down",)
        return Cell(MULTIPATH_MAP, wwid, state, reasons, detail, measures, wall)

    def _path(self, node: str, lun: int, port: int) -> str:
        if self._transport == "fc":
            return f"fc:0x10000000c90000{node[1]}{port}>0x500143800000000{port}"
        return f"iscsi:10.0.{port}.{node[1]}>10.0.{port}.99:3260,1,iqn.2001-05.com.example:v{0 if self._transport == 'one target' else lun}"

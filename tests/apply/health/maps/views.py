"""Builders for synthetic poll inputs of a LUN with two paths, and helpers that derive its cells."""

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from apply.config.expected_nodes import ExpectedNodes
from apply.config.model import Lun, Model, PathmeshDefaults
from apply.health.baseline import Baseline
from apply.health.maps.derive import DerivedCells, PollState, derive_map_cells
from apply.health.maps.inputs import PollInputs
from apply.multipathd.topology import DaemonPath, Map, PathGroup, Topology
from store.health.cells import Cell

W = "35000c500a0b00001"
PORTS = {"sda": "0xa", "sdb": "0xb", "sdc": "0xc", "sdd": "0xd"}


def fc(dev: str, **words: str) -> DaemonPath:
    usual = {"dm_st": "active", "chk_st": "ready", "dev_st": "running"}
    return DaemonPath(dev=dev, dev_t="8:0", host_wwpn=PORTS[dev], target_wwpn="0x" + PORTS[dev][-1] * 4, **{**usual, **words})  # type: ignore[arg-type]


def a_map(*paths: DaemonPath, wwid: str = W, **words: Any) -> Map:
    groups = tuple(PathGroup(group=n, paths=(path,)) for n, path in enumerate(paths, 1))
    return Map(uuid=wwid, **{"name": wwid, "dm_st": "active", "sysfs": "dm-0", "path_groups": groups, **words})


def model(*luns: Lun, **settings: Any) -> Model:
    found = {lun.wwid: lun for lun in luns or (Lun(W),)}
    return Model(settings=PathmeshDefaults(**{"learn_window_seconds": 0, **settings}), luns=found, empty=False)


def view(maps: Sequence[Map] | None, now: float = 0.0, **changes: Any) -> PollInputs:
    given: dict[str, Any] = {
        "node": "n1",
        "now": now,
        "wall": 1e9 + now,
        "model": model(),
        "expected": {W: ExpectedNodes(frozenset({"n1", "n2"}), "explicit")},
        "topology": None if maps is None else Topology(tuple(maps)),
        **changes,
    }
    return PollInputs(**given)


def poll(*views: PollInputs, baselines: Mapping[str, Baseline] | None = None) -> list[DerivedCells]:
    memory, known, result = PollState(), baselines or {}, []
    for one in views:
        derived = derive_map_cells(one, memory, known)
        memory, known = derived.memory, derived.baselines
        result.append(derived)
    return result


def cell(derived: DerivedCells, wwid: str = W) -> Cell:
    (found,) = [c for c in derived.cells if c.id == wwid]
    return found


def only(*views: PollInputs, baselines: Mapping[str, Baseline] | None = None) -> Cell:
    return cell(poll(*views, baselines=baselines)[-1])


LEARNED = {W: Baseline(("fc:0xa>0xaaaa", "fc:0xb>0xbbbb"))}


def without_timestamps(cells):
    return [msgspec.structs.replace(each, observed_at=0.0) for each in cells]

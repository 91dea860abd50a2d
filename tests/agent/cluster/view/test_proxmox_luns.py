"""The cells in which nodes list the LUNs that Proxmox VE requests on them."""

import json
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import msgspec

from agent.cluster.view.reported_storages import ReportedProxmoxLuns
from agent.host.storage.proxmox_luns import RequestedOnHost
from apply.cells.storage import RequestedLun
from apply.config.model import Model
from apply.syntax.multipath_cfg import ProxmoxLun
from scripts.golden.host.proxmox import WWID
from store.health.cells import PROXMOX_LUNS, Cell
from store.limits import limit

GOLDEN = Path(__file__).parents[3] / "data" / "golden" / "proxmox-1"


def streams(*cells: Cell) -> Any:
    return {"n1": SimpleNamespace(entries={cell.key: SimpleNamespace(cell=cell) for cell in cells}), "older": SimpleNamespace(entries={})}


def cells_for(luns: tuple[ProxmoxLun, ...]) -> list[Cell]:
    cfg: Any = SimpleNamespace(luns=luns, storages=())
    view: Any = SimpleNamespace(host_config=SimpleNamespace(model=Model(), expected={}))
    host = RequestedOnHost("n1", ["n1"], cfg, view)
    host.monitored()
    return host.cells()


def test_the_longest_list_arrives_completely_and_ends_with_its_cells() -> None:
    cells = cells_for(tuple(ProxmoxLun(f"{n:0128}", alias=f"{n:064}", paths_expected=9999) for n in range(limit("luns_per_node"))))
    assert max(len(msgspec.msgpack.encode(cell)) for cell in cells) < limit("cell_bytes")
    reported = ReportedProxmoxLuns()
    assert reported.update(streams(*cells))
    assert {node: len(luns) for node, luns in reported.by_node.items()} == {"n1": limit("luns_per_node")}
    assert reported.update(streams()) and reported.by_node == {}


def test_invalid_entries_of_a_peer_are_dropped() -> None:
    reported = ReportedProxmoxLuns()
    reported.update(streams(Cell(PROXMOX_LUNS, "0", "healthy", (), {"luns": {"a\nb": {}, WWID: {"alias": "\x1b[2J", "paths": -1}}})))
    assert reported.by_node == {"n1": {WWID: RequestedLun()}}


def test_the_golden_record_and_cell_are_read() -> None:
    saved = msgspec.json.decode((GOLDEN / "multipath-cfg.record").read_bytes(), type=tuple[ProxmoxLun, ...])
    sent = Cell(PROXMOX_LUNS, "0", "healthy", (), json.loads((GOLDEN / "luns-cell.json").read_text()))
    for cell in (*cells_for(saved), sent):
        reported = ReportedProxmoxLuns()
        reported.update(streams(cell))
        assert reported.by_node == {"n1": {WWID: RequestedLun("ledger", 4)}}

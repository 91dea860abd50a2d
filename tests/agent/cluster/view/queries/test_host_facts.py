"""Facts about multipath-tools and LUNs that are derived from the cells of the nodes."""

from collections.abc import Sequence
from typing import Any

import pytest

from agent.cluster.view.queries.host_facts import ReportedHostFacts
from agent.cluster.view.reported_cells import CellsSnapshot, GivenCells
from apply.cells.node_facts import NodeFacts, VisibleLun
from apply.config.host_facts import ReportedLun
from apply.multipathd.topology import DaemonSnapshot, Map, Topology
from apply.syntax.reader import read_conf
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, Cell

A = "3624a9370e92ace0b12e941bf000cb4d5"
DEVS = {
    "fc:0x21>0x50": "sdb",
    "fc:0x22>0x50": "sda",
    "iscsi:10.0.0.1>10.0.0.2:3260,1,iqn.x": "sdc",
    "other:x": "-",
    "nvme:tcp:->10.0.0.3:4420": "nvme0n1",
}


class FakeView:
    """A fake cluster view that contains the given cells."""

    def __init__(self, *cells: tuple[str, Cell]) -> None:
        self._cells = {(node, cell.kind, cell.id): cell for node, cell in cells}

    def node_names(self) -> list[str]:
        return sorted({node for node, _, _ in self._cells} | {"silent"})

    def cell(self, node: str, kind: str, name: str) -> Cell | None:
        return self._cells.get((node, kind, name))

    def cells_of(self, node: str, kind: str) -> dict[str, Cell]:
        return {name: cell for (of, found, name), cell in self._cells.items() if (of, found) == (node, kind)}

    def node_facts(self, node: str) -> NodeFacts:
        cell = self.cell(node, NODE_FACTS, "node")
        return cell.read(NodeFacts) if cell else NodeFacts()

    def visible_luns(self, node: str) -> Sequence[VisibleLun]:
        return self.node_facts(node).visible


def facts(version: object, visible: object = ()) -> Cell:
    return Cell(NODE_FACTS, "node", "healthy", (), {"tools_version": version, "visible": visible})


@pytest.mark.parametrize(
    ("versions", "oldest"),
    [
        ([], None),
        (["0.9.4", "0.10.0"], ((0, 9, 4), "n0")),
        (["0.11.1", "0.9.9", "0.9.9"], ((0, 9, 9), "n1")),
        (["0.9", None], ((0, 9, 0), "n0")),
        (["x", 7, "1.2.3.4", "-1.0.0", ""], None),
    ],
)
def test_the_oldest_tools_version_is_found(versions: list[object], oldest: object) -> None:
    view: Any = FakeView(*((f"n{n}", facts(version)) for n, version in enumerate(versions)))
    assert ReportedHostFacts(view).oldest_tools() == oldest


def test_lun_reports_are_collected_from_the_nodes() -> None:
    seen = Cell(MULTIPATH_MAP, A, "healthy", (), {"vendor": "PURE", "product": "FlashArray"}, {"devs": DEVS})
    strange = Cell(MULTIPATH_MAP, A, "healthy", (), {"vendor": None, "product": 7}, {"devs": ["x"]})
    view: Any = FakeView(("n1", seen), ("n2", strange), ("n3", facts("0.9.4")))
    assert ReportedHostFacts(view).lun_reports(A) == [
        ReportedLun("n1", "PURE", "FlashArray", ("nvme0n1", "sda", "sdb", "sdc"), ("nvme:tcp", "scsi:fcp", "scsi:iscsi")),
        ReportedLun("n2"),
    ]
    assert ReportedHostFacts(view).lun_reports("360") == []


def test_a_snapshot_reads_the_luns_without_a_map_once(monkeypatch: pytest.MonkeyPatch) -> None:
    rows = [{"wwid": f"360{number}", "vendor": f"V{number}"} for number in range(20)]
    hosts, readings, read = ReportedHostFacts(GivenCells({"n1": [facts("0.9.4", rows)]})).snapshot(), [], CellsSnapshot.visible_luns
    monkeypatch.setattr(CellsSnapshot, "visible_luns", lambda cells, node: readings.append(node) or read(cells, node))
    assert [hosts.lun_reports(row["wwid"])[0].vendor for row in rows] == [row["vendor"] for row in rows]
    assert hosts.lun_reports(A) == [] and readings == ["n1"]


def test_a_lun_without_a_map_is_reported_from_its_paths() -> None:
    rows = [{"wwid": "360", "vendor": "X"}, 7, {"wwid": A, "vendor": "PURE", "product": "FlashArray", "paths": 4}]
    view: Any = FakeView(("n1", facts("0.9.4", rows)), ("n2", facts("0.9.4", "strange")), ("n3", facts("0.9.4", [{"vendor": "Y"}])))
    assert ReportedHostFacts(view).lun_reports(A) == [ReportedLun("n1", "PURE", "FlashArray")]


def test_the_maps_of_other_luns_and_their_names() -> None:
    def cell(wwid: str, state: str, alias: object = None) -> Cell:
        return Cell(MULTIPATH_MAP, wwid, state, (), {"alias": alias, "vendor": "V", "path_list": []})

    view: Any = FakeView(
        ("n1", cell(A, "healthy", "a")),
        ("n1", cell("360", "unexpected", "boot")),
        ("n2", cell("360", "unexpected")),
        ("n2", cell("361", "missing", "x")),
    )
    assert ReportedHostFacts(view).maps_except({A}) == {"360": [ReportedLun("n1", "V", name="boot"), ReportedLun("n2", "V", name="360")]}
    assert [sighting.name for sighting in ReportedHostFacts(view).lun_reports(A)] == ["a"]
    assert [sighting.name for sighting in ReportedHostFacts(view).lun_reports("361")] == [""], "there is no map"


def test_a_large_cluster_is_sampled() -> None:
    view: Any = FakeView(*((f"n{n:03}", Cell(MULTIPATH_MAP, A, "healthy", (), {})) for n in range(100)))
    assert len(ReportedHostFacts(view).lun_reports(A)) == 32


def test_a_remote_lun_matches_an_array_model_known_locally() -> None:
    view: Any = FakeView(("n2", Cell(MULTIPATH_MAP, A, "healthy", (), {"vendor": "PURE", "product": "FlashArray"})))
    config = read_conf('devices {\n\tdevice {\n\t\tvendor "PURE"\n\t\tproduct "Flash"\n\t\tprio "alua"\n\t}\n}\n')
    view.multipathd = DaemonSnapshot(1, config, Topology((Map(uuid="360", vend="PURE", prod="FlashArray"),)), {})
    hosts = ReportedHostFacts(view)
    array = hosts.array_of(A)
    assert array is not None and array.settings == {"prio": "alua"} and hosts.in_effect(A) is None
    assert hosts.array_of("361") is None

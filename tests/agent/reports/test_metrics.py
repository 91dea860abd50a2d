"""Metrics and checks for cases that the simulated host cannot produce: volume groups, sessions, NVMe and an unpolled host."""

from pathlib import Path
from typing import Any

from prometheus_client.parser import text_string_to_metric_families

from agent.cluster.problems.collector import OwnFindings
from agent.reports.metrics import METRICS
from apply.cells.multipath_map import no_paths
from apply.health.sick.monitor import PathIo
from scripts.reference.situations import GROUP, SUBSYSTEM, iscsi_cell, lun_cell, subsystem_cell, vg_cell
from store.codes.entry import Code, Severity
from store.codes.finding import Finding
from store.health.cells import Cell
from tests.support.node_facts import node_facts_cell

FACTS = node_facts_cell()
PATHS = no_paths() | {"usable": 1, "expected": 2}


def values(node: Any, *cells: Cell) -> dict[str, float]:
    node.observe(*cells)
    families = text_string_to_metric_families(node.ask("GET", "/metrics").body.decode())
    return {family.name.removeprefix("pathmesh_"): family.samples[0].value for family in families}


def test_an_unpolled_host_is_unknown(lone: Any) -> None:
    assert (values(lone)["node_status"], lone.get("/v1/check")["status"]) == (3, "UNKNOWN")
    assert (values(lone, FACTS)["node_status"], lone.get("/v1/check")["status"]) == (0, "OK")


def test_paths_that_are_not_known_have_no_sample(lone: Any) -> None:
    assert values(lone, FACTS, lun_cell(paths=PATHS, alias='a"\\\nb'))["lun_paths_usable"] == 1
    found = values(lone, FACTS, lun_cell("unknown", "daemon-down", paths=PATHS))
    assert "lun_paths_usable" not in found and found["lun_status"] == 3


def test_io_figures_are_in_the_metrics_and_the_maps_of_the_node_itself(lone: Any, monkeypatch: Any) -> None:
    cell = lun_cell("degraded", "path-slow", paths=PATHS, path_list=[{"id": "fc:1>9", "class": "active"}], slow_paths=["fc:1>9"])
    monkeypatch.setattr(lone.node.host, "path_io", lambda: {(cell.id, "fc:1>9"): PathIo(4.5, 0.108, 2, None)})
    found = values(lone, FACTS, cell)
    assert (found["lun_paths_slow"], found["lun_paths_erring"], found["lun_status"]) == (1, 0, 1)
    assert (found["path_requests_per_second"], found["path_latency_seconds"], found["path_errors"]) == (4.5, 0.108, 2)
    assert "path_timeouts" not in found
    (entry,) = lone.get(f"/v1/nodes/{lone.node.identity.name}/maps")["maps"]
    assert entry["slow_paths"] == ["fc:1>9"]
    assert entry["path_groups"][0]["paths"][0]["io"] == {
        "requests_per_second": 4.5,
        "latency_seconds": 0.108,
        "errors": 2,
        "timeouts": None,
    }


def test_metrics_of_an_nvme_subsystem(lone: Any) -> None:
    found = values(lone, FACTS, subsystem_cell("degraded", "controller-lost", paths=PATHS))
    assert (found["subsystem_status"], found["subsystem_paths_expected"]) == (1, 2)
    assert "(1 of 2) (controller-lost)" in lone.get(f"/v1/check?lun={SUBSYSTEM}")["summary"]


def test_metrics_of_a_storage(lone: Any) -> None:
    assert lone.write("POST", "/v1/config/storages", {"id": GROUP, "type": "lvm", "options": {"vgname": "data"}}).status == 200
    assert (values(lone, FACTS)["storage_status"], lone.get(f"/v1/check?storage={GROUP}")["status"]) == (3, "UNKNOWN")
    found = values(lone, FACTS, vg_cell(size_bytes=9, free_bytes=4))
    assert (found["storage_status"], found["storage_size_bytes"], found["storage_free_bytes"]) == (0, 9, 4)
    found = values(lone, FACTS, iscsi_cell("degraded", "session-missing", sessions=1, expected=2))
    assert (found["storage_status"], found["storage_sessions"], found["storage_sessions_expected"]) == (1, 1, 2)
    lone.clear()


def test_a_failure_of_the_last_hour_is_exported_but_leaves_the_status(lone: Any, monkeypatch: Any) -> None:
    assert "node_findings_other" not in values(lone, FACTS)
    failure = Finding(Code("bad-peer"), "damaged data", severity=Severity.WARNING, nodes=(lone.node.identity.name,))
    monkeypatch.setattr(lone.node.problems, "own", lambda: OwnFindings(recent=[failure]))
    found = values(lone, FACTS)
    assert (found["node_status"], found["node_findings_other"], found["problem"]) == (0, 1, 1)


def test_the_manual_has_every_metric() -> None:
    manual = (Path(__file__).parents[3] / "docs/how-to/monitoring.md").read_text()
    assert [name for name in METRICS if f"`{name}`" not in manual] == []

"""The status document of a cluster with several nodes. The API tests cover its exact format."""

import asyncio
from random import Random
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from agent.cli.screens.filters import NO_FILTER, StatusFilter
from agent.cli.screens.status import status_screen
from agent.cli.screens.status_groups import with_cells
from agent.cli.terminal.console import Console
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.expiry.maintenance import maintenance_value
from agent.cluster.view.single_flight import join_json_array
from agent.edits.writer import ExpectedDigests
from agent.reports.check import check_document
from agent.reports.status import grouped_status_body, node_json, status_body
from gossip.events import Publish
from store.codes.finding import Finding
from store.codes.maps import ALL_PATHS_FAILED
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, STORAGE, Cell
from store.health.matrix import Freshness
from store.health.streams import OwnStream
from store.replica.auth.members import MemberState
from store.replica.feature_level import LEVEL_KEY, MAX_LEVEL, level_value
from tests.agent.cluster.view.random_maps import NODES, RandomMaps
from tests.support.node_facts import node_facts_cell
from tests.support.nodes import make_settings
from tests.support.stand_ins import make_view, submit_edit
from tests.support.waiting import until

A = "3624a9370e92ace0b12e941bf000cb4d5"

pytestmark = pytest.mark.anyio


def healthy() -> list[Cell]:
    apply = {"state": "in-sync", "desired": "d" * 64, "applied": "d" * 64, "at": "2026-07-03T12:46:00Z", "errors": [], "notes": []}
    return [
        Cell(MULTIPATH_MAP, A, "healthy", (), {"alias": None, "vendor": "PURE", "size_bytes": 5}, {}, 1_783_082_760.0),
        Cell(MULTIPATH_APPLY, "config", "healthy", (), apply, {}, 1_783_082_760.0),
        node_facts_cell(daemon="running", tools_version="0.9.4", notes=[]),
    ]


async def report_all_healthy(cluster: Any) -> None:
    for node in cluster.nodes.values():
        node.runner.observe(healthy())

    def seen() -> bool:
        for node in cluster.nodes.values():
            node.tick()
        documents = [node.status() for node in cluster.nodes.values()]
        return all(n["state"] == "online" and n["cells"] == {"healthy": 1} for d in documents for n in d["nodes"])

    await until("every node shows all nodes as online", seen)


async def test_a_node_downgraded_below_the_clusters_level_is_named_by_all(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    await report_all_healthy(cluster)
    await cluster["n1"].writer.record({LEVEL_KEY: level_value(MAX_LEVEL)})
    await cluster.converged()
    assert cluster["n1"].status()["findings"] == []
    cells = healthy()
    cluster["n2"].runner.observe([*cells[:2], node_facts_cell(daemon="running", notes=[], level=1)])

    def named() -> bool:
        for node in cluster.nodes.values():
            node.tick()
        document = cluster["n1"].status()
        return [(f["code"], f["nodes"]) for f in document["findings"]] == [("level-above", ["n2"])] and document[
            "cluster_state"
        ] == "degraded"

    await until("n1 names it", named)


@pytest.mark.parametrize(("situation", "verdict"), [("sound", "OK"), ("past-alarm", "OK"), ("not-polled", "UNKNOWN"), ("left", "UNKNOWN")])
async def test_the_verdict_is_that_of_the_check(memory_cluster: Any, tmp_path: Any, monkeypatch: Any, situation: str, verdict: str) -> None:
    node = memory_cluster("n1")["n1"]
    engine = node.runner.engine
    node.runner.observe([] if situation == "not-polled" else healthy())
    node.tick()
    if situation == "past-alarm":
        node.alarms.raise_alarm(Finding("equivocation", "twice", "stop one"))
    if situation == "left":
        monkeypatch.setattr(type(engine), "member", msgspec.structs.replace(engine.member, state=MemberState.LEFT))
    settings = make_settings(tmp_path)
    check = await check_document(node.shown(settings=settings), lun=None, on=None, storage=None, per_lun=False)
    assert node.status(settings=settings)["verdict"] == check["status"] == verdict


async def test_every_node_shows_the_same_cluster(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2", "n3")
    await report_all_healthy(cluster)
    await cluster["n1"].writer.change({f"wwid/{A}": {"alias": "vm"}}, ExpectedDigests())
    await cluster.converged()
    documents = {name: node.status() for name, node in cluster.nodes.items()}
    for name, document in documents.items():
        assert document["node"] == name and [n["node"] for n in document["nodes"]] == ["n1", "n2", "n3"]
        [lun] = document["luns"]
        assert set(lun["nodes"]) == {"n1", "n2", "n3"} and lun["alias"] == "vm" and lun["vendor"] == "PURE" and lun["configured"]
        assert document["counts"]["healthy"] == 1 and document["cluster_state"] == "healthy"
        assert [n["age_seconds"] for n in document["nodes"] if n["node"] == name] == [0.0]
    assert len({d["config"]["digest"] for d in documents.values()}) == 1
    assert len({d["config"]["edits"] for d in documents.values()}) == 1


@pytest.mark.slow
async def test_an_offline_node_is_unknown_and_keeps_its_last_report(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    await report_all_healthy(cluster)
    await cluster["n1"].writer.change({f"wwid/{A}": {"nodes": "n1,n2"}}, ExpectedDigests())
    cluster.network.cut(cluster["n1"].key, cluster["n2"].key)
    viewer = cluster["n1"].shown()

    def lost() -> bool:
        cluster["n1"].tick()
        return bool(node_json(viewer, "n2")["state"] == "offline")

    await until("n2 is offline", lost)
    document = cluster["n1"].status()
    [lun] = document["luns"]
    cell = lun["nodes"]["n2"]
    assert cell["state"] == "unknown" and cell["reasons"] == ["reporter-offline"] and cell["last"] == {"state": "healthy", "reasons": []}
    assert cell["age_seconds"] > 0 and lun["nodes"]["n1"]["state"] == "healthy" and lun["state"] == "unknown"
    node = next(n for n in document["nodes"] if n["node"] == "n2")
    assert node["apply"]["state"] == "unknown" and node["last"] == {"daemon": "running", "apply": "in-sync"}
    assert document["cluster_state"] == "unknown" and [each["code"] for each in document["findings"]] == ["reporter-offline"]
    assert node["cells"] == {"unknown": 1} and node["daemon"] == "unknown" and node["observed_at"] == "2026-07-03T12:46:00Z"


async def test_a_node_that_has_never_reported(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    node = node_json(cluster["n1"].shown(), "n2")
    assert node["age_seconds"] is None and node["observed_at"] is None and node["tools_version"] is None and node["daemon"] == "unknown"
    nothing = {"desired": None, "applied": None, "at": None, "errors": [], "notes": []}
    assert node["apply"] == {"state": "unknown", **nothing} and node["last"] == {"daemon": "unknown", "apply": None}


async def test_retired_nodes_are_left_out(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2", "n3")
    await report_all_healthy(cluster)
    await cluster["n1"].endings.remove("n2", evict=False)
    document = cluster["n1"].status()
    assert cluster["n1"].shown().view.node_names() == ["n1", "n3"] == [n["node"] for n in document["nodes"]]
    assert set(document["luns"][0]["nodes"]) == {"n1", "n3"}


async def test_configuration_problems_and_alarms_are_listed_together(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    node.alarms.raise_alarm(Finding("diverged", "differs"))
    await submit_edit(node.runner, {"storage/vg": {"type": "lvm", "base": f"gone:{A}", "vgname": "v"}})
    codes = [p["code"] for p in node.status()["config"]["problems"]]
    assert codes[-1] == "diverged" and "broken-base" in codes


LUNS = [f"{A[:-1]}{number}" for number in range(4)]


def random_cells(rng: Random, digest: str) -> list[Cell]:
    cells = [Cell(MULTIPATH_MAP, wwid, rng.choice(["healthy"] * 4 + ["failed"]), (), {"vendor": "100%b \0"}) for wwid in LUNS]
    cells += [
        Cell(MULTIPATH_APPLY, "config", "healthy", (), {"applied": digest}, {}, rng.uniform(1, 1e9)),
        Cell(STORAGE, "san", "healthy"),
    ]
    return [cell for cell in cells if rng.random() < 0.7]


def random_edit(rng: Random) -> dict[str, Any]:
    values: dict[str, list[Any]] = {f"wwid/{wwid}": [{}, {"alias": f"l{wwid[-1]}x"}, {"nodes": "n2"}, {"disable": "1"}] for wwid in LUNS}
    values["storage/san"] = [{"type": "multipath"}, {"type": "multipath", "nodes": "n1"}]
    values["ack/maintenance/n2"] = [maintenance_value("", 1, None)]
    key = rng.choice(list(values))
    return {key: rng.choice([None, *values[key]])}


def stop_clocks(monkeypatch: pytest.MonkeyPatch) -> None:
    """Stop the wall clock together with the clocks that it is compared with. Otherwise each `since` would move back in a pause."""
    stopped = SimpleNamespace(time=lambda: 1.8e9, monotonic=lambda: 1000.0)
    monkeypatch.setattr("time.time", stopped.time)
    monkeypatch.setattr("agent.cluster.problems.collector.time", stopped)  # the event loop needs the real monotonic clock
    monkeypatch.setattr("agent.cluster.problems.documents.time", stopped)
    monkeypatch.setattr("agent.cluster.view.clock_steps.boottime_ms", lambda: 1_000_000)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(6))
async def test_the_cached_status_equals_a_freshly_built_one(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch, seed: int) -> None:
    stop_clocks(monkeypatch)
    cluster, rng = memory_cluster("n1", "n2"), Random(seed)
    await report_all_healthy(cluster)
    node, word = cluster["n1"], dict.fromkeys(cluster.nodes, Freshness.FRESH)
    ages: dict[str, float | None] = {}
    monkeypatch.setattr("agent.cluster.view.matrix.rows.VIEW_BATCH_SIZE", 2)
    monkeypatch.setattr("agent.cluster.view.single_flight.BYTES_PER_YIELD", 1000)
    monkeypatch.setattr(ClusterView, "age_seconds", lambda _, name: ages[name])
    monkeypatch.setattr(node.engine, "published_freshness", word.get)
    for _ in range(80):
        ages.update(n1=rng.random(), n2=rng.choice([None, 77.0]))
        if (what := rng.random()) < 0.45:
            await submit_edit(node.runner, random_edit(rng))
        elif what < 0.9:
            node.runner.observe(random_cells(rng, node.view.config.apply_digest))
        else:
            word["n2"] = rng.choice([Freshness.FRESH, Freshness.OFFLINE])
            node.view.on_change(Publish(freshness=frozenset({"n2"})))
        if rng.random() < 0.3:
            continue
        body, rebuilt = await status_body(node.shown()), make_view(node.engine)
        monkeypatch.setattr(rebuilt.matrix, "state_since", node.view.matrix.state_since)  # a new view has not seen when the states began
        expected = msgspec.json.encode(node.status(picture=rebuilt))
        assert expected == body
        keys = node.view.matrix.row_keys()
        assert keys == rebuilt.matrix.row_keys()
        assert node.view.json_cache.encoded_rows(keys) == rebuilt.json_cache.encoded_rows(keys)
        assert node.view.json_cache.brief_rows(keys) == rebuilt.json_cache.brief_rows(keys)


async def test_an_edit_costs_only_the_rows_that_it_touches(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    await submit_edit(node.runner, {f"wwid/{wwid}": {"nodes": "n1"} for wwid in LUNS})
    applied = Cell(MULTIPATH_APPLY, "config", "healthy", (), {"applied": node.view.config.apply_digest})
    node.runner.observe([applied, *(Cell(MULTIPATH_MAP, wwid, "healthy") for wwid in LUNS[1:])])
    await status_body(node.shown())
    await submit_edit(node.runner, {f"wwid/{LUNS[1]}": {"alias": "other"}})
    node.view.matrix._mark_dirty()
    assert {name for _, name in node.view.matrix._dirty} == set(LUNS[:2]), "its own, and the one that is pending instead of missing"


async def test_a_change_while_the_response_is_encoded_is_not_in_it(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("agent.cluster.view.single_flight.BYTES_PER_YIELD", 1)
    node = memory_cluster("n1")["n1"]
    node.runner.observe([Cell(MULTIPATH_MAP, wwid, "healthy") for wwid in LUNS])
    before = msgspec.json.decode(await status_body(node.shown()))["luns"]

    async def join_after_a_change(*parts: Any) -> bytes:
        node.runner.observe([Cell(MULTIPATH_MAP, LUNS[-1], "failed")])
        assert node.status()["counts"]["failed"] == 1
        return await join_json_array(*parts)

    monkeypatch.setattr("agent.reports.status.join_json_array", join_after_a_change)
    assert msgspec.json.decode(await status_body(node.shown()))["luns"] == before


async def test_a_change_after_the_causes_were_built_is_in_all_parts_of_the_response(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    await submit_edit(node.runner, {f"wwid/{LUNS[-1]}": {}})
    node.runner.observe([Cell(MULTIPATH_MAP, wwid, "healthy") for wwid in LUNS])
    asked = asyncio.create_task(status_body(node.shown()))
    await asyncio.sleep(0)
    node.runner.observe([Cell(MULTIPATH_MAP, LUNS[-1], "failed", (ALL_PATHS_FAILED,))])
    status = msgspec.json.decode(await asked)
    assert status["counts"]["failed"] == [lun["state"] for lun in status["luns"]].count("failed") == 1
    assert status["problems"] and status["cluster_state"] == "failed"


@pytest.mark.parametrize("seed", range(8))
async def test_shared_cells_give_the_same_json_and_screens(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch, seed: int) -> None:
    stop_clocks(monkeypatch)
    monkeypatch.setattr(ClusterView, "age_seconds", lambda _, name: float(name[1]))
    node, maps, others = memory_cluster(*NODES)["n1"], RandomMaps(Random(seed)), RandomMaps(Random(seed + 4))
    streams = {name: OwnStream(name, bytes(16), 1, lambda _: b"s", 0) for name in NODES}
    for wall in (1.0, 2.0):
        maps.change(wall)
        others.change(wall)
        for name, stream in streams.items():
            stream.report((others if name == "n4" else maps).cells[name].values(), 0)
    monkeypatch.setattr(node.view, "entries", lambda name: streams[name].stream.entries)
    for method in ("freshness", "published_freshness"):
        monkeypatch.setattr(node.engine, method, lambda name, *_: Freshness.OFFLINE if name == "n3" else Freshness.FRESH)
    monkeypatch.setattr(node.members, "status_of", lambda *_: "online")  # the nodes connect while the status yields
    node.view.on_change(Publish(health=frozenset(NODES)))
    body = await status_body(node.shown())
    assert msgspec.json.decode(body) == msgspec.json.decode(msgspec.json.encode(node.status()))
    whole, grouped = msgspec.json.decode(body), with_cells(msgspec.json.decode(await grouped_status_body(node.shown())))
    assert len(grouped["cells"]) < sum(len(lun["nodes"]) for lun in whole["luns"])
    console = Console()
    for console.verbose in (False, True):
        for selection in (NO_FILTER, StatusFilter(None, "n2"), StatusFilter("degraded", None)):
            assert list(status_screen(console, selection, grouped)) == list(status_screen(console, selection, whole))

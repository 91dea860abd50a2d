"""Real responses match their published schemas, and have no undeclared fields."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl

import pytest

from agent.api.app import OPERATIONS
from agent.api.openapi import response_types, schema_definitions
from agent.base.statedir.bootstrap import init_cluster
from agent.features.incidents.spans import Span
from apply.cells.apply_outcome import ApplyDetail, ReportedError
from apply.cells.audit.facts import facts_cell
from apply.cells.audit.layers import Kind, LayerFacts, LayerGroup, Verdict
from apply.cells.audit.paths import CounterGrowth, PathFacts
from apply.cells.direct_disks import DirectDisk, direct_disk_cells
from apply.cells.guests import Guest, Guests
from apply.cells.multipath_map import UnknownMap, with_uses
from apply.cells.node_facts import NodeFacts, OfflineSession, VisibleLun
from apply.cells.nvme_subsystem import ListedController, ListedNamespace, SubsystemDetail
from apply.cells.storage import ReportedLoginError, SessionsDetail, VolumeGroupDetail
from apply.cells.tasks import TASK_PROGRESS, FoundLun, TaskProgress
from scripts.cluster.nodes import Cluster, running, wait_for
from scripts.cluster.sample import LUN_A, write_luns
from scripts.reference import dump
from store.document import ACCEPTED_PREFIX
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, NODE_FACTS, NVME_SUBSYSTEM, STORAGE, Cell
from store.series import SERIES
from tests.agent.api.generated_client import GeneratedClient, generate
from tests.agent.api.schema_check import SchemaCheck, openapi
from tests.agent.features.incidents.seeding import seed_incident
from tests.support.nodes import LiveNode, make_settings, plant

A, B, C = (f"3624a9370e92ace0b12e941bf000cb4d{n}" for n in range(3))
NQN = "nqn.2014-08.com.example:one"
PORT, LOST_PORT = "0x5001438024200000", "0x5001438024200001"
READS = [operation for operation in OPERATIONS if operation.method == "GET" and response_types(operation)]
QUERIES = {
    "/v1/trials/{edit}": [],  # see tests/agent/features/trials
    "/v1/trials/{edit}/recovery": [],
    "/v1/check": ["luns"],
    "/v1/check/services": ["", "node=n1"],
    "/v1/dump": ["", "sections=all"],
    "/v1/audit": ["", "strict&inventory"],
    "/v1/matrix": ["", "brief", "changed_since=0.0"],
    "/v1/nodes/{name}/maps": ["", "priorities"],
    "/v1/render": ["", "node=n2"],
    "/v1/san/luns": [f"part={PORT}"],
    "/v1/san/ok-to-stop": [f"parts={PORT}", f"parts={PORT}&after={LOST_PORT}"],
    "/v1/search": ["q=vm", "q=104", f"q={PORT}"],
}
NOT_PROVOKED = {
    "AuditFold",  # tests/agent/features/audit/test_folds.py checks it
    "HeldSection",
    "LinkTraffic",
    "PathIo",
    "PathReason",
    "PortGap",  # it needs a host without LUNs, so tests/agent/cluster/diagnosis/test_no_luns.py checks it
    "Proposal",
    "ReasonStep",
    "Rename",
    "RevokedEdit",
    "RowKey",
    "Trial",
    "TrialRecovery",
    "TrialVerdict",
    "TrafficPoint",
    "WebSession",
}
"""The types that only occur in situations which this module does not set up."""


@pytest.fixture
def settings(tmp_path: Any) -> Any:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    return settings


@pytest.fixture
def busy(settings: Any) -> Iterator[Any]:
    """Run a node that has storages, a conflict and an unreachable peer."""
    config = {
        f"wwid/{A}": {"alias": "vm-a"},
        "storage/san": {"type": "multipath"},
        f"{ACCEPTED_PREFIX}0": {"message": "a former weakness", "reason": "intended"},
        "san/confirmed/labels-0": {"message": "the labels are correct", "reason": "checked"},
        "storage/lvm": {"type": "lvm", "base": f"san:{A}", "vgname": "vg"},
        "storage/nas": {"type": "iscsi", "portal": "127.0.0.1", "target": "iqn.2001-05.com.example:a"},
    }
    plant(settings, {"n1": config}, {name: {f"wwid/{B}": {"alias": "vm-a", "comment": name}} for name in ("n1", "n2")})
    with LiveNode(settings) as node:
        yield node


def health(map_cell: Any, task_id: str) -> list[Cell]:
    guests = Guests([Guest("vm", 104, "db")], complete=True)
    maps = [with_uses(map_cell(wwid, "degraded", usable=1, reasons=("path-lost",)), ["pv:vg"], guests) for wwid in (A, B)]
    maps[1].detail["acked"] = {"id": "ab:1", "by": "n1", "person": "ann"}
    namespace = ListedNamespace(1, "eui.01", 2**30, "healthy", {"tcp:a>b": "optimized"})
    subsystem = SubsystemDetail(path_list=[ListedController("tcp:a>b", "active", 1, "live")], namespaces=[namespace])
    details = [
        (
            NODE_FACTS,
            "node",
            "healthy",
            NodeFacts(
                series=SERIES,
                daemon="running",
                visible=[VisibleLun(C, paths=2, retired=True)],
                offline_sessions=[OfflineSession("iqn.a", "10.0.0.1:3260")],
            ),
        ),
        (MULTIPATH_APPLY, "config", "failed", ApplyDetail("failed", errors=[ReportedError("not-installed")])),
        (MULTIPATH_MAP, "360001", "unknown", UnknownMap(last={"state": "healthy", "reasons": []})),
        (NVME_SUBSYSTEM, NQN, "healthy", subsystem),
        (STORAGE, "lvm", "healthy", VolumeGroupDetail(type="lvm", vg="vg", size_bytes=2**30, on=[A])),
        (STORAGE, "nas", "healthy", SessionsDetail(type="iscsi", errors=[ReportedLoginError()])),
        (TASK_PROGRESS, task_id, "done", TaskProgress(found=[FoundLun(C, 2)])),
    ]
    others = [Cell(kind, name, state, (), detail.to_plain(), {}, 1.0) for kind, name, state, detail in details]
    others.append(facts_cell(PathFacts.SUBJECT, PathFacts(growing=[CounterGrowth("crc", "eth1", False)])))
    mount = LayerGroup(Kind.MOUNT, ["/srv/data"], luns=[A])
    others.append(facts_cell(LayerFacts.SUBJECT, LayerFacts([mount], [Verdict(evidence="a script mounts it", cure="Check the script")])))
    return [*maps, *others, *direct_disk_cells([DirectDisk(C, "sdz", paths=2, confirmed=True, guests=guests)], 1.0)]


def walk_routes(busy: Any, map_cell: Any, ask: Callable[..., Any]) -> None:
    """Give the node something to report in every response, and request each read with `ask`."""
    task_id = ask("POST", "/v1/tasks/rescan", {})["task"]["id"]
    busy.observe(*health(map_cell, task_id))
    edit = ask("PATCH", "/v1/config/wwids/{wwid}", {"set": {"comment": "x"}}, wwid=A)["edit"]
    ask("PATCH", "/v1/config/defaults", {"set": {"no-such-option": "1"}}, status=422)
    ask("POST", "/v1/config/edits", {"changes": [{"key": f"wwid/{C}"}]}, "dry_run&preview")
    ask("POST", "/v1/members/tokens", {})
    ask("PUT", "/v1/members/{name}/maintenance", {"on": True}, name="n2")
    ask("DELETE", "/v1/members/{name}", query="evict&dry_run", name="n2")
    ask("POST", "/v1/luns/{wwid}/accept", {}, "dry_run", wwid=A)
    ask("POST", "/v1/tasks/{id}/cancel", {}, "dry_run", id=task_id)
    ask("POST", "/v1/san/labels", {"ports": [PORT], "controller": "A"})
    ask("PUT", "/v1/san/maintenance", {"part": LOST_PORT, "on": True, "even_if_unsafe": True})
    ask("POST", "/v1/san/audit/accept", {"ids": [ask("GET", "/v1/san/audit")["findings"][0]["id"]], "reason": "intended"})
    spans = [Span(0, 10, "n2", "1"), Span(170, 180, "n2", "1")]
    incident_id = seed_incident(busy.settings.node.state_dir, queued_seconds=5, failures=2, spans=spans, mounts=[("n2", "/srv")])
    problem_ids = [problem["id"] for problem in ask("GET", "/v1/status")["problems"]]
    for problem_id in (*problem_ids, ask("GET", "/v1/san/audit")["findings"][0]["id"]):
        ask("GET", "/v1/problems/{id}", id=problem_id)
    for route in (operation.path for operation in READS):
        other_id = incident_id if "incidents" in route else problem_ids[0] if "problems" in route else "san"
        for query in QUERIES.get(route, [""]):
            ask("GET", route, query=query, name="n1", wwid=A, edit=edit, id=task_id if "tasks" in route else other_id)
    ask("GET", "/v1/luns/{wwid}", wwid=NQN)
    ask("GET", "/v1/luns/{wwid}/paths", wwid=NQN)


def test_all_json_routes_have_a_schema() -> None:
    without = {operation.path for operation in OPERATIONS if not response_types(operation)}
    assert without == {"/metrics", "/v1/recording", "/v1/openapi.json"}


def test_responses_match_their_schemas(busy: Any, map_cell: Any) -> None:
    check, errors = SchemaCheck(), set()

    def ask(method: str, route: str, body: Any = None, query: str = "", status: int = 200, **names: str) -> Any:
        answer = busy.write(method, f"{route.format(guest=104, **names)}?{query}", body)
        assert answer.status == status, (route, answer.body)
        errors.update(check.response(method, route, answer.json, status))
        return answer.json

    walk_routes(busy, map_cell, ask)
    assert sorted(errors) == []
    declared = schema_definitions([kind for operation in READS for kind in response_types(operation)], "")
    unseen = sorted(declared.keys() - check.seen - NOT_PROVOKED)
    assert not unseen, f"no response contains a value of these types: {unseen}"


@pytest.mark.nightly
def test_a_generated_client_calls_every_read_and_makes_a_guarded_write(busy: Any, map_cell: Any, tmp_path: Path, monkeypatch: Any) -> None:
    generate(busy.get("/v1/openapi.json"), tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    client = GeneratedClient(busy.settings.api.socket)

    def ask(method: str, route: str, body: Any = None, query: str = "", status: int = 200, **names: str) -> Any:
        if method != "GET":
            answer = busy.write(method, f"{route.format(**names)}?{query}", body)
            assert answer.status == status, (route, answer.body)
            return answer.json
        in_path = {name: value for name, value in {"guest": "104", **names}.items() if f"{{{name}}}" in route}
        in_query = {name: value or True for name, value in parse_qsl(query, keep_blank_values=True)}
        return client.call(method, route, **in_path, **in_query).to_dict()

    walk_routes(busy, map_cell, ask)

    cluster = Cluster(tmp_path / "trial", 2)  # a trial needs a reachable peer
    for node in cluster.nodes:
        write_luns(node)
    with running(cluster):
        first = cluster.nodes[0]
        first.run("lun", "add", LUN_A)
        wait_for("the map", lambda: first.get("/v1/rollout")["done"] and first.get("/v1/status")["verdict"] == "OK")
        writer = GeneratedClient(first.socket)
        body = writer.models.PatchBody.from_dict({"set": {"no-path-retry": 30}})
        change = {"wwid": LUN_A, "body": body, "if_match": writer.call("GET", "/v1/config").digest}
        edit = writer.call("PATCH", "/v1/config/wwids/{wwid}", canary="n1", **change).edit
        assert writer.call("PATCH", "/v1/config/wwids/{wwid}", **change).code == "stale-digest"
        assert writer.call("GET", "/v1/config/wwids/{wwid}", wwid=LUN_A).options["no-path-retry"] == "30"
        assert writer.call("GET", "/v1/dump", sections="all").status.trials[0].id == edit
        writer.call("GET", "/v1/trials/{edit}", edit=edit)
        writer.call("POST", "/v1/trials/{edit}/abort", edit=edit, body=writer.models.EndTrialBody())
        writer.call("GET", "/v1/trials/{edit}/recovery", edit=edit)
    assert client.called | writer.called == {operation.path for operation in READS}


def test_the_reports_of_a_polled_host_match_their_schemas(settings: Any) -> None:
    check = SchemaCheck()
    with LiveNode(settings, luns=(A,)) as node:
        assert node.write("POST", "/v1/config/wwids", {"wwid": A}).status == 200
        assert check.response("POST", "/v1/apply", node.ask("POST", "/v1/apply").json) == []
        wait_for("the map", lambda: any(entry["path_groups"] for entry in node.get("/v1/nodes/n1/maps")["maps"]))
        assert check.response("GET", "/v1/dump", node.get("/v1/dump?sections=all")) == []
        assert check.response("GET", "/v1/matrix", node.get("/v1/matrix")) == []


@pytest.mark.parametrize(
    ("member", "error"),
    [
        ({"name": "n1", "level": None, "new": 1}, "MemberLevel.new: not declared in agent/responses"),
        ({"name": "n1"}, "MemberLevel.level: missing"),
        ({"name": "n1", "level": True}, "MemberLevel.level: expected integer, found bool"),
    ],
)
def test_a_mismatch_is_detected(member: Any, error: str) -> None:
    assert SchemaCheck().response("GET", "/v1/cluster/level", {"level": 1, "highest": 1, "members": [member]}) == [error]


def test_the_schema_of_the_dump_keeps_its_published_names() -> None:
    schema = json.loads(dump.reference())
    assert schema["$ref"] == "#/$defs/Dump" and "status" in schema["$defs"]["Dump"]["required"]
    assert schema["$defs"].keys() >= {"Status", "Lun", "Cell", "Node", "Map", "NodeMaps", "Finding", "Fault", "Edit", "Task"}


def test_every_response_with_a_hint_has_its_steps() -> None:
    fields = {name: schema.get("properties", {}) for name, schema in openapi()["components"]["schemas"].items()}
    with_hint = {name: own.get("steps", {}).get("items") for name, own in fields.items() if "hint" in own}
    assert len(with_hint) > 15
    assert [name for name, steps in with_hint.items() if steps != {"$ref": "#/components/schemas/Step"}] == []

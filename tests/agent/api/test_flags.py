"""Boolean query flags of every operation: flags without a value, invalid values, and protection against accidental writes."""

import json
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from agent.api.app import OPERATIONS
from agent.api.routes import Access, Operation, ParameterKind, QueryParam
from agent.base.statedir.bootstrap import init_cluster
from tests.support.nodes import LiveNode, make_settings, plant

WWID = "3624a9370e92ace0b12e941bf000cb4d5"
BODIES: dict[str, Any] = {
    "AllowBody": {"portals": ["127.0.0.1"]},
    "AcceptBody": {},
    "AcceptProblemsBody": {"ids": ["0123abcd"], "reason": "by design"},
    "AcceptSizeBody": {},
    "ActivateBody": {},
    "AdapterBody": {},
    "AuditAcceptBody": {"ids": ["0123abcd"], "reason": "by design"},
    "CancelTaskBody": {},
    "CarriedBody": {"text": ""},
    "ConfirmBody": {"digest": ""},
    "ConfirmDiskBody": {},
    "ConfirmationBody": {"action": "independent", "names": ["C0", "C1"], "reason": "checked"},
    "RotateBody": {},
    "CreateGroupBody": {},
    "DocumentBody": {"sections": []},
    "EditBody": {"changes": [{"key": "defaults", "set": {"comment": "x"}}]},
    "EndTrialBody": {},
    "ForgetBody": {"ports": ["50014380242b0101"]},
    "LabelBody": {"ports": ["50014380242b0101"], "name": "first"},
    "LeaveBody": {},
    "LevelBody": {"level": 1},
    "LunBody": {"wwid": WWID[:-1] + "6"},
    "MaintenanceBody": {"on": True},
    "PartMaintenanceBody": {"part": "50014380242b0101", "on": True},
    "PatchBody": {"set": {"comment": "x"}},
    "RescanBody": {},
    "ResizeBody": {"lun": WWID},
    "ResolveBody": {"dots": [], "take": 1},
    "RetireLunBody": {"lun": "no-such-lun"},
    "RevertBody": {},
    "RevokeAcceptancesBody": {"ids": ["0123abcd"]},
    "StorageBody": {"id": "new", "type": "multipath"},
}
"""For each operation with flags that takes a JSON body, a body that would change something."""
TEXT = "overrides {\n\tno_path_retry 5\n}\n"
"""The equivalent body for operations that take text."""
FLAGGED = [
    pytest.param(o, name, id=f"{o.method} {o.path} {name}") for o in OPERATIONS for name, kind, _ in o.query if kind is ParameterKind.FLAG
]
DRY_RUN = QueryParam("dry_run", ParameterKind.FLAG)
VOLATILE = ("version", "reporters", "events", "next", "newest", "gap", "time", "refresh", "problems")


@pytest.fixture(scope="module")
def filled(tmp_path_factory: pytest.TempPathFactory, map_cell: Callable[..., Any]) -> Iterator[Any]:
    """Run a node with state to lose: another member, a LUN with a lost path, a storage and overrides."""
    settings = make_settings(tmp_path_factory.mktemp("filled"))
    init_cluster(settings, "n1", "san")
    plant(settings, {"n2": {f"wwid/{WWID}": {"comment": "mine"}}})
    with LiveNode(settings) as node:
        assert node.write("POST", "/v1/config/storages", {"id": "san", "type": "multipath"}).status == 200
        assert node.write("PUT", "/v1/overrides", "overrides {\n\tno_path_retry 9\n}\n", of="/v1/overrides").status == 200
        node.observe(map_cell(WWID, "degraded", usable=1))
        yield node


def ask(node: Any, operation: Operation, query: str) -> Any:
    """Send a request with this query, assert that nothing has changed, and return the response."""
    before = stored(node)
    edit = before["edits"][0]["edit"]
    path = operation.path
    for part, value in (("{wwid}", WWID), ("{id}", "san"), ("{name}", "n2"), ("{key:path}", "defaults"), ("{edit}", edit)):
        path = path.replace(part, value)
    read = path.removesuffix("/revert") if "/history/" in path else "/v1/overrides" if "overrides" in path else "/v1/config"
    body = BODIES[operation.body.__name__] if operation.body is not None else TEXT if operation.text else None
    answer = node.ask(operation.method, f"{path}?{query}", body, {"if-match": node.digest(read)})
    assert stored(node) == before, answer
    return answer


def stored(node: Any) -> dict[str, Any]:
    """Return the history, digests and clock. Every write is an edit, so any write changes them."""
    found: dict[str, Any] = node.get("/v1/history")
    return found | {"digests": (node.digest(), node.digest("/v1/overrides")), "clock": node.get("/v1/dump")["clock"]}


@pytest.mark.slow
@pytest.mark.parametrize(("operation", "name"), FLAGGED)
def test_a_flag_without_a_value_is_true(filled: Any, operation: Operation, name: str) -> None:
    dry = "dry_run=true&" if DRY_RUN in operation.query and name != "dry_run" else ""
    true, bare, empty = (ask(filled, operation, dry + query) for query in (f"{name}=true", name, f"{name}="))
    for answer in (bare, empty):
        assert answer.status == true.status, answer
        assert {k: v for k, v in answer.json.items() if k not in VOLATILE} == {k: v for k, v in true.json.items() if k not in VOLATILE}


@pytest.mark.slow
@pytest.mark.parametrize(("operation", "name"), FLAGGED)
def test_a_flag_must_be_true_or_false_and_given_once(filled: Any, operation: Operation, name: str) -> None:
    for query in (f"{name}=maybe", f"{name}=%20", f"{name}=true&{name}=false", f"{name}=false&{name}"):
        answer = ask(filled, operation, query)
        assert answer.status == 400 and answer.json["code"] == "malformed", answer
        assert answer.json["detail"].startswith(f"{name}: "), answer


@pytest.mark.slow
@pytest.mark.parametrize("operation", [o for o in OPERATIONS if DRY_RUN in o.query], ids=lambda o: f"{o.method} {o.path}")
def test_a_misspelt_dry_run_writes_nothing(filled: Any, operation: Operation) -> None:
    for query in ("dry-run", "dryrun=true", "DRY_RUN=true", "dry_run;reason=x", "dry_run%20=true"):
        answer = ask(filled, operation, query)
        assert answer.status == 400 and answer.json["code"] == "malformed" and "dry_run" in answer.json["detail"], answer


@pytest.mark.parametrize(
    "operation",
    [o for o in OPERATIONS if o.access is Access.WRITE and o.method != "GET" and not o.body and not o.text],
    ids=lambda o: f"{o.method} {o.path}",
)
@pytest.mark.parametrize(
    ("kind", "body"),
    [("application/x-www-form-urlencoded", b"dry_run=true"), ("application/json", b'{"dry_run": true}')],
    ids=["form", "json"],
)
def test_a_flag_in_an_unread_body_writes_nothing(filled: Any, operation: Operation, kind: str, body: bytes) -> None:
    before = stored(filled)
    path = operation.path.replace("{wwid}", WWID).replace("{name}", "n2").replace("{id}", "san")
    of = "/v1/overrides" if "overrides" in path else "/v1/config"
    filled.client.request(operation.method, path, body, {"content-type": kind, "if-match": filled.digest(of)})
    response = filled.client.getresponse()
    found = json.loads(response.read())
    assert response.status == 400 and found["code"] == "malformed" and "body" in found["detail"], found
    assert stored(filled) == before


def test_a_reason_in_the_body_is_used_where_the_query_accepts_one(filled: Any) -> None:
    for name, body, query in (("one", {"reason": "sold"}, ""), ("two", {"reason": "bought"}, "?reason=sold")):
        assert filled.write("POST", "/v1/config/storages", {"id": name, "type": "multipath"}).status == 200
        answer = filled.write("DELETE", f"/v1/config/storages/{name}{query}", body)
        assert answer.status == 200, answer
        assert filled.get("/v1/history")["edits"][0]["reason"] == "sold"
    for method, path in (("POST", "/v1/apply"), ("DELETE", "/v1/members/tokens/x")):
        assert filled.write(method, path, {"reason": "sold"}).status == 400

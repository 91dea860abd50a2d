"""Agreement between a dry run and the real write, for every operation with a dry run and every reason to refuse an edit."""

from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from agent.api.app import OPERATIONS
from agent.api.routes import ParameterKind, QueryParam
from agent.base.statedir.bootstrap import init_cluster
from gossip.sync import actor_choice
from store.limits import LIMITS, Limit
from store.replica import feature_level
from store.replica.edits import EditError
from tests.support.nodes import LiveNode, make_settings, plant

WWID = "3624a9370e92ace0b12e941bf000cb4d5"
NEW = WWID[:-1] + "6"
CONF = f"multipaths {{\n\tmultipath {{\n\t\twwid {WWID}\n\t\talias other\n\t}}\n}}\n"
ON_THE_HOST = {"POST /v1/storages/{id}/activate", "POST /v1/storages/{id}/create-vg"}
"""Operations that create no edit. The tests of `agent.host.storage.actions` cover them."""
WITH_PEERS = {"POST /v1/keys/rotate", "POST /v1/keys/accept", "POST /v1/cluster/admin", "POST /v1/cluster/fallen"}
"""Operations that need other nodes. They are covered in tests/cluster."""
WITH_PATHS = {
    "POST /v1/acceptances",  # see tests/agent/features/accept
    "POST /v1/acceptances/revoke",
    "POST /v1/adapters/accept",
    "POST /v1/san/forget",
    "PUT /v1/san/maintenance",
    "POST /v1/audit/accept",  # see tests/agent/features/audit/test_command.py
    "POST /v1/san/audit/accept",
    "POST /v1/san/confirmations",
}
"""Operations that need a host with paths. See tests/agent/cli/test_replaced_adapter.py, tests/agent/cli/commands/test_san_ports.py and
tests/cluster/test_ok_to_stop.py."""
TASKS = {"POST /v1/tasks/resize", "POST /v1/tasks/retire", "POST /v1/tasks/{id}/cancel"}
"""Operations that depend on the nodes' progress and inspections. See tests/agent/cli/commands/test_tasks.py."""
TRIALS = {"POST /v1/trials/{edit}/continue", "POST /v1/trials/{edit}/abort"}
"""Operations that need an open trial. See tests/agent/features/trials."""
ALLOWED_WITH_FULL_LOG = {"DELETE /v1/members/{name}", "POST /v1/leave", "PUT /v1/cluster/level", "POST /v1/portals/allow"}
"""Operations that are allowed even when the log is full."""


def too_large(*_: Any) -> Any:
    raise EditError("the edit has 2 bytes; at most 1 are taken")


REFUSALS: dict[str, Callable[[pytest.MonkeyPatch], None]] = {
    "busy": lambda patch: patch.setitem(LIMITS, "pending_local_edits", Limit(0, "", "", "")),
    "edit-too-large": lambda patch: patch.setattr(actor_choice, "seal", too_large),
    "log-full": lambda patch: patch.setitem(LIMITS, "unstable_edits", Limit(1, "", "", "")),
}


class Case(NamedTuple):
    """A write that changes something. The cases are ordered so that each one still has an effect."""

    operation: str
    address: str
    body: Any = None
    of: str | None = "/v1/config"


CASES = [
    Case("POST /v1/luns/{wwid}/accept", f"/v1/luns/{WWID}/accept", {}, None),
    Case("POST /v1/luns/{wwid}/confirm-disk", f"/v1/luns/{WWID}/confirm-disk", {}, None),
    Case("POST /v1/luns/{wwid}/accept-size", f"/v1/luns/{WWID}/accept-size", {}, None),
    Case("PUT /v1/members/{name}/maintenance", "/v1/members/n2/maintenance", {"on": True}, None),
    Case("POST /v1/san/labels", "/v1/san/labels", {"ports": ["5001438024200000"], "name": "first"}, None),
    Case("POST /v1/tasks/rescan", "/v1/tasks/rescan", {}, None),
    Case("PATCH /v1/config/defaults", "/v1/config/defaults", {"set": {"comment": "x"}}),
    Case("POST /v1/config/wwids", "/v1/config/wwids", {"wwid": NEW}),
    Case("PATCH /v1/config/wwids/{wwid}", f"/v1/config/wwids/{NEW}", {"set": {"comment": "x"}}),
    Case("POST /v1/config/edits", "/v1/config/edits", {"changes": [{"key": "defaults", "set": {"comment": "y"}}]}),
    Case("DELETE /v1/config/wwids/{wwid}", f"/v1/config/wwids/{NEW}"),
    Case("POST /v1/config/storages", "/v1/config/storages", {"id": "san", "type": "multipath"}),
    Case("PATCH /v1/config/storages/{id}", "/v1/config/storages/san", {"set": {"comment": "x"}}),
    Case("DELETE /v1/config/storages/{id}", "/v1/config/storages/san"),
    Case("POST /v1/portals/allow", "/v1/portals/allow", {"portals": ["127.0.0.1"]}, None),
    Case("POST /v1/config/import", "/v1/config/import", CONF),
    Case("PUT /v1/overrides", "/v1/overrides", "overrides {\n\tno_path_retry 5\n}\n", "/v1/overrides"),
    Case("DELETE /v1/overrides", "/v1/overrides", None, "/v1/overrides"),
    Case("POST /v1/history/{edit}/revert", "/v1/history/{edit}/revert", {}, "/v1/overrides"),
    Case("PUT /v1/config", "/v1/config", {"sections": [{"type": "wwid", "id": WWID, "options": {}}]}),
    Case("DELETE /v1/members/{name}", "/v1/members/n2", None, None),
    Case("PUT /v1/cluster/level", "/v1/cluster/level", {"level": feature_level.MAX_LEVEL + 1}, None),
    Case("POST /v1/leave", "/v1/leave", {"wait_seconds": 1}, None),
]


def ask(node: Any, case: Case, *, dry_run: bool) -> Any:
    method = case.operation.partition(" ")[0]
    address = case.address.replace("{edit}", node.get("/v1/history")["edits"][0]["edit"])
    headers = {"if-match": node.digest(case.of)} if case.of is not None else {}
    return node.ask(method, f"{address}?dry_run=true" if dry_run else address, case.body, headers)


def check(node: Any, case: Case, monkeypatch: pytest.MonkeyPatch) -> None:
    """Assert that the dry run and the write agree under every refusal, and that otherwise only the write creates an edit."""
    clock = node.get("/v1/dump")["clock"]
    for code, refuse in REFUSALS.items():
        if code == "log-full" and case.operation in ALLOWED_WITH_FULL_LOG:
            continue
        with monkeypatch.context() as patch:
            refuse(patch)
            dry, write = (ask(node, case, dry_run=dry_run) for dry_run in (True, False))
        assert dry.json.get("code") == code, (case, dry)
        assert (dry.status, dry.json["code"], dry.json["detail"]) == (write.status, write.json["code"], write.json["detail"]), case
    assert ask(node, case, dry_run=True).status == 200, (case, ask(node, case, dry_run=True))
    assert node.get("/v1/dump")["clock"] == clock, f"{case}: something was written"
    assert ask(node, case, dry_run=False).status == 200, case
    assert node.get("/v1/dump")["clock"] != clock, f"{case}: nothing was written"


def test_every_operation_with_a_dry_run_is_covered() -> None:
    flagged = {f"{o.method} {o.path}" for o in OPERATIONS if QueryParam("dry_run", ParameterKind.FLAG) in o.query}
    assert flagged == {case.operation for case in CASES} | ON_THE_HOST | WITH_PEERS | WITH_PATHS | TASKS | TRIALS | {
        "POST /v1/conflicts/{key:path}/resolve"
    }


@pytest.mark.slow
def test_a_dry_run_predicts_the_result_of_the_write(tmp_path: Path, map_cell: Callable[..., Any], monkeypatch: pytest.MonkeyPatch) -> None:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    plant(
        settings,
        {"n1": {f"wwid/{WWID}": {"alias": "start"}}},
        {"n1": {f"wwid/{WWID}": {"alias": "one"}}, "n2": {f"wwid/{WWID}": {"alias": "two"}}},
    )
    monkeypatch.setattr(feature_level, "MAX_LEVEL", feature_level.MAX_LEVEL + 1)  # a new cluster is at the highest
    with LiveNode(settings) as node:
        at_risk = map_cell(WWID, "failed", usable=1, reasons=("merged-luns", "lun-shrunk"))
        at_risk.detail.update(serials=["A", "B"], path_sizes=[2**29])
        node.observe(at_risk)
        [conflict] = node.get("/v1/conflicts")["conflicts"]
        body = {"dots": [sibling["dot"] for sibling in conflict["siblings"]], "take": 1}
        resolve = "POST /v1/conflicts/{key:path}/resolve"
        for case in (Case(resolve, f"/v1/conflicts/wwid%2F{WWID}/resolve", body, None), *CASES):
            check(node, case, monkeypatch)

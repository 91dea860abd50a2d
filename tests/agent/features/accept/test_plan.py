"""The guards and the write of an acceptance, for reports that the simulated SAN cannot produce."""

from typing import Any

import pytest

from agent.edits.writer import ExpectedDigests
from agent.features.accept.plan import accept
from apply.cells.multipath_map import no_paths
from apply.host.identity.path_identity import UNKNOWN_ENDPOINT
from store.codes.maps import FEWER_THAN_PEERS, NO_OPTIMIZED, PATH_LOST, PATH_REASSIGNED
from store.codes.storages import SESSION_MISSING
from store.errors import UsageError
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, STORAGE, Cell
from store.replica.feature_level import LEVEL_KEY, MAX_LEVEL, level_value

pytestmark = pytest.mark.anyio

P11, P12, P21, P22 = (f"iscsi:10.0.0.{host}>10.0.0.10{portal}:3260,1,iqn.2001-05.com.example:a" for host in (1, 2) for portal in (1, 2))
UNKNOWN_HOST_PORT = P21.replace("10.0.0.2>", f"{UNKNOWN_ENDPOINT}>")
PORTAL = "iscsi:*>10.0.0.103:3260,*,iqn.2001-05.com.example:a"


def lun(paths, lost=(), reasons=(), wwid="3600a01", **more) -> Cell:
    detail = {
        "paths": {**no_paths(), "usable": len(paths), "visible": len(paths)},
        "path_list": [{"id": path, "class": "active"} for path in paths],
        "missing_paths": list(lost),
        "baseline": [path for path in (*paths, *lost) if path != PORTAL],
        "used_by": ["vm"],
    }
    return Cell(MULTIPATH_MAP, wwid, "degraded", (*reasons, *[PATH_LOST] * bool(lost)), detail | more)


@pytest.fixture
async def node(memory_cluster: Any) -> Any:
    node = memory_cluster("n1")["n1"]
    await node.writer.record({LEVEL_KEY: level_value(MAX_LEVEL)})
    return node


async def accept_problem(node, code, *cells, **options):
    node.runner.observe([*cells, Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "running"})])
    name = next(item["id"] for item in node.status()["problems"] if item["code"] in code.split())
    options = {"reason": "x", "expires_seconds": None, "shown": None, "dry_run": False} | options
    return await accept(node.shown().problems, node.writer, [name], **options)


async def test_another_warning_gives_up_no_lost_path_and_does_not_accept_non_optimized_paths(node):
    await accept_problem(node, FEWER_THAN_PEERS, lun([P11, P12], [P21], [FEWER_THAN_PEERS, NO_OPTIMIZED]))
    [(_, stored)] = node.view.config.acks.values()
    assert set(stored["paths"].split()) == {P11, P12, P21} and stored.keys() == {"paths", "reason", "by", "expires"}


async def test_non_optimized_paths_are_accepted_with_the_loss_that_explains_them(node):
    await accept_problem(node, "path-lost common-cause", lun([P11, P12], [P21], [NO_OPTIMIZED]))
    [(_, stored)] = node.view.config.acks.values()
    assert set(stored["paths"].split()) == {P11, P12} and "yes" in stored.values()


@pytest.mark.parametrize(
    ("code", "cell", "message"),
    [
        (FEWER_THAN_PEERS, lun([P11, P12], [PORTAL], [FEWER_THAN_PEERS]), "configured portal"),
        (PATH_REASSIGNED, lun([P11, P12], [P21], [PATH_REASSIGNED]), "needs a repair"),
        ("path-lost common-cause", lun([UNKNOWN_HOST_PORT, P12], [P21]), "is unknown"),
        (FEWER_THAN_PEERS, lun([P11, P12], [], [FEWER_THAN_PEERS, "recovering"]), "have just changed"),
        ("path-slow", lun([P11], [], ["path-slow", "single-path"]), "needs a repair"),
    ],
)
async def test_an_acceptance_that_would_hide_something_else_is_refused(node, code, cell, message):
    with pytest.raises(UsageError, match=message):
        await accept_problem(node, code, cell)
    assert not node.view.config.acks


async def test_a_flapping_port_is_not_accepted_while_it_is_down(node):
    cells = (lun([P11, P12], [P21, P22], ["flapping"], f"3600a0{n}", flapping_paths=[P21, P22]) for n in (1, 2))
    with pytest.raises(UsageError, match="needs a repair"):
        await accept_problem(node, "common-cause", *cells)


async def test_a_missing_session_is_named_as_remaining(node):
    storage = {"type": "iscsi", "target": "iqn.2001-05.com.example:a", "portals": "10.0.0.101,10.0.0.102"}
    await node.writer.change({"storage/san": storage}, ExpectedDigests())
    session = Cell(STORAGE, "san", "degraded", (SESSION_MISSING,), {"missing": ["10.0.0.101:3260"], "luns": ["3600a01"]})
    plan = await accept_problem(
        node, "common-cause", *(lun([P11, P12], [P21, P22], wwid=f"3600a0{n}") for n in (1, 2)), session, dry_run=True
    )
    assert any("no iSCSI session" in item["message"] and item["id"] is None for item in plan["remaining"])


async def test_many_luns_are_accepted_in_one_transaction(node, monkeypatch):
    monkeypatch.setattr("agent.edits.accept.adapter.limit", lambda _: 2000)
    monkeypatch.setattr("agent.features.accept.plan._APPLY_SECONDS", 0)
    submitted, submit = [], node.runner.submit_parts
    monkeypatch.setattr(node.runner, "submit_parts", lambda edits, **options: submitted.append(len(edits)) or submit(edits, **options))
    await accept_problem(node, "common-cause", *(lun([P11, P12], [P21, P22], wwid=f"3600a{n:02}") for n in range(60)))
    assert len(node.view.config.acks) == 60 and len(submitted) == 1 and submitted[0] > 1

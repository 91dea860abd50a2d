"""Cluster operations of the API: status, nodes, storages, apply and traces."""

import re
import time
from typing import Any

import pytest

from scripts.cluster.nodes import wait_for
from store.codes.finding import Finding
from store.errors import UnavailableError
from store.health.cells import MULTIPATH_APPLY, NODE_FACTS, Cell
from store.health.matrix import CellState, Freshness, RollUp

A = "3624a9370e92ace0b12e941bf000cb4d5"
B = "360014050000000100004000800000000"
TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ")
DIGEST = re.compile(r"[0-9a-f]{64}")


def assert_matches(value: Any, form: Any, place: str = "$") -> None:
    """Assert that a JSON value matches a schema.

    A schema is a type, a tuple of alternatives, a pattern, a set of values, `[schema]`, or a dict with exactly the expected keys.
    """
    if isinstance(form, tuple):
        errors = []
        for each in form:
            try:
                return assert_matches(value, each, place)
            except AssertionError as error:
                errors.append(str(error))
        raise AssertionError("; ".join(errors))
    if form is None or (isinstance(form, str | int) and not isinstance(form, bool)):
        assert value == form and type(value) is type(form), f"{place}: {value!r} is not {form!r}"
    elif isinstance(form, type):
        assert type(value) is form, f"{place}: {value!r} is no {form.__name__}"
    elif isinstance(form, re.Pattern):
        assert isinstance(value, str) and form.fullmatch(value), f"{place}: {value!r} is not {form.pattern}"
    elif isinstance(form, set):
        assert value in form, f"{place}: {value!r} is none of {form}"
    elif isinstance(form, list):
        assert isinstance(value, list), f"{place}: {value!r} is no list"
        for number, item in enumerate(value):
            assert_matches(item, form[0], f"{place}[{number}]")
    elif isinstance(form, DictOf):
        assert isinstance(value, dict), f"{place}: {value!r} is no object"
        for name, item in value.items():
            assert_matches(item, form.form, f"{place}.{name}")
    else:
        assert isinstance(value, dict) and value.keys() == form.keys(), f"{place}: keys {sorted(value)}, not {sorted(form)}"
        for name, each in form.items():
            assert_matches(value[name], each, f"{place}.{name}")
    return None


class DictOf:
    """A schema for an object with arbitrary keys whose values all match one schema."""

    def __init__(self, form: Any) -> None:
        self.form = form


NUMBER = (int, float)
PROBLEM = {"code": str, "key": str, "option": str, "message": str, "hint": str, "steps": [dict], "severity": {"error", "warning", "info"}}
PATHS = {
    "usable": int,
    "active": int,
    "standby": int,
    "marginal": int,
    "failed": int,
    "visible": int,
    "expected": (int, None),
    "expected_source": {"configured", "defaults", "learned", "accepted", "portals", "none"},
}
CELL = {
    "state": {s.value for s in CellState},
    "redundancy": {"full", "reduced", "single", "none"},
    "reasons": [str],
    "paths": PATHS,
    "missing_paths": [str],
    "failed_paths": [str],
    "flags": [str],
    "queueing": {"off", "on", "retry", "none"},
    "age_seconds": (*NUMBER, None),
    "observed_at": (TIME, None),
    "seq": int,
    "acked": (None, {"id": str, "by": str, "reason": str, "expires": (TIME, None)}),
}
ERROR = {"code": str, "message": str, "hint": str, "steps": [dict], "since": TIME, "count": int, "severity": {"error", "info"}}
FINDING = {
    "code": str,
    "severity": {"error", "warning", "info"},
    "message": str,
    "hint": str,
    "steps": [dict],
    "about": {"cluster", "node", "lun", "storage", "subsystem"},
    "ids": [str],
    "nodes": [str],
}
STATUS = {
    "schema": 1,
    "generated": TIME,
    "node": str,
    "cluster": str,
    "verdict": {"OK", "WARNING", "CRITICAL", "UNKNOWN"},
    "cluster_state": {s.value for s in RollUp},
    "config": {"digest": DIGEST, "overrides_digest": DIGEST, "edits": int, "conflicts": int, "problems": [PROBLEM]},
    "problems": [dict],
    "findings": [FINDING],
    "drift": [FINDING],
    "path_labels": dict,
    "affects": [dict],
    "causes": [dict],
    "counts": {s.value: int for s in RollUp},
    "subsystems": [dict],
    "luns": [
        {
            "wwid": str,
            "alias": (str, None),
            "configured": bool,
            "vendor": (str, None),
            "product": (str, None),
            "size_bytes": (int, None),
            "device": re.compile(r"/dev/disk/by-id/dm-uuid-mpath-.+"),
            "state": {s.value for s in RollUp},
            "since": TIME,
            "since_before": bool,
            "expected_nodes": [str],
            "expected_source": {"explicit", "storage-chain", "fallback", "inferred", "none"},
            "consumers": [{"storage": str, "type": str, "via": str}],
            "nodes": DictOf((CELL, CELL | {"last": {"state": str, "reasons": [str]}})),
        }
    ],
    "nodes": [
        {
            "node": str,
            "state": {"online", "suspect", "offline", "left", "retired"},
            "role": {"observer", "editor", "admin"},
            "maintenance": bool,
            "age_seconds": (*NUMBER, None),
            "observed_at": (TIME, None),
            "tools_version": (str, None),
            "mode": {"manage", "monitor", None},
            "daemon": {"running", "down", "not-installed", "timeout", "garbage", "unknown"},
            "apply": {
                "state": {"in-sync", "pending", "failed", "teardown", "not-applicable"},
                "desired": (DIGEST, None),
                "applied": (DIGEST, None),
                "at": (TIME, None),
                "errors": [ERROR],
                "notes": [ERROR],
            },
            "cells": DictOf(int),
            "notes": [str],
            "note_codes": [str],
            "direct_disks": {
                "complete": bool,
                "disks": [{"wwid": str, "dev": str, "path": str, "paths": int, "used_by": [str], "confirmed": bool}],
            },
        }
    ],
}


# -- status -----------------------------------------------------------------------------------------------------------


def test_the_status_document_has_its_schema(hosted: Any) -> None:
    document = hosted.get("/v1/status")
    assert_matches(document, STATUS)
    assert (document["node"], document["cluster"], document["cluster_state"]) == ("n1", "san", "healthy")
    [lun] = document["luns"]
    assert (lun["wwid"], lun["alias"], lun["vendor"], lun["product"], lun["size_bytes"]) == (A, "vmpool-a", "PURE", "FlashArray", 2**30)
    assert lun["expected_nodes"] == ["n1"] and lun["expected_source"] == "storage-chain"
    assert lun["consumers"] == [{"storage": "san-lvm", "type": "lvm", "via": "san"}]
    cell = lun["nodes"]["n1"]
    assert cell["redundancy"] == "full" and cell["paths"]["usable"] == cell["paths"]["expected"] == 2
    [node] = document["nodes"]
    assert node["daemon"] == "running" and node["tools_version"] and node["cells"] == {"healthy": 1}
    assert node["apply"]["desired"] == node["apply"]["applied"]


def test_the_schema_fits_an_empty_node_and_a_node_with_problems(api: Any, map_cell: Any) -> None:
    assert_matches(api.get("/v1/status"), STATUS)
    assert api.get("/v1/status")["cluster_state"] == "unused"
    error = {"code": "write-failed", "message": "m", "hint": "h", "since": "2026-07-03T12:46:00Z", "count": 3}
    error["steps"] = [{"role": "quoted", "text": "h", "commands": [], "nodes": []}]  # a cell has no such field
    apply = {"state": "failed", "desired": "a" * 64, "applied": "", "at": None, "errors": [error], "notes": []}
    api.observe(
        map_cell(A, "degraded", usable=1, reasons=("path-lost",)),
        map_cell(B, "a state of another version"),
        Cell(MULTIPATH_APPLY, "config", "failed", ("write-failed",), apply),
        Cell(NODE_FACTS, "node", "unknown", ("module-missing",), {"daemon": "down", "tools_version": None, "notes": ["module-missing"]}),
    )
    document = api.get("/v1/status")
    assert_matches(document, STATUS)
    assert [lun["nodes"]["n1"]["state"] for lun in document["luns"]] == ["unknown", "degraded"]
    assert document["nodes"][0]["apply"]["errors"] == [error | {"severity": "error"}] and document["nodes"][0]["notes"] == [
        "module-missing"
    ]
    assert document["counts"]["degraded"] == 1 and sum(document["counts"].values()) == 2
    api.observe(Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "running", "notes": ["boot-name: a: b", "initramfs-stale"]}))
    assert api.get("/v1/status")["nodes"][0]["note_codes"] == ["boot-name", "initramfs-stale"]


NONSENSE = [None, True, 7, -1.5, 1e300, "text", "", [], [1, None, {}], {}, {"x": []}, [{"wwid": 3, "id": [], "group": "g", "class": {}}]]


@pytest.mark.parametrize("nonsense", NONSENSE, ids=repr)
def test_a_malformed_cell_breaks_nothing(api: Any, nonsense: Any) -> None:
    """Cells come from other nodes, which may be malicious."""
    of_map = (
        "alias",
        "vendor",
        "product",
        "size_bytes",
        "redundancy",
        "paths",
        "missing_paths",
        "queueing",
        "acked",
        "path_list",
        "baseline",
    )
    of_apply = ("state", "desired", "applied", "at", "errors", "notes")
    of_facts = ("tools_version", "daemon", "notes", "visible")
    observed = nonsense if isinstance(nonsense, float) else 0.0
    api.write("POST", "/v1/config/wwids", {"wwid": A})
    api.observe(
        Cell("multipath.map", A, "healthy", (), dict.fromkeys(of_map, nonsense), {"devs": nonsense, "sysfs": nonsense}, observed),
        Cell(MULTIPATH_APPLY, "config", "healthy", (), dict.fromkeys(of_apply, nonsense), {}, observed),
        Cell(NODE_FACTS, "node", "healthy", (), dict.fromkeys(of_facts, nonsense), {}, observed),
    )
    document = api.get("/v1/status")
    words = STATUS["nodes"][0] | {
        "daemon": str,
        "apply": STATUS["nodes"][0]["apply"] | dict.fromkeys(("state", "desired", "applied", "at"), (str, None)),
    }
    words["apply"] |= {name: [{**ERROR, "since": str}] for name in ("errors", "notes")}
    assert_matches(document["nodes"], [words])
    lun = STATUS["luns"][0] | {"nodes": {"n1": CELL | {"redundancy": str, "queueing": str, "paths": PATHS | {"expected_source": str}}}}
    assert_matches(document["luns"], [lun])
    for path in ("/v1/matrix", f"/v1/luns/{A}", "/v1/luns/scan", "/v1/nodes", "/v1/nodes/n1/maps", "/v1/apply", "/v1/storages", "/v1/dump"):
        assert api.ask("GET", path).status == 200, path
    answer = api.ask("POST", f"/v1/luns/{A}/accept?dry_run=true", {"nodes": ["n1"]})
    assert answer.status == 200 or answer.json["code"] == "nothing-usable", answer


def test_alarms_show_as_problems(api: Any) -> None:
    api.call(lambda: api.node.alarms.raise_alarm(Finding("diverged", "n1 and n2 differ")))
    problems = api.get("/v1/status")["config"]["problems"]
    assert_matches(problems, [PROBLEM])
    assert any(p["code"] == "diverged" and "n1 and n2 differ" in p["message"] for p in problems)


def test_the_matrix_has_a_row_for_every_resource(shown: Any) -> None:
    document = shown.get("/v1/matrix")
    assert document.keys() == {"version", "kinds", "next", "reporters", "resources"}
    assert document["next"] is None and "multipath.map" in document["kinds"]
    assert_matches(document["reporters"], {"n1": {"state": "fresh", "age_seconds": NUMBER}})
    rows = [row for row in document["resources"] if row["kind"] == "multipath.map"]
    assert [row["id"] for row in rows] == shown.wwids
    assert [row["state"] for row in rows] == ["healthy", "healthy", "healthy", "degraded", "failed"]
    for row in rows:
        assert row.keys() == {"kind", "id", "alias", "state", "nodes"}
        assert_matches(row["nodes"], {"n1": {name: form for name, form in CELL.items() if name != "age_seconds"}})


# -- nodes ------------------------------------------------------------------------------------------------------------


def test_nodes_are_those_of_the_status(hosted: Any) -> None:
    [node] = hosted.get("/v1/nodes")["nodes"]
    assert_matches(node, STATUS["nodes"][0])
    assert hosted.get("/v1/nodes/n1").keys() == node.keys()
    for path in ("/v1/nodes/n9", "/v1/nodes/n9/maps"):
        answer = hosted.ask("GET", path)
        assert answer.status == 404 and "n9" in answer.json["detail"]


def test_a_nodes_maps_show_groups_and_paths(hosted: Any) -> None:
    document = hosted.get("/v1/nodes/n1/maps")
    assert document["node"] == "n1" and document["reporter"] == "fresh" and document["age_seconds"] >= 0
    [found] = document["maps"]
    assert found["wwid"] == A and found["alias"] == "vmpool-a" and found["device"].startswith("dm-")
    assert found["size_bytes"] == 2**30 and found["paths"]["usable"] == 2
    paths = [path for group in found["path_groups"] for path in group["paths"]]
    assert {p["dev"] for p in paths} == {"sda", "sdb"} and all(p["class"] == "active" for p in paths)


def test_priorities_and_the_active_group_are_added_on_request(hosted: Any) -> None:
    [plain], [detailed] = (hosted.get(f"/v1/nodes/n1/maps{query}")["maps"] for query in ("", "?priorities=true"))
    assert all(group.keys() == {"group", "paths"} and "priority" not in group["paths"][0] for group in plain["path_groups"])
    assert [group["group"] for group in detailed["path_groups"] if group["active"]] == [1]
    assert all(path["priority"] > 0 for group in detailed["path_groups"] for path in group["paths"])


@pytest.mark.parametrize("reporter", [Freshness.STALE, Freshness.SUSPECT, Freshness.OFFLINE])
def test_the_maps_of_an_unreachable_node_are_unknown(api: Any, map_cell: Any, monkeypatch: Any, reporter: Freshness) -> None:
    api.write("POST", "/v1/config/wwids", {"wwid": A})
    cell = map_cell(A, "degraded", usable=1, reasons=("path-lost",))
    api.observe(Cell(cell.kind, A, "degraded", ("path-lost",), {**cell.detail, "flags": ["single-failure-domain"]}))
    [known] = api.get("/v1/nodes/n1/maps")["maps"]
    assert (known["state"], known["reasons"], known["flags"]) == ("degraded", ["path-lost"], ["single-failure-domain"])
    assert "last" not in known
    monkeypatch.setattr(api.node.view, "freshness_by_node", lambda: {"n1": reporter})
    document = api.get("/v1/nodes/n1/maps")
    [found] = document["maps"]
    assert document["reporter"] == reporter.value
    assert (found["state"], found["reasons"]) == ("unknown", [f"reporter-{reporter.value}"])
    assert found["last"] == {"state": "degraded", "reasons": ["path-lost"]}
    assert found["paths"] == known["paths"] and found["path_groups"] == known["path_groups"], "the last known state is included"


# -- storages, render, apply ------------------------------------------------------------------------------------------


def test_storages_show_their_dependencies(hosted: Any) -> None:
    document = hosted.get("/v1/storages")
    assert document["digest"] == hosted.digest().strip('"')
    lvm = {s["id"]: s for s in document["storages"]}["san-lvm"]
    assert lvm.pop("status").keys() == {"n1"}
    assert lvm == {
        "id": "san-lvm",
        "owner": "pathmesh",
        "type": "lvm",
        "enabled": True,
        "nodes": None,
        "base": f"san:{A}",
        "state": "healthy",
        "luns": [{"wwid": A, "state": "healthy"}],
        "problems": [],
        "findings": [],
    }


def test_render_shows_the_written_files(hosted: Any) -> None:
    shown = hosted.get("/v1/render")
    main = (hosted.settings.multipath.etc_dir / "conf.d" / "90-pathmesh.conf").read_text()
    assert shown["files"] == {"90-pathmesh.conf": main} and shown["diff"] == "" and shown["skipped"] == []
    assert hosted.get("/v1/render?node=n1")["files"] == shown["files"]
    answer = hosted.ask("GET", "/v1/render?node=n2")
    assert answer.status == 404 and answer.json["code"] == "not-found"


def test_render_shows_no_header_that_an_apply_would_not_write(hosted: Any) -> None:
    before = hosted.get("/v1/render")["files"]
    answer = hosted.write("PATCH", f"/v1/config/wwids/{A}", {"set": {"comment": "nothing to multipathd"}})
    assert answer.status == 200, answer
    shown = hosted.get("/v1/render")
    assert shown["files"] == before and shown["diff"] == ""


def test_a_manual_apply_responds_when_it_is_done(hosted: Any) -> None:
    conf = hosted.settings.multipath.etc_dir / "conf.d" / "90-pathmesh.conf"
    conf.unlink()
    answer = hosted.ask("POST", "/v1/apply")
    assert answer.status == 200 and conf.exists(), answer
    assert answer.json["apply"].keys() == STATUS["nodes"][0]["apply"].keys()
    wait_for("the state is reported", lambda: hosted.get("/v1/apply")["apply"]["state"] == "in-sync")


# -- other operations --------------------------------------------------------------------------------------------------


def test_the_dump_has_everything(hosted: Any) -> None:
    document = hosted.get("/v1/dump")
    assert_matches(document["status"], STATUS)
    assert document["config"] == hosted.ask("GET", "/v1/config", headers={"accept": "text/plain"}).body.decode()
    assert {"overrides", "acks", "members", "conflicts", "clock", "state_hash", "counters"} <= document.keys()
    assert sum(document["clock"].values()) == document["status"]["config"]["edits"]
    secrets = [
        line.split(" = ")[1] for f in hosted.settings.node.keys_dir.iterdir() for line in f.read_text().splitlines() if line[:6] == "secret"
    ]
    text = hosted.ask("GET", "/v1/dump").body.decode()
    assert len(secrets) == 3 and not any(secret in text for secret in secrets)


def test_traces_can_be_followed(api: Any) -> None:
    last = max([t["cursor"] for t in api.get("/v1/trace")["entries"]], default=0)
    edit = api.write("PATCH", "/v1/config/defaults", {"set": {"polling-interval": 5}}).json["edit"]
    entries = api.get(f"/v1/trace?after={last}")["entries"]
    assert [(t["what"], t["name"]) for t in entries if t["what"] == "edit"] == [("edit", edit)]
    assert 0 <= time.monotonic_ns() - entries[-1]["monotonic_ns"] < 60e9
    for query in ("after=x", "after=-1", "after=%C2%B2", f"after={'1' * 5000}"):
        assert api.ask("GET", f"/v1/trace?{query}").status == 400


def test_health_and_readiness(lone: Any) -> None:
    assert lone.get("/healthz") == {"ok": True}
    answer = lone.ask("GET", "/readyz")
    assert answer.status == 200 and answer.json["ready"] is True and answer.json["node"] == "n1" and answer.digest == lone.digest()


def test_a_node_without_its_own_membership_record_is_not_ready(lone: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    engine = lone.node.runner.engine
    monkeypatch.delitem(engine.replica.registry.by_name, "n1")
    answer = lone.ask("GET", "/readyz")
    assert answer.status == 503 and answer.json["code"] == "joining" and answer.json["hint"]
    answer = lone.write("PATCH", "/v1/config/defaults", {"set": {"polling-interval": 5}})
    assert answer.status == 503 and answer.json["code"] == "joining"
    monkeypatch.setattr(type(engine), "name_taken", property(lambda _: True))
    assert lone.ask("GET", "/readyz").json["code"] == "name-taken"


def test_a_disk_error_is_reported_and_the_write_is_discarded(api: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    async def refuse(_: Any) -> None:
        raise UnavailableError("/var/lib/pathmesh/pathmesh.db: the disk is full", code="disk-full")

    before = api.digest()
    monkeypatch.setattr(api.node.runner._log, "commit_edits", refuse)
    answer = api.write("PATCH", "/v1/config/defaults", {"set": {"polling-interval": 5}})
    assert answer.status == 507 and answer.json["code"] == "storage-failed" and "disk is full" in answer.json["detail"], answer
    monkeypatch.undo()
    assert api.digest() == before
    assert api.write("PATCH", "/v1/config/defaults", {"set": {"polling-interval": 5}}).status == 200


def test_an_internal_error_is_answered_without_its_traceback(lone: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lone.node.members, "describe", lambda: 1 / 0)
    answer = lone.ask("GET", "/v1/members")
    assert answer.status == 500 and answer.json["code"] == "internal"
    assert b"ZeroDivision" not in answer.body and b"Traceback" not in answer.body
    lone.client.close()
    monkeypatch.undo()
    assert lone.ask("GET", "/v1/members").status == 200

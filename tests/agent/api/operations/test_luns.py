"""LUN operations of the API: looking up a LUN, scanning for unlisted LUNs, and accepting paths."""

import os
import time
from typing import Any
from urllib.parse import quote

import pytest

from agent.base.access.name_service import user_name
from scripts.cluster.nodes import wait_for
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, NVME_SUBSYSTEM, VISIBLE_LUNS, Cell
from tests.support.nodes import LiveNode

A = "3624a9370e92ace0b12e941bf000cb4d5"
B = "360014050000000100004000800000000"


def test_a_lun_is_found_by_wwid_and_by_alias(hosted: Any) -> None:
    by_wwid, by_alias = hosted.get(f"/v1/luns/{A}"), hosted.get("/v1/luns/vmpool-a")
    assert by_wwid["wwid"] == by_alias["wwid"] == A and by_wwid["state"] == "healthy" and by_wwid["findings"] == []
    answer = hosted.ask("GET", f"/v1/luns/{B}")
    assert answer.status == 404 and B in answer.json["detail"]


def test_the_scan_lists_visible_luns_that_are_not_allowed(api: Any) -> None:
    visible = [
        {"wwid": A, "vendor": "PURE", "product": "FlashArray", "size_bytes": 2**30, "paths": 2},
        {"wwid": B, "vendor": None, "paths": 1},
    ]
    api.observe(Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "running", "visible": visible}))
    assert [lun["wwid"] for lun in api.get("/v1/luns/scan")["luns"]] == sorted((A, B))
    api.write("POST", "/v1/config/wwids", {"wwid": B})
    assert api.get("/v1/luns/scan")["luns"] == [
        {"wwid": A, "vendor": "PURE", "product": "FlashArray", "size_bytes": 2**30, "nodes": {"n1": {"paths": 2}}}
    ]


def test_local_disks_that_share_a_name_are_marked_and_nothing_is_left_out(api: Any) -> None:
    qemu = "0QEMU_QEMU_HARDDISK_drive-scsi0"
    reported = {"vendor": "V", "product": "P", "size_bytes": 2**30}
    facts = Cell(
        NODE_FACTS, "node", "healthy", (), {"visible": [{"wwid": qemu, "paths": 1, **reported}, {"wwid": A, "paths": 2, **reported}]}
    )
    more = [{"visible": [{"wwid": f"36{n}", "paths": 1, "local": n == 2, **reported}]} for n in (1, 2)]
    api.observe(facts, *(Cell(VISIBLE_LUNS, str(n), "healthy", (), detail) for n, detail in enumerate(more, 1)))
    found = {lun["wwid"]: lun.get("local", False) for lun in api.get("/v1/luns/scan")["luns"]}
    assert found == {qemu: True, A: False, "361": False, "362": True}


def test_accepting_makes_the_current_paths_the_expected_ones(hosted: Any) -> None:
    hosted.ask_host("del path sdb")
    wait_for("the loss is seen", lambda: hosted.get(f"/v1/luns/{A}")["nodes"]["n1"]["reasons"])
    cell = hosted.get(f"/v1/luns/{A}")["nodes"]["n1"]
    assert "path-lost" in cell["reasons"] and cell["missing_paths"] == ["fc:0x2100000e1e000102>0x50014380242b0201"]
    dry = hosted.ask("POST", "/v1/luns/vmpool-a/accept?dry_run=true", {})
    assert dry.json["dry_run"] and dry.json["edit"] is None and [x["node"] for x in dry.json["accepted"]] == ["n1"]
    reported = hosted.get(f"/v1/luns/{A}")
    assert "path-lost" in reported["nodes"]["n1"]["reasons"] and "path-lost" in [found["code"] for found in reported["findings"]]
    answer = hosted.ask("POST", "/v1/luns/vmpool-a/accept", {"nodes": ["n1"], "reason": "taken out"})
    assert answer.status == 200 and answer.json["edit"], answer
    gone = ["fc:0x2100000e1e000102>0x50014380242b0201"]
    [accepted] = answer.json["accepted"]
    assert accepted.pop("warning").startswith("only one usable path remains")
    assert accepted == {"node": "n1", "paths": ["fc:0x2100000e1e000101>0x50014380242b0101"], "given_up": gone}
    wait_for("it reads healthy", lambda: hosted.get(f"/v1/luns/{A}")["nodes"]["n1"]["state"] == "healthy")
    assert hosted.get("/v1/dump")["acks"][f"ack/n1/{A}"]["reason"] == "taken out"
    acked = {"id": answer.json["edit"], "by": "n1", "person": user_name(os.geteuid()), "reason": "taken out", "expires": None}
    [row] = hosted.get(f"/v1/matrix?resource={A}")["resources"]
    assert hosted.get(f"/v1/luns/{A}")["nodes"]["n1"]["acked"] == row["nodes"]["n1"]["acked"] == acked
    hosted.ask_host("add path sdb")
    wait_for("both are expected", lambda: hosted.get(f"/v1/luns/{A}")["nodes"]["n1"]["paths"]["expected"] == 2)


def test_an_nvme_subsystem_is_accepted_by_its_nqn(own_node: LiveNode) -> None:
    nqn = "nqn.2010-06.com.purestorage:flasharray.1"
    there, dead, lost = "nvme:tcp:10.0.0.5>10.0.0.10:4420", "nvme:tcp:10.0.1.5>10.0.1.10:4420", "nvme:tcp:10.0.2.5>10.0.2.10:4420"
    detail = {
        "paths": {
            "usable": 1,
            "active": 1,
            "standby": 0,
            "marginal": 0,
            "failed": 1,
            "visible": 2,
            "expected": 3,
            "expected_source": "learned",
        },
        "missing_paths": [lost],
        "path_list": [{"id": there, "class": "active", "group": 0}, {"id": dead, "class": "failed", "group": 0}],
        "baseline": [there, dead, lost],
    }
    own_node.observe(Cell(NVME_SUBSYSTEM, nqn, "degraded", ("path-lost",), detail))
    [row] = own_node.get(f"/v1/matrix?kind=nvme.subsystem&resource={nqn}")["resources"]
    assert row["id"] == nqn and row["nodes"]["n1"]["missing_paths"] == [lost]
    dry = own_node.ask("POST", f"/v1/luns/{nqn}/accept?dry_run=true", {})
    [accepted] = dry.json["accepted"]
    assert dry.json["edit"] is None and accepted.pop("warning").endswith(f"remain expected: {dead}")
    assert accepted == {"node": "n1", "paths": [there, dead], "given_up": [lost], "failing": [dead]}
    assert own_node.get("/v1/dump")["acks"] == {}
    answer = own_node.ask("POST", f"/v1/luns/{nqn}/accept", {"reason": "two ports are enough", "expires_seconds": 3600})
    assert answer.status == 200 and answer.json["edit"]
    ack = own_node.get("/v1/dump")["acks"][f"ack/n1/{nqn}"]
    assert (ack["paths"], ack["reason"], float(ack["expires"]) > time.time()) == (f"{there}\n{dead}", "two ports are enough", True)
    assert int(ack["expires"]) - int(ack["since"]) == 3600


@pytest.mark.parametrize(("path", "nodes", "code"), [(B, None, "not-found"), (A, ["n9"], "not-found")])
def test_a_missing_lun_or_node_cannot_be_accepted(hosted: Any, path: str, nodes: Any, code: str) -> None:
    answer = hosted.ask("POST", f"/v1/luns/{path}/accept", {"nodes": nodes})
    assert answer.status == 404 and answer.json["code"] == code


def test_an_unknown_cell_cannot_be_accepted(api: Any, map_cell: Any) -> None:
    api.write("POST", "/v1/config/wwids", {"wwid": A})
    api.observe(map_cell(A, "unknown"))
    for body in ({"nodes": ["n1"]}, {}):
        answer = api.ask("POST", f"/v1/luns/{A}/accept", body)
        assert answer.status == 422 and answer.json["code"] == "cell-unknown", answer


def test_only_the_paths_that_were_shown_are_accepted(api: Any, map_cell: Any) -> None:
    api.write("POST", "/v1/config/wwids", {"wwid": A})
    api.observe(map_cell(A, "degraded", usable=1, reasons=("path-lost",)))
    [dry] = api.ask("POST", f"/v1/luns/{A}/accept?dry_run=true", {}).json["accepted"]
    shown, before = {"n1": dry["paths"]}, api.get("/v1/dump")["acks"]
    assert len(shown["n1"]) == len(dry["given_up"]) == 1
    api.observe(map_cell(A))  # the lost path is back
    others: list[dict[str, list[str]]] = [shown, {}, {"n1": [], "n2": []}, {"n1": [*dry["paths"], *dry["given_up"]], "n2": []}]
    for other in others:
        for query in ("", "?dry_run=true"):
            answer = api.ask("POST", f"/v1/luns/{A}/accept{query}", {"nodes": ["n1"], "shown": other})
            assert (answer.status, answer.json["code"]) == (409, "accept-changed"), answer
            assert ("on n2 have" if len(other.get("n1", ())) == 2 else "on n1 have") in answer.json["detail"]
    assert api.get("/v1/dump")["acks"] == before, "nothing was written"
    both = {"n1": [*dry["given_up"], *dry["paths"]]}
    assert api.ask("POST", f"/v1/luns/{A}/accept", {"nodes": ["n1"], "shown": both}).status == 200
    assert set(api.get("/v1/dump")["acks"][f"ack/n1/{A}"]["paths"].split()) == set(both["n1"])


def test_paths_are_not_accepted_if_none_is_usable(api: Any, map_cell: Any) -> None:
    api.write("POST", "/v1/config/wwids", {"wwid": A})
    good = map_cell(A)
    failed = [{**path, "class": "failed"} for path in good.detail["path_list"]]
    bad = {**good.detail, "paths": {**good.detail["paths"], "usable": 0, "active": 0, "failed": 2}, "path_list": failed}
    before = api.get("/v1/dump")["acks"]
    unmade = {**bad, "path_list": [], "missing_paths": good.detail["baseline"]}  # the disks are visible, but have no map
    for detail in (bad, unmade):
        api.observe(Cell(good.kind, A, "failed", ("all-paths-failed",), detail))
        for query in ("", "?dry_run=true"):
            for nodes in (None, ["n1"]):
                answer = api.ask("POST", f"/v1/luns/{A}/accept{query}", {"nodes": nodes})
                assert (answer.status, answer.json["code"]) == (422, "nothing-usable"), answer
                assert "no usable path on n1" in answer.json["detail"]
                assert answer.json["hint"] == "Repair the paths or disable the LUN. Accepting these paths would hide a failure"
    assert api.get("/v1/dump")["acks"] == before


def test_a_missing_lun_is_accepted_only_for_an_explicitly_named_node(api: Any, map_cell: Any) -> None:
    api.write("POST", "/v1/config/wwids", {"wwid": A})
    api.observe(map_cell(A, "missing", usable=0, reasons=("not-visible",)))
    answer = api.ask("POST", f"/v1/luns/{A}/accept", {})
    assert (answer.status, answer.json["code"]) == (422, "nothing-usable") and "specify that node" in answer.json["hint"]
    assert f"`pathmesh lun rm {A}`" in answer.json["hint"]
    answer = api.ask("POST", f"/v1/luns/{A}/accept", {"nodes": ["n1"]})
    [accepted] = answer.json["accepted"]
    assert (answer.status, accepted["paths"], len(accepted["given_up"])) == (200, [], 2)
    assert api.get("/v1/dump")["acks"][f"ack/n1/{A}"].get("paths", "") == ""
    assert "still_expected" not in accepted
    api.write("PATCH", f"/v1/config/wwids/{A}", {"set": {"nodes": "n1"}, "delete": []})
    [accepted] = api.ask("POST", f"/v1/luns/{A}/accept?dry_run=true", {"nodes": ["n1"]}).json["accepted"]
    assert accepted["still_expected"] and f"`pathmesh lun rm {A}`" in accepted["hint"]


# -- one LUN by any name ----------------------------------------------------------------------------------------------

COLONS = ":".join(A[at : at + 2] for at in range(1, 33, 2)).upper()


def segment(text: str) -> str:
    return quote(text, safe="")


@pytest.mark.parametrize(
    "name", [f"0X{A[1:]}", f"NAA.{A[1:].upper()}", COLONS, f"/dev/disk/by-id/dm-uuid-mpath-{A}", "/dev/mapper/vm-a", "vm-a", "vm-a\n"]
)
def test_every_route_accepts_a_lun_by_any_name(api: Any, map_cell: Any, name: str) -> None:
    added = name if "vm-a" not in name else A
    assert api.write("POST", "/v1/config/wwids", {"wwid": added, "options": {"alias": "vm-a"}}).json["changed"] == [f"wwid/{A}"]
    api.observe(map_cell(A))
    assert api.get(f"/v1/luns/{segment(name)}")["wwid"] == api.get(f"/v1/luns/{segment(name)}/paths")["wwid"] == A
    assert (
        api.get(f"/v1/config/wwids/{segment(name)}")["wwid"] == api.get(f"/v1/matrix?resource={segment(name)}")["resources"][0]["id"] == A
    )
    assert (
        api.get(f"/v1/history?limit=1&key={segment(name)}")["key"]
        == api.get(f"/v1/history?key={segment('wwid/' + name)}")["key"]
        == f"wwid/{A}"
    )
    assert api.ask("POST", f"/v1/luns/{segment(name)}/accept?dry_run=true", {}).status == 200
    assert api.write("PATCH", f"/v1/config/wwids/{segment(name)}", {"set": {"comment": "x"}}).json["changed"] == [f"wwid/{A}"]
    storages = [{"key": "storage/san", "set": {"type": "multipath", "wwids": name}}]
    storages += [{"key": "storage/vg", "set": {"type": "lvm", "vgname": "vg", "base": f"san:{name}"}}]
    assert api.write("POST", "/v1/config/edits", {"changes": storages}).status == 200
    reported = {each["id"]: each["options"] for each in api.get("/v1/config/storages")["storages"]}
    assert (reported["san"]["wwids"], reported["vg"]["base"]) == (A, f"san:{A}")
    gone = [{"key": key, "remove": True} for key in ("storage/vg", "storage/san", f"wwid/{name}", f"wwid/{A}")]
    assert api.write("POST", "/v1/config/edits", {"changes": gone}).json["luns"] == [{"wwid": A, "alias": "vm-a", "becomes": "removed"}]


def test_a_document_has_each_lun_once_and_under_its_wwid(api: Any) -> None:
    answer = api.ask("PUT", "/v1/config", f"wwid: {COLONS}\n\talias a\n", {"if-match": api.digest(), "content-type": "text/plain"})
    assert answer.json["changed"] == [f"wwid/{A}"]
    refused = api.ask("PUT", "/v1/config", f"wwid: {COLONS}\n\tmin-paths x\n", {"if-match": api.digest(), "content-type": "text/plain"})
    assert refused.status == 422 and refused.json["problems"][0]["line"] == 2
    twice = {"sections": [{"type": "wwid", "id": name} for name in (A, f"naa.{A[1:]}", "defaults")]}
    answer = api.write("PUT", "/v1/config", twice)
    assert answer.status == 422 and "are the same LUN" in answer.json["detail"]


def test_a_wwid_stored_as_typed_can_be_shown_and_removed(own_node: LiveNode) -> None:
    """Released versions stored a WWID as it was typed."""
    own_node.run(own_node.node.writer.record({f"wwid/{COLONS}": {"alias": "old"}, f"wwid/{A[:-1]}": {}}))
    assert own_node.write("POST", "/v1/config/wwids", {"wwid": A}).status == 200
    assert own_node.get(f"/v1/luns/{segment(COLONS)}")["wwid"] == own_node.get(f"/v1/config/wwids/{segment(COLONS)}")["wwid"] == COLONS
    text = own_node.ask("GET", "/v1/config", headers={"accept": "text/plain"}).body.decode()
    same = own_node.ask("PUT", "/v1/config", text, {"if-match": own_node.digest(), "content-type": "text/plain"})
    assert same.status == 200 and same.json["changed"] == []
    for literal in (COLONS, A[:-1]):
        assert own_node.write("DELETE", f"/v1/config/wwids/{segment(literal)}").json["changed"] == [f"wwid/{literal}"]
    assert [lun["wwid"] for lun in own_node.get("/v1/config/wwids")["wwids"]] == [A]


def test_an_unknown_lun_comes_with_a_suggestion(api: Any) -> None:
    api.write("POST", "/v1/config/wwids", {"wwid": A, "options": {"alias": "data1"}})
    wrong = {"DATA1": f"Did you mean data1 ({A})?", A[:-2]: f"Did you mean {A}?", "/dev/mapper/nobody": "Run `pathmesh lun ls`"}
    for name, hint in wrong.items():
        for address in ("/v1/luns/{}", "/v1/luns/{}/paths", "/v1/config/wwids/{}", "/v1/history?key={}"):
            answer = api.ask("GET", address.format(segment(name)))
            assert answer.status == 404 and hint in answer.json["hint"], (address, answer)
        assert api.ask("GET", f"/v1/history?key={segment('../../' + name)}").status == 404
        assert hint in api.write("PATCH", f"/v1/config/wwids/{segment(name)}", {"set": {"comment": "x"}}).json["hint"]


def test_a_new_lun_that_no_node_sees_is_accepted_with_a_warning(api: Any) -> None:
    assert api.write("POST", "/v1/config/wwids", {"wwid": B}).json["warnings"] == []  # no node reports its visible LUNs
    visible = [{"wwid": A, "vendor": "PURE", "product": "FlashArray", "paths": 2, "devs": "sda sdb"}]
    api.observe(Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "running", "visible": visible}))
    typed = A[:12] + "7" + A[13:]
    [warning] = api.write("POST", "/v1/config/wwids", {"wwid": typed}).json["warnings"]
    assert (warning["code"], warning["severity"]) == ("lun-not-seen", "warning") and f"Did you mean {A}" in warning["hint"]
    assert api.write("POST", "/v1/config/wwids", {"wwid": A}).json["warnings"] == []


def test_a_local_device_name_is_resolved_on_the_queried_node(hosted: Any) -> None:
    device = next(name for name, wwid in hosted.node.view.device_names().items() if wwid == A and name.startswith("sd"))
    for name in (device, f"/dev/{device}"):
        assert hosted.get(f"/v1/luns/{segment(name)}")["wwid"] == hosted.get(f"/v1/config/wwids/{segment(name)}")["wwid"] == A


@pytest.mark.parametrize("source", ["configured", "defaults", "peers"])
def test_accepting_warns_about_an_expected_path_count_that_stays(api: Any, source: str) -> None:
    api.write("POST", "/v1/config/wwids", {"wwid": A})

    def warning(expected: int) -> Any:
        paths = {"usable": 2, "visible": 2, "expected": expected, "expected_source": source}
        there = [{"id": f"fc:0x{n}>0x5{n}", "class": "active"} for n in "ab"]
        api.observe(Cell(MULTIPATH_MAP, A, "degraded", (), {"paths": paths, "path_list": there}))
        return api.ask("POST", f"/v1/luns/{A}/accept?dry_run=true", {}).json["accepted"][0].get("warning")

    output = warning(4)
    assert output.startswith("only 2 of 4 paths remain usable") and (f"lun set {A} expected-paths=2" in output) == (source != "peers")
    assert warning(2) is None


def test_the_hints_of_a_lun_and_of_the_status_use_the_alias(api: Any, map_cell: Any) -> None:
    api.write("POST", "/v1/config/wwids", {"wwid": A, "options": {"alias": "mail"}})
    api.observe(map_cell(A, "degraded", usable=1, reasons=("single-path",)))
    for path in (f"/v1/luns/{A}", "/v1/status"):
        (hint,) = (finding["hint"] for finding in api.get(path)["findings"] if finding["code"] == "single-path")
        assert "`pathmesh lun set mail min-paths=1`" in hint

"""The sections of the dump, including their size limits and database failures."""

from typing import Any
from unittest.mock import AsyncMock

import msgspec
import pytest

from agent.api.operations import dump
from agent.cluster.view import single_flight
from agent.edits.history.log import EditHistory
from agent.host.loops import Host
from agent.responses.dump import DumpJson
from apply.cells.multipath_map import with_uses
from store.codes.node_lifecycle import DATABASE_FAILED
from store.errors import UnavailableError
from tests.agent.features.incidents.night import running_night

WWID = "3624a9370e92ace0b12e941bf000cb4d5"


def test_slow_sections_are_included_only_on_request(api: Any) -> None:
    assert " ".join(api.get("/v1/dump")) == "schema status config overrides acks san_keys members conflicts clock state_hash counters"
    assert api.get("/v1/dump?sections=maps,clock").keys() == {"clock", "maps"}


def test_maps_list_their_users(api: Any, map_cell: Any) -> None:
    api.observe(with_uses(map_cell(WWID, "healthy"), ["mount:/srv"]))
    assert [each["used_by"] for each in api.get("/v1/dump?sections=maps")["maps"]["nodes"][0]["maps"]] == [["mount:/srv"]]


def test_other_requests_pass_between_the_maps_of_a_node(api: Any, map_cell: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    api.observe(map_cell(WWID, "healthy"))
    monkeypatch.setattr(single_flight, "BYTES_PER_YIELD", 1)
    monkeypatch.setattr(single_flight, "let_requests_pass", passes := AsyncMock())
    api.get("/v1/dump?sections=maps")
    assert passes.await_count == 1


def test_truncated_sections_are_named(api: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    assert api.write("PATCH", "/v1/config/defaults", {"set": {"polling-interval": 7}}).status == 200
    monkeypatch.setattr(dump, "limit", {"dump_maps_bytes": 0, "dump_edits": 1, "dump_incidents": 1, "events_in_memory": 1}.get)
    events = api.get("/v1/events?since=0")["events"]
    found = api.get("/v1/dump?sections=all")
    assert found["maps"] == {"nodes": [], "left_out": ["n1"]}
    assert len(found["history"]["edits"]) == 1 and found["history"]["next"]
    assert found["events"][: len(events)] == events


def test_a_failing_database_affects_only_its_sections(api: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    async def fail(*_: Any) -> None:
        raise UnavailableError("disk I/O error", code=DATABASE_FAILED)

    monkeypatch.setattr(EditHistory, "page", fail)
    found = api.get("/v1/dump?sections=all")
    assert found["history"] is None and found["unavailable"] == {"history": "disk I/O error"} and found["events"]


def test_current_and_former_reservation_keys_are_redacted(api: Any) -> None:
    for key in ("0xfeed1234abcd", "0xfeed1234abce:aptpl"):
        assert api.write("PATCH", "/v1/config/defaults", {"set": {"reservation-key": key}}).status == 200
    found = api.get("/v1/dump?sections=all")
    assert "feed1234" not in str(found) and "reservation-key (hidden):aptpl" in found["config"]
    assert "feed1234" in str(api.get("/v1/config"))


@pytest.mark.slow
def test_the_audit_the_problems_and_the_incidents_are_those_of_their_routes(monkeypatch: pytest.MonkeyPatch) -> None:
    with running_night() as night:
        get = night.cluster.get
        night.fail("vm-01")
        night.restore()
        night.fail("CT0.FC0")
        found = get("/v1/dump?sections=all")
        msgspec.convert(found, DumpJson)
        [problem] = found["problems"]
        assert problem | {"since": ""} == get(f"/v1/problems/{problem['id']}") | {"since": ""}
        assert {path["reason"] for path in problem["paths"]} == {"left-fabric"}
        assert found["host_audit"]["summary"] == get("/v1/audit?refresh=0")["summary"] and found["host_audit"]["summary"]["warning"]
        assert found["audit"] == get("/v1/san/audit")
        first, last = (item["id"] for item in get("/v1/incidents")["incidents"])
        assert ([item["id"] for item in found["incidents"]["incidents"]], found["incidents"]["omitted"]) == ([first, last], 0)

        monkeypatch.setattr(dump, "limit", {"dump_incidents": 1}.get)
        cut = get("/v1/dump?sections=incidents")["incidents"]
        assert ([item["id"] for item in cut["incidents"]], cut["omitted"]) == ([last], 1)


def test_a_dump_asks_no_node_for_a_new_poll(api: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    requests: list[None] = []
    request_polls = Host.request_polls
    monkeypatch.setattr(Host, "request_polls", lambda *args: requests.append(None) or request_polls(*args))
    assert not api.get("/v1/dump?sections=all")["host_audit"]["refreshed"] and not requests


def test_reservation_keys_are_redacted_in_the_texts_of_every_section(api: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    text = "reservation_key of 'vm-01' is '0xfeed1234', not 'feed1235'"
    for name in ("host_audit", "problems", "incidents"):
        monkeypatch.setitem(dump._SECTIONS, name, lambda _: [{"message": text}])
        assert api.get(f"/v1/dump?sections={name}") == {name: [{"message": "reservation_key of 'vm-01' is '(hidden)', not '(hidden)'"}]}


@pytest.mark.slow
def test_reservation_keys_in_the_files_of_a_host_are_not_in_the_dump() -> None:
    with running_night() as night:
        keys = "\treservation_key 0xfeed1234a\n\treservation_key feed1234b\n\treservation_key 0xfeed1234c:wrong extra\n"
        (night.cluster.directory / "n2/etc/conf.d/99-own.conf").write_text(f"defaults {{\n{keys}}}\noverrides {{\n{keys}}}\n{keys}")
        night.cluster.run("defaults", "set", "reservation-key=0xfeed1234d")
        night.cluster.wait(60)
        night.cluster.get("/v1/audit?refresh=1")
        found = night.cluster.get("/v1/dump?sections=all")
        assert "(hidden)" in str(found["problems"]) and "(hidden)" in str(found["host_audit"])
        assert "feed1234" not in str(found)

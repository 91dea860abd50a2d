"""Searching for LUNs by any identifier that an admin may have."""

import asyncio
import threading
from contextlib import suppress
from typing import Any
from urllib.parse import quote

import pytest
from starlette.requests import Request

from agent.api.operations.search import get_search
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, NVME_SUBSYSTEM, STORAGE, Cell

A = "3624a9370e92ace0b12e941bf000cb4d5"
NETAPP = "3600a098038314353763f505349676e35"
EUI = "eui.0025385b71b07e2f"


def search_hits(api: Any, text: str) -> list[tuple[str, str]]:
    return [(hit["wwid"], hit["by"]) for hit in api.get(f"/v1/search?q={quote(text)}")["luns"]]


def test_search_by_host_and_array_identifiers(api: Any) -> None:
    api.write("POST", "/v1/config/wwids", {"wwid": A, "options": {"alias": "vmpool"}})
    path, lost = "fc:0x2100000e1e000101>0x50014380242b0101", "iscsi:10.0.0.21>iqn.2010-06.com.acme:x,10.0.0.15:3260"
    detail = {"alias": "mpathq", "path_list": [{"id": path}], "missing_paths": [lost], "serials": ["PX77-0815"]}
    detail["used_by"] = ["pv:data-1"]
    api.observe(
        Cell(MULTIPATH_MAP, A, "degraded", (), detail, {"sysfs": "dm-3", "devs": {path: "sdar"}}),
        Cell(STORAGE, "pool", "healthy", (), {"type": "lvm", "vg": "data-1", "on": [A], "names": ["root"]}),
        Cell(NVME_SUBSYSTEM, "nqn.x", "healthy", (), {"serial": "S4EWNX0", "namespaces": [{"wwid": EUI}]}),
        Cell(NODE_FACTS, "node", "healthy", (), {"visible": [{"wwid": NETAPP, "paths": 1, "devs": "sda"}]}),
    )
    for hit, texts in {
        (A, "name"): ("VMP", "/dev/mapper/vmpool-part1"),
        (A, "wwid"): (f"naa.{A[1:].upper()}", f"/dev/disk/by-id/wwn-0x{A[1:]}", bytes.fromhex(A[1:]).hex(" "), A[9:].upper()),
        (A, "device"): ("sdar", "/dev/sdar1", "dm-3", "sdar n1", "mpathq", "66:176", "66:177 n1", "253:3"),
        (A, "volume"): ("Data-1", "data-1/root", "/dev/data-1/root n1", "/dev/mapper/data--1-root", "root", "pool:root"),
        (A, "serial"): ("px77-0815",),
        (A, "port"): ("21:00:00:0E:1E:00:01:01", "0x50014380242b0101", "10.0.0.15", "iqn.2010-06.com.acme:x"),
        (A, "near"): ("vmpoll", A.replace("0", "O", 1)),
        (NETAPP, "wwid"): ("81CSv?PSIgn5",),
        (NETAPP, "device"): ("sda", "8:0"),
        ("nqn.x", "wwid"): (f"nvme-{EUI}",),
        ("nqn.x", "serial"): ("S4EWNX0",),
    }.items():
        for text in texts:
            assert search_hits(api, text) == [hit], text
    for text in ("", " ", "sdb", "10.0.0.1", "(.*[", "n1 n1", "\x00", "0x", "wwn-", "8:16", "9:3", "other/root"):
        assert search_hits(api, text) == [], text
    assert api.ask("GET", f"/v1/search?q={'x' * 513}").json["code"] == "malformed"


def test_search_by_an_alias_that_was_removed_and_reused(api: Any) -> None:
    assert search_hits(api, "vm-03") == []
    api.write("POST", "/v1/config/wwids", {"wwid": A, "options": {"alias": "vm-03"}})
    api.write("DELETE", f"/v1/config/wwids/{A}")
    api.write("POST", "/v1/config/wwids", {"wwid": NETAPP, "options": {"alias": "vm-03"}})
    assert search_hits(api, "vm-03") == [(NETAPP, "name"), (A, "former")]


def test_two_searches_never_run_concurrently(api: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    meeting = threading.Barrier(2, timeout=0.2)

    def search(*_: object) -> object:
        with suppress(threading.BrokenBarrierError):
            meeting.wait()
        return {"luns": []}

    async def both() -> None:
        await asyncio.gather(*(get_search(api.node, Request({"type": "http", "query_string": b"q=a"})) for _ in range(2)))

    monkeypatch.setattr("agent.api.operations.search.search", search)
    api.run(both())
    assert meeting.broken

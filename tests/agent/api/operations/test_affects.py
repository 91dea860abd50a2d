"""The storages and guests that the status, a LUN and the check report as affected."""

from typing import Any

from apply.cells.guests import Guest, Guests
from apply.cells.multipath_map import with_uses

WWID = "3624a9370e92ace0b12e941bf000cb4d5"


def test_only_the_storages_of_the_affected_node_are_named(api: Any, map_cell: Any) -> None:
    assert api.write("POST", "/v1/config/wwids", {"wwid": WWID}).status in (200, 201)
    lvm = {"vgname": "vg", "base": f"san:{WWID}"}
    for name, kind, options in (("san", "multipath", {}), ("vmdata", "lvm", lvm)):
        answer = api.write("POST", "/v1/config/storages", {"id": name, "type": kind, "options": options})
        assert answer.status in (200, 201), answer.body
    cell = map_cell(WWID, "degraded", usable=1, reasons=("path-lost",))
    api.observe(with_uses(cell, ["pv:vg"], Guests((Guest("vm", 104, "db1"),), 0, True)))
    guests = {"running": [{"type": "vm", "id": 104, "name": "db1"}], "omitted": 0, "complete": True}
    for path in ("/v1/status", f"/v1/luns/{WWID}"):
        assert api.get(path)["affects"] == [{"node": "n1", "storages": ["vmdata"], "guests": guests}]
    assert "Guest: VM 104 (db1) on n1. Storage: vmdata" in api.get(f"/v1/check?lun={WWID}")["summary"]
    assert api.write("PATCH", "/v1/config/storages/vmdata", {"set": {"nodes": "n9"}}).status == 200
    assert api.get("/v1/status")["affects"] == [{"node": "n1", "storages": [], "guests": guests}]

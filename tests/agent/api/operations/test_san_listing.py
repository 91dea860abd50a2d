"""`GET /v1/san`, `GET /v1/san/luns` and the section of the dump."""

from typing import Any

from tests.agent.cluster.view.san.fake_view import ONE_DOWN, map_cell


def test_the_san_and_the_luns_of_a_part(api: Any) -> None:
    api.observe(map_cell("360001", ONE_DOWN), map_cell("360002", ONE_DOWN))
    document = api.get("/v1/san")
    assert [cause["id"] for cause in document["causes"]] == ["fc:5001438000000001"]
    assert api.get("/v1/dump?sections=san")["san"]["links"] == document["links"]
    assert api.get("/v1/san/luns?part=0x5001438000000001") == {"luns": ["360001", "360002"], "nodes": ["n1"], "subsystems": []}
    assert [api.ask("GET", f"/v1/san/luns{query}").status for query in ("", "?part=nothing")] == [400, 404]

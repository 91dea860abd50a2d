"""The matrix: its rows, filters, pages and versions."""

from typing import Any

import pytest

A = "3624a9370e92ace0b12e941bf000cb4d5"
B = "360014050000000100004000800000000"


def ids(node: Any, query: str = "") -> list[str]:
    return [row["id"] for row in node.get(f"/v1/matrix{query}")["resources"]]


def test_the_matrix_can_be_filtered(shown: Any) -> None:
    wwids = shown.wwids
    assert ids(shown, "?kind=multipath.map") == wwids
    assert ids(shown, "?kind=multipath.apply") == ["config"]
    assert ids(shown, "?state=degraded") == [wwids[3]]
    assert ids(shown, "?state=failed&kind=multipath.map") == [wwids[4]]
    assert ids(shown, f"?resource={wwids[2]}") == [wwids[2]]
    assert ids(shown, "?resource=first") == [wwids[0]]
    assert ids(shown, "?node=n1&kind=multipath.map") == wwids
    assert ids(shown, "?node=n1&state=healthy&kind=multipath.map") == wwids[:3]


@pytest.mark.parametrize(
    "query",
    [
        "kind=floppy",
        "node=n9",
        "state=bogus",
        "limit=0",
        "limit=-1",
        "limit=many",
        "limit=99999",
        f"limit={'9' * 5000}",
        "cursor=%FF%FE",
        "cursor=%C3%A4",
        "cursor=AAA",
        "cursor=AAAA",
    ],
)
def test_an_invalid_query_is_refused(shown: Any, query: str) -> None:
    answer = shown.ask("GET", f"/v1/matrix?{query}")
    assert answer.status == 400 and answer.json["code"] == "malformed", answer


def test_pages_come_in_order_and_survive_changes_in_between(shown: Any, map_cell: Any) -> None:
    wwids = shown.wwids
    first = shown.get("/v1/matrix?kind=multipath.map&limit=2")
    assert [r["id"] for r in first["resources"]] == wwids[:2] and first["next"]
    shown.observe(*[map_cell(w) for w in wwids[2:]])  # the first two rows are removed, including the cursor's row
    second = shown.get(f"/v1/matrix?kind=multipath.map&limit=2&cursor={first['next']}")
    assert [r["id"] for r in second["resources"]] == wwids[2:4]
    third = shown.get(f"/v1/matrix?kind=multipath.map&limit=2&cursor={second['next']}")
    assert [r["id"] for r in third["resources"]] == wwids[4:] and third["next"] is None
    everything, cursor = [], ""
    while cursor is not None:
        page = shown.get(f"/v1/matrix?limit=1{'&cursor=' + cursor if cursor else ''}")
        everything += [(r["kind"], r["id"]) for r in page["resources"]]
        cursor = page["next"]
    assert everything == [(r["kind"], r["id"]) for r in shown.get("/v1/matrix")["resources"]]


def test_an_unchanged_matrix_returns_no_body(shown: Any, map_cell: Any) -> None:
    tag = shown.ask("GET", "/v1/matrix").headers["etag"]
    assert shown.ask("GET", "/v1/matrix", headers={"if-none-match": tag.strip('"')}).status == 304
    same = shown.ask("GET", "/v1/matrix", headers={"if-none-match": tag})
    assert same.status == 304 and same.body == b"" and same.headers["etag"] == tag
    shown.observe(map_cell(A))
    moved = shown.ask("GET", "/v1/matrix", headers={"if-none-match": tag})
    assert moved.status == 200 and moved.headers["etag"] != tag
    assert shown.ask("GET", "/v1/matrix", headers={"if-none-match": tag}).status == 200

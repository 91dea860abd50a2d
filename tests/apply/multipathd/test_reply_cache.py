"""The reply cache: parsing a reply after earlier ones gives the same result as parsing it alone."""

import json
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.multipathd import reply_cache
from apply.multipathd.reply_cache import COMPARE_BATCH, ReplyCache
from apply.multipathd.topology import parse_lun_paths, parse_paths, parse_topology


@given(st.lists(st.dictionaries(st.sampled_from("abc"), st.sampled_from("xy")), max_size=5))
def test_only_unchanged_entries_stay_the_same_object(hosts: list[dict[str, str]]) -> None:
    readings = ReplyCache()
    before: list[object] = []
    for host in hosts:
        maps = json.dumps({"maps": [{"uuid": wwid, "name": word} for wwid, word in host.items()]})
        paths = "".join(f"{wwid}|0:0:0:1|sd{word}|64G|m|S|V,P\n" for wwid, word in host.items())
        topology, seen = readings.read_maps(maps), readings.read_paths(paths)
        assert (topology, seen) == (parse_topology(maps), parse_paths(paths))
        parts: list[object] = [*topology.maps, *seen.values()]
        assert all(new is old for new in parts for old in before if new == old)
        before = parts


def test_only_the_paths_of_a_changed_lun_are_parsed_again(monkeypatch: pytest.MonkeyPatch) -> None:
    readings = ReplyCache()
    before = readings.read_paths("a|0:0:0:1|sda|64G|old|S|V,P\nb|0:0:0:2|sdb|64G|m|S|V,P\n")
    parsed = []
    monkeypatch.setattr(reply_cache, "parse_lun_paths", lambda wwid, lines: parsed.append(wwid) or parse_lun_paths(wwid, lines))
    after = readings.read_paths("a|0:0:0:1|sda|64G|renamed|S|V,P\nb|0:0:0:2|sdb|64G|m|S|V,P\n")
    assert parsed == ["a"]
    assert after["a"] is before["a"] and after["b"] is before["b"]


def printed(maps: list[tuple[str, str]]) -> str:
    listed = ",".join(f'{{\n      "name" : "{name}",\n      "uuid" : "{wwid}"\n   }}' for wwid, name in maps)
    return f'{{\n   "major_version": 0,\n   "minor_version": 1,\n   "maps": [{listed}]\n}}\n'


@given(st.lists(st.lists(st.tuples(st.sampled_from([*"abcd", ""]), st.sampled_from(["x", "yy", 'q"'])), max_size=4), max_size=6))
def test_maps_come_change_and_go(hosts: list[list[tuple[str, str]]]) -> None:
    reader, before = ReplyCache(), parse_topology("")
    for text in map(printed, hosts):
        found = reader.read_maps(text)
        assert found == parse_topology(text) and len(reader._maps.lengths) in (0, len(found.maps))
        assert all(new is old for new in found.maps for old in before.maps if new == old)
        before = found


def test_damage_in_each_place() -> None:
    reader, whole = ReplyCache(), printed([("a", "x"), ("b", "y")])
    for at in range(len(whole) + 1):
        for text in (whole[:at], *(whole[:at] + other + whole[at + 1 :] for other in ("", ",", "a", "\n   }"))):
            assert (reader.read_maps(whole), reader.read_maps(text)) == (parse_topology(whole), parse_topology(text))


def test_the_real_daemon_is_read_map_by_map() -> None:
    texts = (path.read_text() for path in sorted((Path(__file__).parents[2] / "data" / "captures").glob("*/*json*")))
    reader, lists = ReplyCache(), [text for text in texts if '"maps": [{' in text]
    assert lists
    for text in lists:
        assert reader.read_maps(text) == parse_topology(text) and reader._maps.lengths


@given(st.lists(st.tuples(st.integers(0, 3 * COMPARE_BATCH), st.sampled_from([None, "x", "longer"])), max_size=6))
def test_long_lists_change_anywhere(steps: list[tuple[int, str | None]]) -> None:
    reader, maps = ReplyCache(), dict.fromkeys(range(3 * COMPARE_BATCH), "x")
    for number, name in [(0, "x"), *steps]:
        maps[number] = name
        text = printed([(str(wwid), name) for wwid, name in maps.items() if name])
        assert reader.read_maps(text) == parse_topology(text) and reader._maps.lengths

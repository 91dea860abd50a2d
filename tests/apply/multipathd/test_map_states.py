"""Parsing the compact lists of maps and paths."""

from hypothesis import given
from hypothesis import strategies as st

from apply.multipathd.map_states import MapState, MapStates, PathState, parse_map_states, parse_path_states
from apply.multipathd.reply_cache import ReplyCache


def test_maps_and_paths_are_parsed() -> None:
    maps = "361|dm-3|64M|12 sec|0|14|rw|1 queue_if_no_path|a|b\n362|dm-4|1.0G|-|2|0|ro|0|362\n"
    paths = "361|sda|64M|marginal\n361|sdb|0.0K|normal\n|vda|8.0G|normal\n362|sdc|1.0G|\n"
    assert MapStates(parse_map_states(maps), parse_path_states(paths)) == MapStates(
        {
            "361": MapState("a|b", "dm-3", 64 << 20, "12 sec", True, 0, 14, False),
            "362": MapState("362", "dm-4", 1 << 30, "-", False, 2, 0, True),
        },
        {"361": {"sda": PathState(64 << 20, True), "sdb": PathState(0)}, "362": {"sdc": PathState(1 << 30)}},
    )
    assert parse_map_states("ok\n") == parse_path_states("ok\n") == {}


@given(st.lists(st.text(max_size=6), max_size=10).map("|".join))
def test_any_answer_yields_printable_names(answer: str) -> None:
    snapshot = MapStates(parse_map_states(answer), parse_path_states(answer))
    assert all(state.name.isprintable() for state in snapshot.maps.values())
    assert all(device.isprintable() for paths in snapshot.paths.values() for device in paths)


MAP_LINES = ["361|dm-3|64M|on|2|0|rw|0|a", "361|dm-3|64M|off|2|0|rw|0|a", "362|dm-4|1.0G|-|2|0|ro|0|b", "ok", ""]


@given(st.lists(st.lists(st.sampled_from(MAP_LINES), max_size=5).map("\n".join), max_size=6))
def test_cached_maps_do_not_depend_on_earlier_replies(replies: list[str]) -> None:
    cache = ReplyCache()
    for reply in replies:
        assert list(cache.read_map_states(reply).items()) == list(parse_map_states(reply).items())

"""An answer that is read after others says what it says alone."""

import json

from hypothesis import given
from hypothesis import strategies as st

from apply.multipathd.reply_cache import ReplyCache
from apply.multipathd.topology import parse_paths, parse_topology


@given(st.lists(st.dictionaries(st.sampled_from("abc"), st.sampled_from("xy")), max_size=5))
def test_what_is_equal_stays_the_same_object_and_nothing_else_does(hosts: list[dict[str, str]]) -> None:
    readings = ReplyCache()
    before: list[object] = []
    for host in hosts:
        maps = json.dumps({"maps": [{"uuid": wwid, "name": word} for wwid, word in host.items()]})
        paths = "".join(f"{wwid}|0:0:0:1|sd{word}|64G|m|S|V,P\n" for wwid, word in host.items())
        topology, seen = readings.maps.read(maps), readings.paths.read(paths)
        assert (topology, seen) == (parse_topology(maps), parse_paths(paths))
        parts: list[object] = [*topology.maps, *seen.values()]
        assert all(new is old for new in parts for old in before if new == old)
        before = parts

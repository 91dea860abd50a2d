"""What did not change is not worked out again: that makes a poll cheap, and must never show."""

import dataclasses
import itertools
from collections.abc import Mapping
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from apply.config.model import Lun, Storage
from apply.health.expected import Baseline
from apply.health.maps.derive import Memory, derive
from apply.health.maps.view import same_for_health
from apply.health.outcome import ApplyOutcome, ApplyState
from apply.host.path_facts import IscsiPortal, NoFacts
from apply.multipathd.topology import Path, parse_paths
from store.codes.maps import MAP_DIFFERS
from tests.apply.health.maps.views import W, a_map, cell, fc, model, poll, view

IQN = "iqn.2001-05.com.example:a"


class Kernel(NoFacts):
    """A host whose devices may be others at each poll, under the same names."""

    def __init__(self, version: int) -> None:
        self.version = version

    def tokens(self) -> Mapping[str, object]:
        return dict.fromkeys(("sda", "sdb", "sdc"), self.version)

    def iscsi_portal(self, dev: str) -> IscsiPortal | None:
        return IscsiPortal(f"10.0.0.{self.version}", 3260, 1)


def session(dev: str) -> Path:
    return Path(dev, "8:0", "active", "running", "ready", target_wwnn=IQN, host_adapter="10.0.0.9")


MAPS = [
    [],
    [a_map(fc("sda"), fc("sdb"))],
    [a_map(fc("sda"), fc("sdb"))],
    [a_map(fc("sda"), fc("sdb", dm_st="failed"))],
    [a_map(fc("sda"), fc("sdb", chk_st="i/o pending"))],
    [a_map(fc("sda"), fc("sdb"), dm_st="suspend"), a_map(fc("sdc"), wwid="36other")],
    [a_map(session("sda"), session("sdb"))],
    None,
]
LISTS = [
    parse_paths(f"{W}|0:0:0:1|sda|{size}|a|{serial}|V,P\n{W}|1:0:0:1|sdb|64G|a|S1|V,P\n")
    for size, serial in (("64G", "S1"), ("128G", "S1"), ("64G", "S2"))
]
MODELS = [model(), model(min_paths=1), model(learn_window_seconds=60)]
MODELS += [model(Lun(W, expected_paths=4)), model(Lun(W, enabled=False)), model(Lun(W, comment="c", options={"prio": "alua"}))]
MODELS += [
    dataclasses.replace(
        model(),
        storages={"s": Storage("s", "iscsi", wwids=frozenset({W}), options={"multipath": "1", "target": IQN, "portals": "10.0.0.7:3260"})},
    )
]
POLLS = st.fixed_dictionaries(
    {"seconds": st.sampled_from([1.0, 10.0, 31.0])},
    optional={
        "maps": st.sampled_from(MAPS),
        "facts": st.sampled_from([Kernel(1), Kernel(2)]),
        "seen": st.sampled_from(LISTS),
        "model": st.sampled_from(MODELS),
        "sizes": st.sampled_from([{W: 64 << 30}, {W: 128 << 30}]),
        "peer_sizes": st.sampled_from([{W: (2, 2)}, {W: (4, 4)}]),
        "peer_priorities": st.sampled_from([{W: 50}]),
        "sessions": st.sampled_from([frozenset({(IQN, "10.0.0.2:3260")})]),
        "learning": st.booleans(),
        "outcome": st.sampled_from([ApplyOutcome(ApplyState.IN_SYNC, "d", differing=frozenset(found)) for found in ([], [W])]),
    },
)


@given(st.lists(POLLS, max_size=8))
def test_a_poll_with_a_memory_tells_what_one_without_does(polls: list[dict[str, Any]]) -> None:
    """What a poll does not name is as it was at the one before."""
    memory, now = Memory(), 0.0
    present: dict[str, Any] = {"maps": MAPS[1], "facts": Kernel(1), "model": MODELS[0]}
    known: Mapping[str, Baseline] = {}
    for each in polls:
        now += each["seconds"]
        present |= each
        seen = view(present["maps"], now, **{name: value for name, value in present.items() if name not in ("maps", "seconds")})
        found = derive(seen, memory, known)
        anew = derive(seen, dataclasses.replace(memory, sightings={}, told={}), known)
        assert found.cells == anew.cells and found.baselines == anew.baselines
        assert (found.memory.paths, found.memory.shown) == (anew.memory.paths, anew.memory.shown)
        memory, known = found.memory, found.baselines


def test_what_did_not_change_is_the_same_object() -> None:
    there = [a_map(fc("sda"), fc("sdb"))]
    _, second, third = poll(*(view(there, now, model=MODELS[0]) for now in (0.0, 10.0, 20.0)))
    assert cell(third).detail is cell(second).detail
    assert cell(third).observed_at == 1e9 + 20.0


def test_what_apply_finds_of_a_map_that_did_not_change_is_told_at_once() -> None:
    there = [a_map(fc("sda"), fc("sdb"))]
    outcomes = [ApplyOutcome(ApplyState.IN_SYNC, "d", differing=frozenset(found)) for found in ([], [W], [])]
    polls = [view(there, 10.0 * n, model=MODELS[0], outcome=outcome) for n, outcome in enumerate([outcomes[0], *outcomes])]
    assert [MAP_DIFFERS in cell(found).detail["flags"] for found in poll(*polls)] == [False, False, True, False]


def test_from_each_model_to_each_other() -> None:
    for one, other in itertools.product(MODELS, MODELS):
        before = poll(*(view(MAPS[1], model=one) for _ in range(2)))[-1]
        seen = view(MAPS[1], model=other)
        anew = derive(seen, dataclasses.replace(before.memory, told={}), before.baselines).cells
        assert derive(seen, before.memory, before.baselines).cells == anew
        assert anew == before.cells or not same_for_health(one, other)


def test_a_path_that_the_kernel_lacks_is_gone_once_it_has_the_map() -> None:
    class WithMap(NoFacts):
        def tokens(self) -> Mapping[str, object]:
            return {"dm-0": object()}

        def gone(self, dev: str, sysfs: str, wwid: str) -> bool:
            return True

    found = poll(view(MAPS[1]), view(MAPS[1]), view(MAPS[1], facts=WithMap()))
    assert [cell(each).detail["paths"]["visible"] for each in found] == [2, 2, 0]

"""The cache of unchanged map cells, which makes a poll cheap and must never change its result."""

import dataclasses
import itertools
import math
from collections.abc import Mapping
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.cells.apply_outcome import ApplyOutcome, ApplyState
from apply.config.model import Lun, Storage
from apply.health.baseline import Baseline
from apply.health.disk_identity import DiskConfirmation
from apply.health.maps.derive import PollState, derive_map_cells
from apply.health.maps.disk_risks import DiskAcceptance
from apply.health.maps.inputs import HostRules, MapInputs, MapUsage, SickPaths, StuckPaths, WrongPaths, same_for_health
from apply.health.observation import NOT_OBSERVED
from apply.host.path_facts import IscsiPortal, NoFacts
from apply.multipathd.topology import DaemonPath, parse_paths
from store.codes.maps import MAP_DIFFERS
from tests.apply.health.maps.views import W, a_map, cell, fc, model, poll, view, without_timestamps

IQN = "iqn.2001-05.com.example:a"


class Kernel(NoFacts):
    """Device facts in which the same names may refer to different devices at each poll."""

    def __init__(self, version: int) -> None:
        self.version = version

    def cache_tokens(self) -> Mapping[str, object]:
        return dict.fromkeys(("sda", "sdb", "sdc"), self.version)

    def iscsi_portal(self, dev: str) -> IscsiPortal | None:
        return IscsiPortal(f"10.0.0.{self.version}", 3260, 1)


def session(dev: str) -> DaemonPath:
    return DaemonPath(dev, "8:0", "active", "running", "ready", target_wwnn=IQN, host_adapter="10.0.0.9")


MAPS = [
    [],
    [a_map(fc("sda"), fc("sdb"))],
    [a_map(fc("sda"), fc("sdb"))],
    [a_map(fc("sda"), fc("sdb", dm_st="failed"))],
    [a_map(fc("sda"), fc("sdb", chk_st="i/o pending"))],
    [a_map(fc("sda"), fc("sdb"), dm_st="suspend"), a_map(fc("sdc"), wwid="36other")],
    [a_map(session("sda"), session("sdb"))],
    [a_map(fc("sda"))],
    None,
]
LISTS = [
    parse_paths(f"{W}|0:0:0:1|sda|{size}|a|{serial}|V,P\n{W}|1:0:0:1|sdb|64G|a|S1|V,P\n")
    for size, serial in (("64G", "S1"), ("128G", "S1"), ("64G", "S2"))
]
MODELS = [model(), model(min_paths=1), model(learn_window_seconds=60), model(forget_after_days=1)]
MODELS += [model(Lun(W, expected_paths=4)), model(Lun(W, enabled=False)), model(Lun(W, comment="c", options={"prio": "alua"}))]
MODELS += [
    dataclasses.replace(
        model(),
        storages={"s": Storage("s", "iscsi", wwids=frozenset({W}), options={"multipath": "1", "target": IQN, "portals": "10.0.0.7:3260"})},
    )
]
MODELS.insert(-1, dataclasses.replace(model(), defaults={"san_path_err_recovery_time": "5"}))
CHANGES: dict[str, list[Any]] = {
    "maps": MAPS,
    "facts": [Kernel(1), Kernel(2)],
    "lun_paths": [*LISTS, {}],
    "model": MODELS,
    "sizes": [{W: 64 << 30}, {W: 128 << 30}],
    "path_sizes": [{W: {"sda": 32 << 30}}],
    "peer_sizes": [{W: (2, 2)}, {W: (4, 4)}],
    "disk_acceptances": [{W: DiskAcceptance(DiskConfirmation(frozenset({"S1", "S2"})), 32 << 30, "a:1")}],
    "peer_priorities": [{W: 500}],
    "sessions": [((IQN, "10.0.0.7:3260"),)],
    "learning": [False, True],
    "outcome": [ApplyOutcome(ApplyState.IN_SYNC, "d", differing=frozenset(found)) for found in ([], [W])],
    "seconds": [1.0, 10.0, 31.0, 4000.0],
    "set_back": [100.0],
    "node": ["n2"],
    "flap_failures": [1],
    "monitor": [True],
    "planned_paths": [frozenset({"fc:0xb>0xbbbb"})],
    "sick": [{W: SickPaths(slow=frozenset({"fc:0xb>0xbbbb"}))}, {}],
    "usage": [MapUsage({W: in_use}, frozenset({W}), math.inf) for in_use in (False, True)],
    "outside_map": [{W: {"sdc": 128 << 30}}],
}
POLLS = st.fixed_dictionaries({}, optional={name: st.sampled_from(values) for name, values in CHANGES.items()})
REST: list[dict[str, Any]] = [{}] * 3


def compare(polls: list[dict[str, Any]]) -> PollState:
    """Run the polls with and without the cache and compare the results. Inputs that a poll omits keep their previous value."""
    memory, now = PollState(), 0.0
    present: dict[str, Any] = {
        "maps": MAPS[1],
        "facts": Kernel(1),
        "model": MODELS[0],
        "lun_paths": LISTS[0],
        "seconds": 1.0,
        "set_back": 0.0,
    }
    known: Mapping[str, Baseline] = {}
    for each in polls:
        present |= each
        now += present["seconds"]
        seen = view(present["maps"], now, **{name: value for name, value in present.items() if name not in ("maps", "seconds", "set_back")})
        seen = msgspec.structs.replace(seen, wall=seen.wall - present["set_back"])
        found = derive_map_cells(seen, memory, known)
        uncached = derive_map_cells(seen, msgspec.structs.replace(memory, observed=NOT_OBSERVED, cell_cache={}), known)
        assert without_timestamps(found.cells) == without_timestamps(uncached.cells) and found.baselines == uncached.baselines
        memory, known = found.memory, found.baselines
        assert (memory.paths, memory.holds, memory.disks) == (uncached.memory.paths, uncached.memory.holds, uncached.memory.disks)
        if seen.topology is not None:
            assert memory.observed == uncached.memory.observed
            assert {*memory.cell_cache, *memory.disks} == seen.topology.by_wwid.keys()
    return memory


@given(st.lists(st.tuples(POLLS, st.integers(1, 4)), max_size=8))
def test_cached_and_uncached_polls_give_the_same_result(polls: list[tuple[dict[str, Any], int]]) -> None:
    compare([each for each, times in polls for _ in range(times)])


@pytest.mark.slow
def test_each_single_change_reaches_a_cached_map() -> None:
    assert compare(REST).cell_cache[W].expiry == math.inf
    pasts: list[list[dict[str, Any]]] = [
        [],
        [{"model": MODELS[2]}],  # paths wait to be learned
        [{"model": MODELS[3]}, {"maps": MAPS[7]}, {"seconds": 700.0}, {"seconds": 1.0}],  # one waits to be forgotten
        [{"model": MODELS[-1], "maps": MAPS[6]}],
        [{"maps": MAPS[5]}],  # it is suspended
        [{"maps": MAPS[n]} for n in (1, 3, 1, 3, 1, 3, 1)],  # it flaps
        [{"maps": [a_map(fc("sda"), fc("sdb", marginal_st="marginal"))]}, {"maps": MAPS[1]}],
    ]
    for past, (name, values) in itertools.product(pasts, CHANGES.items()):
        for value in values:
            compare([*past, *REST, {name: value}, {}])


VARIATIONS: dict[str, dict[str, Any]] = {
    "wwid": {"maps": [a_map(fc("sda"), fc("sdb"), wwid="36other")], "lun_paths": {}},
    "mpath": {"maps": MAPS[3]},
    "lun": {"model": model(Lun(W, expected_paths=4))},
    "lun_paths": {"lun_paths": LISTS[2]},
    "size": {"sizes": {W: 128 << 30}},
    "peer_priority": {"peer_priorities": {W: 500}},
    "disk_acceptance": {"disk_acceptances": CHANGES["disk_acceptances"][0]},
    "drifted": {"outcome": CHANGES["outcome"][1]},
    "wrong": {"wrong": {W: WrongPaths(("sda",))}},
    "resizing": {"resizing": frozenset({W})},
    "retiring": {"retiring": frozenset({W})},
    "outside_paths": {"outside_paths": {W: {"sdc": "fc:0xc>0xcccc"}}},
    "claimed": {"claimed": {W: frozenset({"sdc"})}},
    "used_directly": {"used_directly": frozenset({"sdc"})},
    "arriving": {"arriving": {W: 1}},
    "prioritizer": {"prioritizers": {W: "rdac"}},
    "stuck": {"stuck": {W: StuckPaths(frozenset({"sda"}))}},
    "access_states": {"access_states": {W: {"sda": "transitioning"}}},
    "settings": {"model": model(min_paths=3)},
    "storages": {"model": MODELS[-1]},
    "planned_paths": {"planned_paths": CHANGES["planned_paths"][0]},
    "recovery_defaults": {"model": MODELS[-2]},
    **{
        name: {name: CHANGES[name][0]}
        for name in ("path_sizes", "outside_map", "peer_sizes", "node", "flap_failures", "learning", "sessions", "monitor", "sick")
    },
}
"""For each field of `MapInputs` and `HostRules`, a change to a poll that varies it."""
DERIVED = ("rules", "detaching", "is_new")
"""The fields that no single input of a poll varies."""


@pytest.mark.parametrize("field", [name for name in (*MapInputs.__struct_fields__, *HostRules.__struct_fields__) if name not in DERIVED])
def test_a_change_of_any_input_gives_the_same_result_with_and_without_the_cache(field: str) -> None:
    assert field in VARIATIONS, f"add a change that varies `{field}` to VARIATIONS"
    [before] = compare(REST).cell_cache.values()
    [after] = compare([*REST, VARIATIONS[field]]).cell_cache.values()
    old, new = ({**msgspec.structs.asdict(entry.inputs), **msgspec.structs.asdict(entry.inputs.rules)} for entry in (before, after))
    assert before.expiry == math.inf, "the cached cell was valid"
    assert old[field] != new[field] and after.cell.observed_at > before.cell.observed_at
    compare([*REST, VARIATIONS[field], *REST])


def test_the_end_of_a_detach_reaches_a_cached_map() -> None:
    unused = {"model": model(Lun("36other")), "monitor": True, "usage": CHANGES["usage"][0]}
    polls = [unused, *REST, {"maps": MAPS[7]}, *REST]
    assert compare(polls).cell_cache[W].cell.reasons == ("detaching",)
    assert "path-lost" in compare([*polls, {"seconds": 60.0}]).cell_cache[W].cell.reasons


def test_a_recovery_time_that_changes_while_a_path_is_marginal_applies() -> None:
    marginal = [a_map(fc("sda"), fc("sdb", marginal_st="marginal"))]
    polls = [view(marginal, now) for now in (0.0, 1.0, 2.0)] + [view(MAPS[1], now, model=MODELS[-2]) for now in (3.0, 4.0, 7.0, 8.0)]
    assert [cell(derived).state for derived in poll(*polls)[-2:]] == ["degraded", "healthy"]


def test_only_comments_and_options_for_multipathd_are_irrelevant_to_health() -> None:
    assert same_for_health(model(), dataclasses.replace(model(Lun(W, comment="c", options={"prio": "alua"})), defaults={"prio": "alua"}))
    others = [model(Lun(W, options={"san_path_err_recovery_time": "5"})), model(Lun("36other")), model(min_paths=1), *MODELS[-2:]]
    assert not any(same_for_health(model(), other) for other in others)


def test_an_unchanged_cell_is_the_same_object() -> None:
    there = [a_map(fc("sda"), fc("sdb"))]
    *_, before, last = poll(*(view(there, now, model=MODELS[0]) for now in (0.0, 10.0, 20.0, 30.0)))
    assert cell(last) is cell(before)


def test_drift_of_an_unchanged_map_is_reported_immediately() -> None:
    there = [a_map(fc("sda"), fc("sdb"))]
    outcomes = [ApplyOutcome(ApplyState.IN_SYNC, "d", differing=frozenset(found)) for found in ([], [W], [])]
    polls = [view(there, 10.0 * n, model=MODELS[0], outcome=outcome) for n, outcome in enumerate([outcomes[0], *outcomes])]
    assert [MAP_DIFFERS in cell(found).detail["flags"] for found in poll(*polls)] == [False, False, True, False]


def test_from_each_model_to_each_other() -> None:
    for one, other in itertools.product(MODELS, MODELS):
        before = poll(*(view(MAPS[1], model=one) for _ in range(2)))[-1]
        seen = view(MAPS[1], model=other)
        uncached = derive_map_cells(seen, msgspec.structs.replace(before.memory, cell_cache={}), before.baselines).cells
        assert derive_map_cells(seen, before.memory, before.baselines).cells == uncached
        assert uncached == before.cells or not same_for_health(one, other)


def test_a_path_that_the_kernel_lacks_is_gone_once_it_has_the_map() -> None:
    class WithMap(NoFacts):
        def cache_tokens(self) -> Mapping[str, object]:
            return {"dm-0": object()}

        def is_removed(self, dev: str, sysfs: str, wwid: str) -> bool:
            return True

    found = poll(view(MAPS[1]), view(MAPS[1]), view(MAPS[1], facts=WithMap()))
    assert [cell(each).detail["paths"]["visible"] for each in found] == [2, 2, 0]

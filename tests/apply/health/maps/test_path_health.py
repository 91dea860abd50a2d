"""The shared derivation, which must give each map the result that it would have as the only map of its host."""

import dataclasses
import math
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from apply.config.expected_nodes import ExpectedNodes
from apply.config.model import Lun, Storage
from apply.health.baseline import Acceptance, Baseline, apply_acceptance
from apply.health.maps import path_health
from apply.health.maps.derive import PollState, derive_map_cells
from apply.health.maps.inputs import PollInputs, SickPaths
from apply.host.path_facts import IscsiPortal, NoFacts
from apply.multipathd.topology import DaemonPath, Map, parse_paths
from tests.apply.health.maps.views import a_map, model, view, without_timestamps

STATES: dict[str, dict[str, Any]] = {
    "up": {},
    "failed": {"dm_st": "failed"},
    "disconnected": {"dm_st": "failed", "host_adapter": "[undef]"},
    "checking": {"chk_st": "i/o pending"},
    "marginal": {"marginal_st": "marginal"},
    "non-optimized": {"pri": 10},
    "other target": {"target_wwnn": "iqn.2001-05.com.example:m"},
    "gone": {},
}
TRAITS = (
    *("unconfigured", "disabled", "min-paths", "no map", "suspended", "grown", "merged", "left out", "resizing", "rescanning"),
    *("slow", "planned", "peers", "session", "storage", "accepted", "accepted for ever"),
)
TARGETS = {"fc": ("",) * 4, "one target": ("a",) * 4, "a target per LUN": ("a", "a1", "z", "b"), "mixed": ("", "z", "A", "a")}
"""The end of each LUN's target name. The names sort on both sides of the other target, and one is the beginning of another."""


class Portals(NoFacts):
    def iscsi_portal(self, dev: str) -> IscsiPortal | None:
        return IscsiPortal("10.0.0.1", 3260, 1)


class Volume(NamedTuple):
    """A LUN with two paths. Without a `target`, it uses Fibre Channel."""

    number: int
    target: str
    states: tuple[str, ...] = ("up", "up")
    traits: frozenset[str] = frozenset()

    @property
    def wwid(self) -> str:
        return f"36001405{self.number}"

    @property
    def iqn(self) -> str:
        return f"iqn.2001-05.com.example:{self.target}"

    @property
    def first_path(self) -> str:
        return f"iscsi:10.0.0.10>10.0.0.1:3260,1,{self.iqn}" if self.target else "fc:0xa0>0xb"

    def map(self) -> Map:
        paths = []
        for port, state in enumerate(self.states):
            fields: dict[str, Any] = {"dev_t": "8:0", "dm_st": "active", "dev_st": "running", "chk_st": "ready", "pri": 50}
            if self.target:
                fields |= {"host_adapter": f"10.0.0.1{port}", "target_wwnn": self.iqn}
            else:
                fields |= {"host_wwpn": f"0xa{port}", "target_wwpn": "0xb"}
            if state != "gone":
                paths.append(DaemonPath(f"sd{self.number}{port}", **fields | STATES[state]))
        state = "suspend" if "suspended" in self.traits else "active"
        return a_map(*paths, wwid=self.wwid, name=f"lun{self.number}", sysfs=f"dm-{self.number}", path_faults=self.number, dm_st=state)

    def listing(self) -> str:
        size, serial = "2.0G" if "grown" in self.traits else "1.0G", "other" if "merged" in self.traits else self.number
        disks = enumerate((f"1.0G|m|{self.number}", f"{size}|m|{serial}"))
        return "".join(f"{self.wwid}|{port}:0:0:{self.number}|sd{self.number}{port}|{disk}|V,P\n" for port, disk in disks)

    def lun(self) -> Lun:
        return Lun(self.wwid, enabled="disabled" not in self.traits, min_paths=1 if "min-paths" in self.traits else None)

    def storage(self) -> Storage:
        return Storage(self.wwid, "iscsi", options={"multipath": "1", "target": self.iqn, "portals": "10.0.0.1:3260,10.0.0.2:3260"})


def inputs(volumes: Sequence[Volume], visible: Sequence[Volume], now: float, window: int) -> PollInputs:
    """Return the poll of a host that has the configuration and the sessions of all `volumes`, and the maps of the `visible` ones."""

    def having(trait: str) -> dict[str, Volume]:
        return {volume.wwid: volume for volume in volumes if trait in volume.traits}

    luns = {volume.wwid: volume.lun() for volume in volumes if "unconfigured" not in volume.traits}
    storages = {wwid: volume.storage() for wwid, volume in having("storage").items()}
    return view(
        [volume.map() for volume in visible if "no map" not in volume.traits],
        now,
        model=dataclasses.replace(model(learn_window_seconds=window), luns=luns, storages=storages),
        expected={volume.wwid: ExpectedNodes(frozenset({"n1"}), "explicit") for volume in visible},
        facts=Portals(),
        flap_failures=2,
        lun_paths=parse_paths("".join(volume.listing() for volume in visible)),
        sizes={volume.wwid: 2**30 for volume in visible},
        outside_map={wwid: {f"sdx{volume.number}": 2**30} for wwid, volume in having("left out").items()},
        resizing=frozenset(having("resizing")),
        rescanning=frozenset(having("rescanning")),
        sick={wwid: SickPaths(frozenset({volume.first_path})) for wwid, volume in having("slow").items()},
        planned_paths=frozenset(volume.first_path for volume in having("planned").values()),
        peer_sizes=dict.fromkeys(having("peers"), (4, 4)),
        sessions=tuple((volume.iqn.lower(), "10.0.0.1:3260") for volume in having("session").values()),
    )


class Host:
    def __init__(self, window: int = 0) -> None:
        self.window, self.memory = window, PollState()
        self.baselines: Mapping[str, Baseline] = {}

    def poll(self, volumes: Sequence[Volume], visible: Sequence[Volume], now: float) -> list[Any]:
        poll, baselines = inputs(volumes, visible, now, self.window), dict(self.baselines)
        for volume in visible:
            for trait in sorted(volume.traits & {"accepted", "accepted for ever"})[:1]:
                acceptance = Acceptance(trait, (volume.first_path,), 1e9 + 1000 if trait == "accepted" else math.inf)
                baselines[volume.wwid] = apply_acceptance(baselines.get(volume.wwid, Baseline()), acceptance, poll.wall)
        derived = derive_map_cells(poll, self.memory, baselines)
        self.memory, self.baselines = derived.memory, derived.baselines
        return without_timestamps(derived.cells)


Step = tuple[set[int], tuple[str, ...], frozenset[str], float]
"""The LUNs that do not change, the new path states and traits of the others, and the seconds until the poll."""
_STATE = st.just("up") | st.sampled_from(sorted(STATES))
STEPS = st.tuples(
    st.sets(st.integers(0, 3)),
    st.tuples(_STATE, _STATE),
    st.frozensets(st.sampled_from(TRAITS), max_size=3),
    st.sampled_from([1.0, 31.0, 700.0]),
)


def step(first: str, *traits: str, unchanged: Sequence[int] = ()) -> Step:
    return set(unchanged), (first, "up"), frozenset(traits), 1.0


@given(st.sampled_from(sorted(TARGETS)), st.sampled_from([0, 30]), st.lists(STEPS, max_size=10))
@example("a target per LUN", 0, [(set(), ("up", "other target"), frozenset(), 1.0)])
@example("a target per LUN", 0, [step("up", "accepted for ever")])
@example("a target per LUN", 0, [step("failed", unchanged=[1]), step("up"), step("disconnected"), step("gone", "session", "storage")])
@example("fc", 0, [step("gone", trait, unchanged=[0]) for trait in TRAITS])
def test_shared_and_separate_derivation_agree(targets: str, window: int, steps: list[Step]) -> None:
    volumes, now = [Volume(*entry) for entry in enumerate(TARGETS[targets])], 0.0
    together, apart = Host(window), [Host(window) for _ in volumes]
    for unchanged, states, traits, seconds in [step("up"), *steps]:
        now += seconds
        volumes = [volume if volume.number in unchanged else volume._replace(states=states, traits=traits) for volume in volumes]
        separate = [cell for host, volume in zip(apart, volumes, strict=True) for cell in host.poll(volumes, [volume], now)]
        assert together.poll(volumes, volumes, now) == separate
        assert together.baselines == {wwid: baseline for host in apart for wwid, baseline in host.baselines.items()}
        assert together.memory.holds == {wwid: holddown for host in apart for wwid, holddown in host.memory.holds.items()}


@pytest.mark.parametrize("targets", ["fc", "one target", "a target per LUN"])
@pytest.mark.parametrize("traits", [(), ("unconfigured",), ("storage", "session", "planned")])
def test_a_failure_of_all_luns_is_derived_once(targets: str, traits: tuple[str, ...], monkeypatch: pytest.MonkeyPatch) -> None:
    host, calls, derive_paths = Host(), [], path_health.derive_paths

    def counting(*arguments: Any) -> path_health.PathHealth:
        calls.append(arguments)
        return derive_paths(*arguments)

    monkeypatch.setattr(path_health, "derive_paths", counting)
    for polls, state in enumerate(("up", "failed", "up", "disconnected", "gone"), 1):
        volumes = [Volume(*entry, (state, "up"), frozenset(traits)) for entry in enumerate(TARGETS[targets])]
        host.poll(volumes, volumes, float(polls))
        assert len(calls) == polls

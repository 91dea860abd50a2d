"""The failure detector, tested with a fake clock."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from gossip.peers.failure_detector import (
    DIRECT_PING_AFTER_MS,
    DIRECT_PING_EVERY_MS,
    LOST_OFFLINE_AFTER_MS,
    LOST_SUSPECT_AFTER_MS,
    MAX_ESCALATED,
    OFFLINE_AFTER_MS,
    PING_AFTER_MS,
    PROCESS_PAUSE_MS,
    SUSPECT_AFTER_MS,
    FailureDetector,
    PeerStatus,
)

TICK = 250
SUSPECT_TICK = -(-SUSPECT_AFTER_MS // TICK) * TICK
"""The first tick at which the silence exceeds the suspicion timeout."""
OFFLINE_TICK = 4_250
"""The tick after the eighth ping. These tests never shorten the tick interval."""


class Watcher:
    """A failure detector with a clock that ticks like the engine's."""

    def __init__(self, *names: str) -> None:
        self.now = 10_000
        self.detector = FailureDetector(self.now)
        self.detector.watch(names, self.now)
        self.pings: list[tuple[int, str]] = []
        self.probes: list[tuple[int, str]] = []
        self.changes: list[tuple[int, str, PeerStatus]] = []

    def record_alive(self, name: str, age_ms: int = 0, *, direct: bool = True) -> bool:
        return self.detector.record_alive(name, self.now, age_ms, direct=direct)

    def run(self, ms: int, *alive: str) -> None:
        """Advance the clock. The members in `alive` show activity at each tick."""
        for _ in range(ms // TICK):
            self.now += TICK
            for name in alive:
                self.record_alive(name)
            self.tick()

    def tick(self) -> None:
        questions = self.detector.tick(self.now)
        self.pings += [(self.now, name) for name in questions.ping]
        self.probes += [(self.now, name) for name in questions.probe]
        self.changes += [(self.now, name, self.detector.status(name)) for name in questions.changed]

    def status(self, name: str = "a") -> PeerStatus:
        return self.detector.status(name)


@pytest.fixture
def watcher() -> Watcher:
    watcher = Watcher("a", "b")
    watcher.record_alive("a")
    watcher.record_alive("b")
    return watcher


def test_a_new_member_is_offline_until_first_contact_and_never_suspect_before() -> None:
    watcher = Watcher("a")
    assert watcher.status() is PeerStatus.OFFLINE
    watcher.run(2_000)
    assert watcher.changes == []
    assert watcher.pings, "it is asked for"
    assert watcher.record_alive("a") is True
    assert watcher.status() is PeerStatus.ONLINE
    assert watcher.record_alive("a") is False


def test_only_listed_members_are_watched(watcher: Watcher) -> None:
    assert watcher.record_alive("z") is False
    assert watcher.status("z") is PeerStatus.OFFLINE
    assert watcher.detector.direct_age_ms("z", watcher.now) is None
    watcher.detector.link_up("z")
    watcher.detector.link_down("z", watcher.now)


def test_updating_the_member_list_preserves_remaining_members(watcher: Watcher) -> None:
    watcher.detector.watch(("a", "c"), watcher.now)
    assert watcher.status("a") is PeerStatus.ONLINE
    assert watcher.status("b") is watcher.status("c") is PeerStatus.OFFLINE


@pytest.mark.parametrize(
    ("silent", "status"),
    [
        (0, PeerStatus.ONLINE),
        (SUSPECT_TICK - TICK, PeerStatus.ONLINE),
        (SUSPECT_TICK, PeerStatus.SUSPECT),
        (OFFLINE_TICK - TICK, PeerStatus.SUSPECT),
        (OFFLINE_TICK, PeerStatus.OFFLINE),
        (10 * OFFLINE_AFTER_MS, PeerStatus.OFFLINE),
    ],
)
def test_status_follows_the_length_of_the_silence(watcher: Watcher, silent: int, status: PeerStatus) -> None:
    watcher.run(silent, "b")
    assert watcher.status() is status
    assert watcher.status("b") is PeerStatus.ONLINE


def test_an_indirectly_reachable_member_is_pinged_until_it_answers_directly(watcher: Watcher) -> None:
    start = watcher.now
    while watcher.now < start + DIRECT_PING_AFTER_MS + 2 * DIRECT_PING_EVERY_MS:
        watcher.now += TICK
        watcher.record_alive("a", direct=False)
        watcher.record_alive("b")
        watcher.tick()
    due = [start + DIRECT_PING_AFTER_MS + n * DIRECT_PING_EVERY_MS for n in range(3)]
    assert watcher.pings == [(at, "a") for at in due] and not watcher.changes and not watcher.probes
    watcher.record_alive("a")
    watcher.run(DIRECT_PING_AFTER_MS - TICK, "b")
    assert {name for at, name in watcher.pings if at > due[-1] and at < due[-1] + PING_AFTER_MS} == set()


def test_silence_leads_to_pings_then_to_probes_then_to_two_changes(watcher: Watcher) -> None:
    start = watcher.now
    watcher.run(12_000, "b")
    assert [t - start for t, name in watcher.pings][:3] == [PING_AFTER_MS, PING_AFTER_MS + 500, PING_AFTER_MS + 750]
    assert {name for _, name in watcher.pings} == {"a"}
    assert watcher.probes == [(start + PING_AFTER_MS + 750, "a"), (start + SUSPECT_TICK, "a")]
    assert watcher.changes == [
        (start + SUSPECT_TICK, "a", PeerStatus.SUSPECT),
        (start + OFFLINE_TICK, "a", PeerStatus.OFFLINE),
    ]
    assert not watcher.detector.verdict_pending and watcher.pings[-1][0] - watcher.pings[-2][0] == 1_000


def test_an_isolated_observer_declares_no_member_offline_early(watcher: Watcher) -> None:
    watcher.run(OFFLINE_AFTER_MS - TICK)
    assert watcher.status("a") is watcher.status("b") is PeerStatus.SUSPECT


def test_many_simultaneously_late_members_are_not_pinged_faster() -> None:
    late = [f"n{n}" for n in range(MAX_ESCALATED + 1)]
    watcher = Watcher("b", *late)
    watcher.run(TICK, "b", *late)
    watcher.run(OFFLINE_AFTER_MS - TICK, "b")
    assert {watcher.status(name) for name in late} == {PeerStatus.SUSPECT}
    assert len(watcher.pings) == 5 * len(late)


def test_the_longer_timeout_of_an_isolated_observer_revives_no_member() -> None:
    watcher = Watcher(*"abcd")
    watcher.run(TICK, *"abcd")
    watcher.run(SUSPECT_TICK, *"bcd")
    watcher.run(OFFLINE_AFTER_MS)
    assert [status for _, name, status in watcher.changes if name == "a"] == [PeerStatus.SUSPECT, PeerStatus.OFFLINE]


@pytest.mark.parametrize(
    ("lost", "status"),
    [
        (LOST_SUSPECT_AFTER_MS - 150, PeerStatus.ONLINE),
        (500, PeerStatus.SUSPECT),
        (LOST_OFFLINE_AFTER_MS - 50, PeerStatus.SUSPECT),
        (2_000, PeerStatus.OFFLINE),
    ],
)
def test_a_lost_link_shortens_the_timeouts(watcher: Watcher, lost: int, status: PeerStatus) -> None:
    watcher.detector.link_down("a", watcher.now)
    watcher.run(lost, "b")
    assert watcher.status() is status
    assert not [t for t, name in watcher.pings if name == "a"], "there is no connection to ping through"


def test_the_detector_ticks_faster_while_a_lost_link_is_undecided(watcher: Watcher) -> None:
    uneasy = [watcher.detector.verdict_pending]
    watcher.detector.link_down("a", watcher.now)
    uneasy.append(watcher.detector.verdict_pending)
    watcher.run(3_000, "b")
    uneasy.append(watcher.detector.verdict_pending)
    assert watcher.status() is PeerStatus.OFFLINE
    assert uneasy == [False, True, False]


def test_a_link_that_returns_in_time_changes_nothing(watcher: Watcher) -> None:
    watcher.detector.link_down("a", watcher.now)
    watcher.run(250, "b")
    watcher.detector.link_up("a")
    watcher.run(1_000, "b")
    assert watcher.changes == []


def test_a_second_loss_does_not_restart_the_clock(watcher: Watcher) -> None:
    watcher.detector.link_down("a", watcher.now)
    watcher.run(1_500, "b")
    watcher.detector.link_down("a", watcher.now)
    watcher.run(500, "b")
    assert watcher.status() is PeerStatus.OFFLINE


@pytest.mark.parametrize(
    ("age", "status"),
    [(0, PeerStatus.ONLINE), (200, PeerStatus.ONLINE), (400, PeerStatus.SUSPECT), (600, PeerStatus.SUSPECT), (5_000, PeerStatus.SUSPECT)],
)
def test_after_a_loss_only_newer_evidence_counts(watcher: Watcher, age: int, status: PeerStatus) -> None:
    """Indirect evidence from before the loss is ignored."""
    watcher.detector.link_down("a", watcher.now)
    watcher.run(500, "b")
    assert watcher.status() is PeerStatus.SUSPECT
    watcher.record_alive("a", age, direct=False)
    watcher.tick()
    assert watcher.status() is status


def test_indirect_evidence_keeps_a_member_online_that_this_node_cannot_reach(watcher: Watcher) -> None:
    watcher.detector.link_down("a", watcher.now)
    for _ in range(20):
        watcher.run(1_000, "b")
        watcher.record_alive("a", 300, direct=False)
        assert watcher.status() is PeerStatus.ONLINE
    watcher.run(OFFLINE_AFTER_MS, "b")
    assert watcher.status() is PeerStatus.OFFLINE


def test_only_direct_evidence_gives_a_direct_age(watcher: Watcher) -> None:
    fresh = Watcher("a")
    fresh.record_alive("a", 100, direct=False)
    assert fresh.detector.direct_age_ms("a", fresh.now) is None
    watcher.run(1_000, "b")
    watcher.record_alive("a", 0, direct=False)
    assert watcher.detector.direct_age_ms("a", watcher.now) == 1_000


def test_old_evidence_never_makes_younger_evidence_older(watcher: Watcher) -> None:
    watcher.record_alive("a", 100_000, direct=False)
    watcher.run(1_000, "b")
    assert watcher.status() is PeerStatus.ONLINE


@pytest.mark.parametrize("pause", [PROCESS_PAUSE_MS + 1, 30_000, 3_600_000])
@pytest.mark.parametrize("linked", [True, False])
def test_a_paused_observer_suspects_no_member(watcher: Watcher, pause: int, linked: bool) -> None:
    watcher.run(1_000, "b")
    if not linked:
        watcher.detector.link_down("a", watcher.now)
    watcher.now += pause
    watcher.tick()
    assert watcher.changes == []
    watcher.run(5_000, "a", "b")
    assert watcher.status("a") is watcher.status("b") is PeerStatus.ONLINE


@pytest.mark.parametrize("heard_first", [True, False])
def test_a_pause_does_not_extend_any_timeout(watcher: Watcher, heard_first: bool) -> None:
    """Queued messages are handled before the first tick. Their times must not be shifted into the future."""
    watcher.now += 60_000
    if heard_first:
        watcher.record_alive("a")
        watcher.record_alive("b")
    watcher.tick()
    watcher.run(OFFLINE_AFTER_MS, "b")
    assert watcher.status() is PeerStatus.OFFLINE
    watcher.detector.link_down("b", watcher.now)
    watcher.run(2_000)
    assert watcher.status("b") is PeerStatus.OFFLINE


def test_an_offline_member_goes_directly_to_online(watcher: Watcher) -> None:
    watcher.run(20_000, "b")
    assert watcher.record_alive("a", SUSPECT_AFTER_MS + 100, direct=False) is False
    watcher.tick()
    assert watcher.status() is PeerStatus.OFFLINE, "old evidence does not make an offline member suspect"
    assert watcher.record_alive("a", 100, direct=False) is True
    assert watcher.status() is PeerStatus.ONLINE


STEPS = st.lists(st.tuples(st.integers(0, 3_000), st.sampled_from(["hear", "old", "down", "up", "tick"])), min_size=1, max_size=40)


@given(STEPS)
def test_status_invariants_hold_for_any_event_sequence(steps: list[tuple[int, str]]) -> None:
    watcher = Watcher("a")
    received = None
    for ms, step in steps:
        watcher.now += ms
        match step:
            case "hear":
                watcher.record_alive("a")
                received = watcher.now
                assert watcher.status() is PeerStatus.ONLINE or watcher.detector._watched["a"].link_lost_ms is not None
            case "old":
                watcher.record_alive("a", 4_000, direct=False)
            case "down":
                watcher.detector.link_down("a", watcher.now)
            case "up":
                watcher.detector.link_up("a")
            case _:
                watcher.tick()
    if received is None:
        assert watcher.status() is PeerStatus.OFFLINE
    watcher.run(OFFLINE_AFTER_MS + TICK)
    assert watcher.status() is PeerStatus.OFFLINE
    watcher.detector.link_up("a")
    assert watcher.record_alive("a")


def test_a_disconnected_member_is_probed_indirectly_before_it_is_suspect(watcher: Watcher) -> None:
    watcher.detector.link_down("a", watcher.now)
    watcher.run(TICK, "a", "b")
    watcher.run(PING_AFTER_MS, "b")
    assert watcher.probes == [(watcher.now, "a")] and not watcher.changes

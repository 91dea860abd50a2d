"""Connectivity reports: observation, debouncing, and the description of broken links between nodes."""

from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.cluster.view.connectivity import (
    MAX_REPORTED_PEERS,
    SILENCE_BASE_MS,
    SILENCE_MAX_EXTRA_MS,
    SILENCE_PER_PEER_MS,
    Connectivity,
    ConnectivityFilter,
    connectivity_cell,
    connectivity_document,
    connectivity_matrix,
    cut_links,
    describe_broken_links,
    observe_connectivity,
    one_way_links,
    read_connectivity,
)
from gossip.peers.failure_detector import DIRECT_PING_AFTER_MS, DIRECT_PING_EVERY_MS, PeerStatus
from store.health.cells import GOSSIP_REACH, Cell

NAMES = ("n1", "n2", "n3", "n4")
some_names = st.frozensets(st.sampled_from(NAMES))
reaches = st.builds(Connectivity, some_names, some_names)


def engine(**peers: tuple[bool, int | None, PeerStatus]) -> Any:
    """Return a fake engine. Each peer is given as (connected, age of its last direct message in ms, status)."""
    return SimpleNamespace(
        peers={name: SimpleNamespace(name=name, up=up, contested=False, guest=False) for name, (up, _, _) in peers.items()},
        failure_detector=SimpleNamespace(status=lambda name: peers[name][2], direct_age_ms=lambda name, _: peers[name][1]),
    )


def test_only_broken_links_to_peers_that_are_not_offline_are_reported() -> None:
    timeout = SILENCE_BASE_MS + 5 * SILENCE_PER_PEER_MS
    found = observe_connectivity(
        engine(
            n2=(True, timeout, PeerStatus.ONLINE),
            n3=(True, timeout + 1, PeerStatus.ONLINE),
            n4=(False, 10, PeerStatus.SUSPECT),
            n5=(False, None, PeerStatus.ONLINE),
            n6=(False, None, PeerStatus.OFFLINE),
        ),
        0,
    )
    assert found == Connectivity(frozenset({"n3", "n5"}), frozenset({"n4", "n5"}))


def test_the_silence_timeout_is_bounded_for_any_number_of_peers() -> None:
    bound = SILENCE_BASE_MS + SILENCE_MAX_EXTRA_MS
    assert bound <= 25_000 and bound - DIRECT_PING_AFTER_MS > 2 * DIRECT_PING_EVERY_MS, "one that is merely quiet was asked twice before"
    peers = {f"n{n}": (True, bound + (n == 7), PeerStatus.ONLINE) for n in range(64)}
    assert observe_connectivity(engine(**peers), 0).unheard == {"n7"}


def test_guest_and_contested_peers_are_ignored() -> None:
    seen = engine(n2=(False, None, PeerStatus.ONLINE), n3=(False, None, PeerStatus.ONLINE))
    seen.peers["n2"].guest = True
    seen.peers["n3"].contested = True
    assert observe_connectivity(seen, 0) == Connectivity()


@given(st.lists(reaches, min_size=1, max_size=12))
def test_only_a_problem_observed_twice_in_a_row_is_reported(found: list[Connectivity]) -> None:
    steady, reported = ConnectivityFilter(), []
    for each in found:
        reported.append(steady.observe(each))
    before = [Connectivity(), *found[:-1]]
    for now, last, reach in zip(found, before, reported, strict=True):
        for field in (0, 1):
            assert now[field] & last[field] <= reach[field] <= now[field] | last[field]


def test_a_flapping_connection_does_not_flap_in_the_report() -> None:
    steady = ConnectivityFilter()
    bad = Connectivity(frozenset({"n2"}), frozenset())
    assert [steady.observe(reach) for reach in (bad, Connectivity(), bad, Connectivity())] == [Connectivity()] * 4
    assert [steady.observe(reach) for reach in (bad, bad, Connectivity(), bad, Connectivity(), Connectivity())] == [
        Connectivity(),
        bad,
        bad,
        bad,
        bad,
        Connectivity(),
    ]


@given(reaches)
def test_connectivity_round_trips_through_a_cell(reach: Connectivity) -> None:
    cell = connectivity_cell(reach, 5.0)
    assert cell.key == (GOSSIP_REACH, "reach") and read_connectivity(cell) == reach
    assert (cell.state == "healthy") is (reach == Connectivity())


def test_a_cell_is_bounded_and_malformed_values_are_ignored() -> None:
    many = frozenset(f"n{n}" for n in range(3000))
    assert len(connectivity_cell(Connectivity(many, many), 0.0).detail["unheard"]) == MAX_REPORTED_PEERS
    assert read_connectivity(None) is None
    assert read_connectivity(Cell(GOSSIP_REACH, "reach", "healthy", detail={"unheard": [1, "n2", None], "unreached": 5})) == Connectivity(
        frozenset({"n2"}), frozenset()
    )


def test_one_way_and_cut_pairs_are_named() -> None:
    reported = {
        "n1": Connectivity(frozenset({"n2"}), frozenset()),
        "n2": Connectivity(frozenset(), frozenset({"n1"})),
        "n3": Connectivity(frozenset({"n4"}), frozenset({"n4"})),
        "n4": Connectivity(frozenset({"n3"}), frozenset()),
        "n5": None,
    }
    assert one_way_links(reported) == [("n2", "n1")]
    assert cut_links(reported) == [("n3", "n4")]
    assert describe_broken_links(reported) == [
        "n2 receives messages from n1, but n1 receives none from n2",
        "n3 and n4 receive no messages from each other",
    ]
    sees = connectivity_matrix(reported, reported, frozenset({"n5"}))
    assert sees["n1"] == {"n1": "self", "n2": "unheard", "n3": "ok", "n4": "ok", "n5": "offline"}
    assert sees["n2"]["n1"] == "unreached" and sees["n3"]["n4"] == "cut" and sees["n5"]["n1"] == "unknown"


def test_a_failed_connection_is_reported_before_any_message_is_missed() -> None:
    reported: dict[str, Connectivity | None] = {
        "n1": Connectivity(frozenset(), frozenset({"n3"})),
        "n2": Connectivity(),
        "n3": Connectivity(),
    }
    assert one_way_links(reported) == [("n1", "n3")] and not cut_links(reported)
    assert describe_broken_links(reported) == ["n1 cannot connect to n3, but receives its messages"]
    nodes: dict[str, dict[str, Any]] = {name: {"state": "online", "age_seconds": 0.0} for name in reported}
    document = connectivity_document(nodes, reported)
    assert document["one_way"] == [{"hears": "n1", "unheard": "n3"}] and document["problems"] == describe_broken_links(reported)
    reported["n3"] = Connectivity(frozenset({"n1"}), frozenset())
    assert describe_broken_links(reported) == ["n1 receives messages from n3, but n3 receives none from n1"]
    reported["n3"] = Connectivity(frozenset(), frozenset({"n1"}))
    assert (
        describe_broken_links(reported) == ["n1 and n3 cannot connect to each other"]
        and not one_way_links(reported)
        and cut_links(reported) == [("n1", "n3")]
    )


@given(st.dictionaries(st.sampled_from(NAMES), st.none() | reaches))
def test_a_pair_is_one_way_or_cut_or_neither(reported: dict[str, Connectivity | None]) -> None:
    one, both = one_way_links(reported), cut_links(reported)
    for a, b in one:
        first, second = reported[a], reported[b]
        assert first is not None and second is not None and b not in first.unheard
        assert a in second.unheard or b in first.unreached
        assert (a, b) not in both and (b, a) not in both and (b, a) not in one
    nodes: dict[str, dict[str, Any]] = {name: {"state": "online", "age_seconds": 0.0} for name in NAMES}
    document = connectivity_document(nodes, reported)
    assert [row["node"] for row in document["nodes"]] == list(NAMES) and len(document["problems"]) == len(one) + len(both)


@pytest.mark.parametrize("field", ["unheard", "unreached"])
def test_a_document_shows_unreported_connectivity_as_unknown(field: str) -> None:
    [row] = connectivity_document({"n1": {"state": "offline", "age_seconds": None}}, {})["nodes"]
    assert row[field] is None and row["sees"] == {"n1": "self"}

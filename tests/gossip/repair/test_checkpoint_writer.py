"""Collecting, catching up by a snapshot and repairing: when each begins, and that only what is durable takes effect."""

from collections.abc import Callable
from typing import Any

import pytest

from gossip.causal_stability import clock_hash
from gossip.events import InstallCheckpoint, Send
from gossip.repair.compactor import COMPACTION_CHECK_MS
from gossip.repair.divergence_monitor import DAMAGE_CHECK_MS, REPAIR_EVERY_MS
from gossip.repair.snapshot_install import SNAPSHOT_BACKOFF_MS
from gossip.wire.messages import Chunk, Digest, Fetch, Ranges
from store.codes.finding import Finding
from store.replica.checkpoint import decode_checkpoint
from store.replica.edits import LATE, SignedEdit, decode_edit
from store.replica.snapshot import make_snapshot

Make = Callable[..., Any]
KEY = "wwid/36000"


def written(scribe: Any, parts: Any, count: int, author: str = "n2") -> list[SignedEdit]:
    made = []
    for number in range(count):
        made.append(scribe.edit(author, {KEY: {"alias": f"lun-{number}"}}, dict(parts.state.replica.registers.clock)))
        parts.commit(made[-1])
    return made


def rebases(parts: Any) -> list[InstallCheckpoint]:
    return [effect for effect in parts.effects() if isinstance(effect, InstallCheckpoint)]


def alarms(parts: Any) -> list[str]:
    return [effect.code for effect in parts.effects() if isinstance(effect, Finding)]


def look(parts: Any) -> list[InstallCheckpoint]:
    """Ten seconds later, what is collected."""
    parts.now += COMPACTION_CHECK_MS
    parts.compactor.maybe_compact(parts.now)
    return rebases(parts)


def all_have_it(parts: Any) -> None:
    for member in parts.members.values():
        parts.state.clocks.record_same_clock(member.actor)


def show(parts: Any, name: str, clock: dict[bytes, int], floor: dict[bytes, int] | None = None) -> Any:
    """The member shows this clock and floor; returns its connection."""
    peer = parts.mesh.by_name[name]
    parts.pull.record_digest(peer, Digest(clock_hash(clock), b"", True, clock, floor or {}))
    return peer


# -- collecting ---------------------------------------------------------------------------------------------------------------


def test_nothing_is_collected_before_all_members_have_it(scribe: Any, parts: Make) -> None:
    p = parts("n2", "n3")
    written(scribe, p, 4)
    p.state.clocks.record_same_clock(p.members["n2"].actor)
    assert not look(p) and p.compactor.stability().blocked_by == ("n3",)
    p.state.clocks.record_same_clock(p.members["n3"].actor)
    (effect,) = look(p)
    assert effect.log is None and len(effect.gone) == 3 and decode_checkpoint(effect.base).floor == p.state.clocks.own


def test_a_collection_takes_effect_when_it_is_durable(scribe: Any, parts: Make) -> None:
    p = parts("n2")
    edits = written(scribe, p, 4)
    all_have_it(p)
    before = p.state.replica.registers.state_hash
    assert look(p) and p.checkpoints.busy
    assert p.state.replica.raw(edits[0].dot) and not p.state.replica.stable_clock
    assert not look(p), "one at a time"
    p.checkpoints.on_installed()
    assert not p.checkpoints.busy and p.state.replica.raw(edits[0].dot) is None and p.state.replica.raw(edits[3].dot)
    assert p.state.replica.registers.state_hash == before and p.state.replica.stable_clock == p.state.clocks.own
    assert (p.state.counters["collections"], p.state.counters["edits_collected"]) == (1, 3)
    assert not look(p), "there is nothing more"


def test_one_that_fails_leaves_everything_as_it_was_and_is_tried_again(scribe: Any, parts: Make) -> None:
    p = parts("n2")
    edits = written(scribe, p, 4)
    all_have_it(p)
    assert look(p)
    p.checkpoints.on_failed()
    assert p.state.replica.raw(edits[0].dot) and not p.state.counters["collections"]
    assert look(p)


def test_nothing_is_collected_beside_a_commit_or_a_transfer(scribe: Any, parts: Make) -> None:
    p = parts("n2")
    written(scribe, p, 4)
    all_have_it(p)
    p.intake.in_flight = (scribe.edit("n2", {KEY: None}, dict(p.state.clocks.own)),)
    assert not look(p)
    p.intake.in_flight = ()
    assert look(p)


# -- catching up by a snapshot --------------------------------------------------------------------------------------------------


def beyond(scribe: Any, parts: Make, **options: Any) -> tuple[Any, Any]:
    """n1, and a server (by itself: n1 as it is elsewhere) that has written and collected since; both know n2 and n3."""
    server = parts("n2", "n3")
    written(scribe, server, 5)
    all_have_it(server)
    look(server)
    server.checkpoints.on_installed()
    client = parts("n2", "n3", **options)
    client.open("n2")
    client.open("n3")
    return client, server


def transfer(client: Any, server: Any, fetch: Fetch, *, carrier: str = "n2") -> None:
    """Everything that is asked for is answered."""
    waiting = [fetch]
    asker = server.open("n3")
    while waiting:
        server.snapshots.on_fetch(asker, waiting.pop(0), server.now)
        for _, chunk in server.sent(Chunk):
            effects = len(client.state.effects)
            client.snapshots.on_chunk(client.mesh.by_name[carrier], chunk, client.now)
            waiting += [e.message for e in client.state.effects[effects:] if isinstance(e, Send) and isinstance(e.message, Fetch)]


def test_a_floor_within_reach_asks_for_nothing(scribe: Any, parts: Make) -> None:
    p = parts("n2", "n3")
    p.open("n2")
    p.open("n3")
    assert not p.snapshots.fetch_if_behind(show(p, "n2", p.clock, p.clock), p.now)
    assert not p.sent(Fetch) and not p.pull.suspended


def test_a_floor_beyond_it_needs_a_witness(scribe: Any, parts: Make) -> None:
    client, server = beyond(scribe, parts)
    peer = show(client, "n2", dict(server.state.clocks.own), dict(server.state.replica.stable_clock))
    assert not client.snapshots.fetch_if_behind(peer, client.now) and not client.sent(Fetch)
    show(client, "n3", dict(server.state.clocks.own))
    assert client.snapshots.fetch_if_behind(peer, client.now)
    assert [names for names, _ in client.sent(Fetch)] == [("n2",)]
    assert client.pull.suspended and client.snapshots.source == "n2"


def test_a_node_whose_guard_says_that_it_was_restored_needs_none(scribe: Any, parts: Make) -> None:
    client, server = beyond(scribe, parts, restored=True)
    peer = show(client, "n2", dict(server.state.clocks.own), dict(server.state.replica.stable_clock))
    assert client.snapshots.fetch_if_behind(peer, client.now)
    ((_, fetch),) = client.sent(Fetch)
    transfer(client, server, fetch)
    assert rebases(client)
    client.checkpoints.on_installed()
    assert client.state.clocks.own == server.state.clocks.own


def test_a_snapshot_takes_effect_when_it_is_durable_and_until_then_nobody_is_sent_edits(scribe: Any, parts: Make) -> None:
    client, server = beyond(scribe, parts)
    peer = show(client, "n2", dict(server.state.clocks.own), dict(server.state.replica.stable_clock))
    show(client, "n3", dict(server.state.clocks.own))
    client.snapshots.fetch_if_behind(peer, client.now)
    ((_, fetch),) = client.sent(Fetch)
    transfer(client, server, fetch)
    (effect,) = rebases(client)
    assert effect.log is not None and client.checkpoints.busy and client.pull.suspended
    assert client.state.replica.registers.value(KEY) is None
    client.checkpoints.on_installed()
    assert client.state.replica.registers.value(KEY) == {"alias": "lun-4"} and client.state.clocks.own == server.state.clocks.own
    assert KEY in client.checkpoints.changed_keys and not client.checkpoints.late_edits
    client.snapshots.tick(client.now)
    assert not client.pull.suspended and client.state.counters["snapshots_taken"] == 1


def test_what_only_the_client_had_written_comes_late_as_another_actor(scribe: Any, parts: Make) -> None:
    client, server = beyond(scribe, parts, restored=True)
    unseen = scribe.edit("n1", {KEY: {"alias": "unseen"}}, client.clock, life="here")
    client.commit(unseen)
    peer = show(client, "n2", dict(server.state.clocks.own), dict(server.state.replica.stable_clock))
    client.snapshots.fetch_if_behind(peer, client.now)
    ((_, fetch),) = client.sent(Fetch)
    transfer(client, server, fetch)
    effects = client.effects()
    assert "late-edits" in [e.code for e in effects if isinstance(e, Finding)]
    ((rebase),) = [e for e in effects if isinstance(e, InstallCheckpoint)]
    (late,) = client.checkpoints.late_edits
    assert late.edit.kind == LATE and late.dot.actor != unseen.dot.actor and late.edit.owner == unseen.edit.owner
    assert rebase.log and decode_edit(rebase.log[-1]).dot == late.dot
    client.checkpoints.on_installed()
    values = [s.value for s in client.state.replica.registers.siblings(KEY)]
    assert sorted(map(str, values)) == ["{'alias': 'lun-4'}", "{'alias': 'unseen'}"], "it stands beside what the others did"


def test_late_edits_of_a_failed_installation_are_discarded(scribe: Any, parts: Make) -> None:
    """They are not durable, so the next checkpoint must not push them."""
    client, server = beyond(scribe, parts, restored=True)
    client.commit(scribe.edit("n1", {KEY: {"alias": "unseen"}}, client.clock, life="here"))
    peer = show(client, "n2", dict(server.state.clocks.own), dict(server.state.replica.stable_clock))
    client.snapshots.fetch_if_behind(peer, client.now)
    ((_, fetch),) = client.sent(Fetch)
    transfer(client, server, fetch)
    assert client.checkpoints.late_edits
    client.checkpoints.on_failed()
    assert not client.checkpoints.late_edits


@pytest.mark.parametrize("damage", ["garbage", "forged", "floor"])
def test_a_snapshot_that_cannot_be_believed_changes_nothing(scribe: Any, parts: Make, damage: str) -> None:
    client, server = beyond(scribe, parts)
    show(client, "n3", dict(server.state.clocks.own))
    peer = show(client, "n2", dict(server.state.clocks.own), dict(server.state.replica.stable_clock))
    client.snapshots.fetch_if_behind(peer, client.now)
    ((_, fetch),) = client.sent(Fetch)
    data = make_snapshot(server.state.replica)
    if damage == "floor":  # more is left out than anybody confirms by then
        show(client, "n3", client.clock)
        show(client, "n2", client.clock)
    else:
        bad = b"no snapshot" if damage == "garbage" else data.replace(b"lun-4", b"lun-5")
        server.snapshots._server._make = lambda: bad
    transfer(client, server, fetch)
    assert "snapshot-refused" in alarms(client) and client.state.counters["snapshots_refused"] == 1
    assert not client.checkpoints.busy and client.state.clocks.own == client.clock
    assert client.snapshots.fetch_if_behind(
        show(client, "n2", dict(server.state.clocks.own), dict(server.state.replica.stable_clock)), client.now
    ) is (damage != "floor")
    assert not client.sent(Fetch), "it is not asked again so soon"


def test_a_peer_that_led_to_nothing_is_asked_again_later(scribe: Any, parts: Make) -> None:
    client, server = beyond(scribe, parts)
    show(client, "n3", dict(server.state.clocks.own))
    peer = show(client, "n2", dict(server.state.clocks.own), dict(server.state.replica.stable_clock))
    peer.distrusted_until = client.now + SNAPSHOT_BACKOFF_MS
    assert client.snapshots.fetch_if_behind(peer, client.now) and not client.sent(Fetch)
    assert client.snapshots.fetch_if_behind(peer, client.now + SNAPSHOT_BACKOFF_MS) and client.sent(Fetch)


def test_who_does_not_answer_is_given_up(scribe: Any, parts: Make) -> None:
    client, server = beyond(scribe, parts)
    show(client, "n3", dict(server.state.clocks.own))
    peer = show(client, "n2", dict(server.state.clocks.own), dict(server.state.replica.stable_clock))
    client.snapshots.fetch_if_behind(peer, client.now)
    asked = 0
    while client.snapshots.source and asked < 100:
        client.now += 1_000
        client.snapshots.tick(client.now)
        asked += len(client.sent(Fetch))
    assert 1 < asked < 100 and not client.pull.suspended, "asked again and again, then no more"
    assert peer.distrusted_until > client.now


def test_a_node_serves_no_snapshot_while_it_takes_one_and_none_to_who_is_no_member(scribe: Any, parts: Make) -> None:
    p = parts("n2")
    peer = p.open("n2")
    p.pull.suspended = True
    p.snapshots.on_fetch(peer, Fetch(b"", 0), p.now)
    p.pull.suspended, peer.contested = False, True
    p.snapshots.on_fetch(peer, Fetch(b"", 0), p.now)
    assert not p.sent(Chunk)
    peer.contested = False
    p.snapshots.on_fetch(peer, Fetch(b"", 0), p.now)
    assert len(p.sent(Chunk)) == 1


# -- divergence -------------------------------------------------------------------------------------------------------------------


def test_a_peer_in_the_same_state_agrees(parts: Make) -> None:
    p = parts("n2")
    p.divergence.compare(p.open("n2"), p.state.replica.registers.state_hash, p.now)
    assert not p.divergence.diverged and not p.effects()


def test_a_state_that_was_wrong_in_memory_is_worked_out_anew(scribe: Any, parts: Make) -> None:
    p = parts("n2")
    peer = p.open("n2")
    written(scribe, p, 2)
    right = p.state.replica.registers.state_hash
    p.state.replica.registers._hash ^= 1
    p.divergence.compare(peer, right, p.now)
    assert p.state.replica.registers.state_hash == right and KEY in p.checkpoints.changed_keys
    assert p.state.counters["states_refolded"] == 1 and not p.sent(Ranges)
    p.divergence.compare(peer, right, p.now)
    assert not p.divergence.diverged


def test_another_state_is_told_once_and_looked_into_now_and_then(parts: Make) -> None:
    p = parts("n2", "n3")
    peer, other = p.open("n2"), p.open("n3")
    p.divergence.compare(peer, b"o" * 32, p.now)
    effects = p.effects()
    assert [e.code for e in effects if isinstance(e, Finding)] == ["diverged"] and p.divergence.diverged == {"n2"}
    assert sum(isinstance(e, Send) and isinstance(e.message, Ranges) for e in effects) == 1
    for ms in range(0, REPAIR_EVERY_MS, 1_000):
        p.divergence.compare(peer, b"o" * 32, p.now + ms)
    assert not p.effects()
    p.divergence.compare(other, b"p" * 32, p.now + REPAIR_EVERY_MS)
    assert p.divergence.diverged == {"n2", "n3"} and [names for names, _ in p.sent(Ranges)] == [("n3",)]


def checks_of(p: Any, monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """The seconds from now at which all signatures are checked."""
    seconds: list[int] = []
    start = p.now
    monkeypatch.setattr(p.divergence, "_find_damage", lambda: seconds.append((p.now - start) // 1000))
    return seconds


def test_a_peer_that_differs_by_turns_causes_ever_fewer_checks_and_delays_nobodys(parts: Make, monkeypatch: pytest.MonkeyPatch) -> None:
    p = parts("n2", "n3")
    peer, other, checks = p.open("n2"), p.open("n3"), checks_of(p, monkeypatch)
    for _ in range(250):
        p.divergence.compare(peer, b"o" * 32, p.now)
        p.divergence.compare(peer, p.state.replica.registers.state_hash, p.now)
        p.now += DAMAGE_CHECK_MS
    p.divergence.compare(other, b"o" * 32, p.now)
    assert checks == [0, 30, 90, 210, 450, 930, 1890, 3810, 7410, 7500]


def test_a_check_that_was_too_soon_is_made_later_and_once(parts: Make, monkeypatch: pytest.MonkeyPatch) -> None:
    p = parts("n2", "n3")
    peers, checks = (p.open("n2"), p.open("n3")), checks_of(p, monkeypatch)
    for _ in range(5):
        for peer in peers:
            p.divergence.compare(peer, b"o" * 32, p.now)
        p.now += DAMAGE_CHECK_MS
    assert checks == [0, 30]


def damaged(scribe: Any, parts: Make) -> tuple[Any, Any]:
    """Two nodes with one clock, the second of which has lost a value and has another in its place."""
    sound, other = parts("n2", "n3"), parts("n2", "n3")
    (signed,) = written(scribe, sound, 1)
    other.commit(signed)
    fold = other.state.replica.registers
    fold._siblings[KEY] = (fold._siblings[KEY][0]._replace(value={"alias": "damaged"}),)
    return sound, other


def compared(sound: Any, other: Any) -> list[str]:
    """The first asks the second, which it takes for n2, until it knows; its alarms."""
    there, here = sound.open("n2"), other.open("n3")
    told: list[str] = []
    sound.divergence.compare(there, b"o" * 32, sound.now)
    while True:
        effects = sound.effects()
        told += [effect.code for effect in effects if isinstance(effect, Finding)]
        questions = [effect.message for effect in effects if isinstance(effect, Send) and isinstance(effect.message, Ranges)]
        if not questions:
            return told
        for question in questions:
            other.divergence.on_ranges(here, question, other.now)
        for _, reply in other.sent(Ranges):
            sound.divergence.on_ranges(there, reply, sound.now)


def test_what_is_frozen_is_so_until_nobody_differs(scribe: Any, parts: Make) -> None:
    p, other = damaged(scribe, parts)
    assert compared(p, other) == ["diverged", "frozen"]
    assert p.divergence.in_doubt
    assert p.divergence.frozen == {KEY} and p.state.replica.registers.value(KEY) == {"alias": "lun-0"}, "nothing is taken over"
    p.divergence.compare(p.mesh.by_name["n2"], p.state.replica.registers.state_hash, p.now)
    assert not p.divergence.frozen and not p.divergence.diverged


def test_who_agrees_with_another_is_not_the_one_to_stand_still(scribe: Any, parts: Make) -> None:
    p, other = damaged(scribe, parts)
    p.divergence.compare(p.open("n3"), p.state.replica.registers.state_hash, p.now)
    assert compared(p, other) == ["diverged"]
    assert not p.divergence.frozen and p.divergence.diverged == {"n2"} and not p.divergence.in_doubt

"""Compaction, snapshot installation and repair: when each starts, and that each takes effect only once it is durable."""

from collections.abc import Callable
from typing import Any

import pytest

from gossip.causal_stability import clock_hash
from gossip.events import InstallCheckpoint, Send
from gossip.peers.peer import SESSION_TAKEOVER_MS
from gossip.repair.compactor import COMPACTION_CHECK_MS
from gossip.repair.divergence_monitor import DAMAGE_CHECK_MS, REPAIR_EVERY_MS
from gossip.repair.snapshot_install import SNAPSHOT_BACKOFF_MS
from gossip.wire.messages import Chunk, Digest, Fetch, Ranges
from store.codes.finding import Finding
from store.replica.auth.members import retirement_value
from store.replica.checkpoint import decode_checkpoint
from store.replica.edits import LATE, SignedEdit, decode_edit
from store.replica.feature_level import LEVEL_KEY, TRUST_LEVEL, level_value
from store.replica.snapshot import make_snapshot
from tests.support.edits import Scribe

Make = Callable[..., Any]
KEY = "wwid/36000"


def commit_edits(parts: Any, count: int, author: str = "n2") -> list[SignedEdit]:
    made = []
    for number in range(count):
        made.append(Scribe.edit(author, {KEY: {"alias": f"lun-{number}"}}, dict(parts.state.replica.registers.clock)))
        parts.commit(made[-1])
    return made


def checkpoint_requests(parts: Any) -> list[InstallCheckpoint]:
    return [effect for effect in parts.effects() if isinstance(effect, InstallCheckpoint)]


def alarms(parts: Any) -> list[str]:
    return [effect.code for effect in parts.effects() if isinstance(effect, Finding)]


def check_compaction(parts: Any) -> list[InstallCheckpoint]:
    """Advance to the next compaction check and return the checkpoints that it requests."""
    parts.now += COMPACTION_CHECK_MS
    parts.compactor.maybe_compact(parts.now)
    return checkpoint_requests(parts)


def all_have_it(parts: Any) -> None:
    for member in parts.members.values():
        parts.state.clocks.record_same_clock(member.actor)


def receive_digest(parts: Any, name: str, clock: dict[bytes, int], floor: dict[bytes, int] | None = None) -> Any:
    """Receive a digest with this clock and stable clock from the member, and return its peer."""
    peer = parts.mesh.by_name[name]
    parts.pull.record_digest(peer, Digest(clock_hash(clock), b"", True, clock, floor or {}))
    return peer


# -- compaction --------------------------------------------------------------------------------------------------------


def test_nothing_is_compacted_before_all_members_have_it(parts: Make) -> None:
    p = parts("n2", "n3")
    commit_edits(p, 4)
    p.state.clocks.record_same_clock(p.members["n2"].actor)
    assert not check_compaction(p) and p.compactor.stability().blocked_by == ("n3",)
    p.state.clocks.record_same_clock(p.members["n3"].actor)
    (effect,) = check_compaction(p)
    assert effect.log is None and len(effect.gone) == 3 and decode_checkpoint(effect.base).floor == p.state.clocks.own


def test_a_compaction_takes_effect_when_it_is_durable(parts: Make) -> None:
    p = parts("n2")
    edits = commit_edits(p, 4)
    all_have_it(p)
    before = p.state.replica.registers.state_hash
    assert check_compaction(p) and p.checkpoints.busy
    assert p.state.replica.raw(edits[0].dot) and not p.state.replica.stable_clock
    assert not check_compaction(p), "one at a time"
    p.checkpoints.on_installed()
    assert not p.checkpoints.busy and p.state.replica.raw(edits[0].dot) is None and p.state.replica.raw(edits[3].dot)
    assert p.state.replica.registers.state_hash == before and p.state.replica.stable_clock == p.state.clocks.own
    assert (p.state.counters["collections"], p.state.counters["edits_collected"]) == (1, 3)
    assert not check_compaction(p), "there is nothing more"


def test_a_failed_compaction_changes_nothing_and_is_retried(parts: Make) -> None:
    p = parts("n2")
    edits = commit_edits(p, 4)
    all_have_it(p)
    assert check_compaction(p)
    p.checkpoints.on_failed()
    assert p.state.replica.raw(edits[0].dot) and not p.state.counters["collections"]
    assert check_compaction(p)


def test_nothing_is_compacted_during_a_commit_or_a_transfer(parts: Make) -> None:
    p = parts("n2")
    commit_edits(p, 4)
    all_have_it(p)
    p.holdback.in_flight = (Scribe.edit("n2", {KEY: None}, dict(p.state.clocks.own)),)
    assert not check_compaction(p)
    p.holdback.in_flight = ()
    assert check_compaction(p)


# -- catching up by a snapshot --------------------------------------------------------------------------------------------------


def client_and_server(parts: Make, **options: Any) -> tuple[Any, Any]:
    """Return a client and a server, both built as n1 with peers n2 and n3. The server has written and compacted further edits."""
    server = parts("n2", "n3")
    commit_edits(server, 5)
    all_have_it(server)
    check_compaction(server)
    server.checkpoints.on_installed()
    client = parts("n2", "n3", **options)
    client.open("n2")
    client.open("n3")
    return client, server


def transfer(client: Any, server: Any, fetch: Fetch, *, carrier: str = "n2") -> None:
    """Answer all fetch requests of the client."""
    waiting = [fetch]
    asker = server.open("n3")
    while waiting:
        server.snapshots.on_fetch(asker, waiting.pop(0), server.now)
        for _, chunk in server.sent(Chunk):
            effects = len(client.state.effects)
            client.snapshots.on_chunk(client.mesh.by_name[carrier], chunk, client.now)
            waiting += [e.message for e in client.state.effects[effects:] if isinstance(e, Send) and isinstance(e.message, Fetch)]


def test_a_covered_stable_clock_needs_no_snapshot(parts: Make) -> None:
    p = parts("n2", "n3")
    p.open("n2")
    p.open("n3")
    assert not p.snapshots.fetch_if_behind(receive_digest(p, "n2", p.clock, p.clock), p.now)
    assert not p.sent(Fetch) and not p.pull.suspended


def test_a_stable_clock_ahead_of_this_node_needs_a_witness(parts: Make) -> None:
    client, server = client_and_server(parts)
    peer = receive_digest(client, "n2", dict(server.state.clocks.own), dict(server.state.replica.stable_clock))
    assert not client.snapshots.fetch_if_behind(peer, client.now) and not client.sent(Fetch)
    receive_digest(client, "n3", dict(server.state.clocks.own))
    assert client.snapshots.fetch_if_behind(peer, client.now)
    assert [names for names, _ in client.sent(Fetch)] == [("n2",)]
    assert client.pull.suspended and client.snapshots.source == "n2"


def test_a_node_that_knows_it_was_restored_needs_no_witness(parts: Make) -> None:
    client, server = client_and_server(parts, restored=True)
    peer = receive_digest(client, "n2", dict(server.state.clocks.own), dict(server.state.replica.stable_clock))
    assert client.snapshots.fetch_if_behind(peer, client.now)
    ((_, fetch),) = client.sent(Fetch)
    transfer(client, server, fetch)
    assert checkpoint_requests(client)
    client.checkpoints.on_installed()
    assert client.state.clocks.own == server.state.clocks.own


def test_a_snapshot_takes_effect_when_it_is_durable_and_no_edits_are_sent_until_then(parts: Make) -> None:
    client, server = client_and_server(parts)
    peer = receive_digest(client, "n2", dict(server.state.clocks.own), dict(server.state.replica.stable_clock))
    receive_digest(client, "n3", dict(server.state.clocks.own))
    client.snapshots.fetch_if_behind(peer, client.now)
    ((_, fetch),) = client.sent(Fetch)
    transfer(client, server, fetch)
    (effect,) = checkpoint_requests(client)
    assert effect.log is not None and client.checkpoints.busy and client.pull.suspended
    assert client.state.replica.registers.value(KEY) is None
    client.checkpoints.on_installed()
    assert client.state.replica.registers.value(KEY) == {"alias": "lun-4"} and client.state.clocks.own == server.state.clocks.own
    assert KEY in client.checkpoints.changed_keys and not client.checkpoints.late_edits
    client.snapshots.tick(client.now)
    assert not client.pull.suspended and client.state.counters["snapshots_taken"] == 1


def test_unreplicated_edits_are_rewritten_as_late_edits_of_a_new_actor(parts: Make) -> None:
    client, server = client_and_server(parts, restored=True)
    unseen = Scribe.edit("n1", {KEY: {"alias": "unseen"}}, client.clock, life="here")
    client.commit(unseen)
    peer = receive_digest(client, "n2", dict(server.state.clocks.own), dict(server.state.replica.stable_clock))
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
    assert sorted(map(str, values)) == ["{'alias': 'lun-4'}", "{'alias': 'unseen'}"], "it conflicts with the other nodes' edits"


def test_late_edits_of_a_failed_installation_are_discarded(parts: Make) -> None:
    """They are not durable, so the next checkpoint must not push them."""
    client, server = client_and_server(parts, restored=True)
    client.commit(Scribe.edit("n1", {KEY: {"alias": "unseen"}}, client.clock, life="here"))
    peer = receive_digest(client, "n2", dict(server.state.clocks.own), dict(server.state.replica.stable_clock))
    client.snapshots.fetch_if_behind(peer, client.now)
    ((_, fetch),) = client.sent(Fetch)
    transfer(client, server, fetch)
    assert client.checkpoints.late_edits
    client.checkpoints.on_failed()
    assert not client.checkpoints.late_edits


@pytest.mark.parametrize("damage", ["garbage", "forged", "floor"])
def test_an_untrusted_snapshot_changes_nothing(parts: Make, damage: str) -> None:
    client, server = client_and_server(parts)
    receive_digest(client, "n3", dict(server.state.clocks.own))
    peer = receive_digest(client, "n2", dict(server.state.clocks.own), dict(server.state.replica.stable_clock))
    client.snapshots.fetch_if_behind(peer, client.now)
    ((_, fetch),) = client.sent(Fetch)
    data = make_snapshot(server.state.replica)
    if damage == "floor":  # the snapshot omits more than any witness has confirmed
        receive_digest(client, "n3", client.clock)
        receive_digest(client, "n2", client.clock)
    else:
        bad = b"no snapshot" if damage == "garbage" else data.replace(b"lun-4", b"lun-5")
        server.snapshots._server._make = lambda: bad
    transfer(client, server, fetch)
    assert "snapshot-refused" in alarms(client) and client.state.counters["snapshots_refused"] == 1
    assert not client.checkpoints.busy and client.state.clocks.own == client.clock
    assert client.snapshots.fetch_if_behind(
        receive_digest(client, "n2", dict(server.state.clocks.own), dict(server.state.replica.stable_clock)), client.now
    ) is (damage != "floor")
    assert not client.sent(Fetch), "it is not asked again so soon"


def test_a_peer_whose_transfer_failed_is_asked_again_later(parts: Make) -> None:
    client, server = client_and_server(parts)
    receive_digest(client, "n3", dict(server.state.clocks.own))
    peer = receive_digest(client, "n2", dict(server.state.clocks.own), dict(server.state.replica.stable_clock))
    peer.distrusted_until = client.now + SNAPSHOT_BACKOFF_MS
    assert client.snapshots.fetch_if_behind(peer, client.now) and not client.sent(Fetch)
    assert client.snapshots.fetch_if_behind(peer, client.now + SNAPSHOT_BACKOFF_MS) and client.sent(Fetch)


def test_a_transfer_from_a_silent_peer_is_abandoned(parts: Make) -> None:
    client, server = client_and_server(parts)
    receive_digest(client, "n3", dict(server.state.clocks.own))
    peer = receive_digest(client, "n2", dict(server.state.clocks.own), dict(server.state.replica.stable_clock))
    client.snapshots.fetch_if_behind(peer, client.now)
    asked = 0
    while client.snapshots.source and asked < 100:
        client.now += 1_000
        client.snapshots.tick(client.now)
        asked += len(client.sent(Fetch))
    assert 1 < asked < 100 and not client.pull.suspended, "asked again and again, then no more"
    assert peer.distrusted_until > client.now


def test_no_snapshot_is_served_during_an_installation_or_to_a_non_member(parts: Make) -> None:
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


def test_a_state_corrupted_in_memory_is_rebuilt(parts: Make) -> None:
    p = parts("n2")
    peer = p.open("n2")
    commit_edits(p, 2)
    right = p.state.replica.registers.state_hash
    p.state.replica.registers._hash ^= 1
    p.divergence.compare(peer, right, p.now)
    assert p.state.replica.registers.state_hash == right and KEY in p.checkpoints.changed_keys
    assert p.state.counters["states_refolded"] == 1 and not p.sent(Ranges)
    p.divergence.compare(peer, right, p.now)
    assert not p.divergence.diverged


def test_a_divergence_is_reported_once_and_investigated_periodically(parts: Make) -> None:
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


def record_signature_checks(p: Any, monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """Return a list that collects the times of full signature checks, in seconds from now."""
    seconds: list[int] = []
    start = p.now
    monkeypatch.setattr(p.divergence, "_find_damage", lambda: seconds.append((p.now - start) // 1000))
    return seconds


def test_a_flapping_divergence_backs_off_without_delaying_checks_for_other_peers(parts: Make, monkeypatch: pytest.MonkeyPatch) -> None:
    p = parts("n2", "n3")
    peer, other, checks = p.open("n2"), p.open("n3"), record_signature_checks(p, monkeypatch)
    for _ in range(250):
        p.divergence.compare(peer, b"o" * 32, p.now)
        p.divergence.compare(peer, p.state.replica.registers.state_hash, p.now)
        p.now += DAMAGE_CHECK_MS
    p.divergence.compare(other, b"o" * 32, p.now)
    assert checks == [0, 30, 90, 210, 450, 930, 1890, 3810, 7410, 7500]


def test_a_rate_limited_check_runs_later_and_once(parts: Make, monkeypatch: pytest.MonkeyPatch) -> None:
    p = parts("n2", "n3")
    peers, checks = (p.open("n2"), p.open("n3")), record_signature_checks(p, monkeypatch)
    for _ in range(5):
        for peer in peers:
            p.divergence.compare(peer, b"o" * 32, p.now)
        p.now += DAMAGE_CHECK_MS
    assert checks == [0, 30]


def damaged(parts: Make) -> tuple[Any, Any]:
    """Return two nodes with the same clock. The second has a corrupted value."""
    sound, other = parts("n2", "n3"), parts("n2", "n3")
    (signed,) = commit_edits(sound, 1)
    other.commit(signed)
    registers = other.state.replica.registers
    registers._siblings[KEY] = (registers._siblings[KEY][0]._replace(value={"alias": "damaged"}),)
    return sound, other


def compare_states(sound: Any, other: Any) -> list[str]:
    """Compare the first node with the second, which acts as n2, and return the codes of the first node's findings."""
    there, here = sound.open("n2"), other.open("n3")
    codes: list[str] = []
    sound.divergence.compare(there, b"o" * 32, sound.now)
    while True:
        effects = sound.effects()
        codes += [effect.code for effect in effects if isinstance(effect, Finding)]
        questions = [effect.message for effect in effects if isinstance(effect, Send) and isinstance(effect.message, Ranges)]
        if not questions:
            return codes
        for question in questions:
            other.divergence.on_ranges(here, question, other.now)
        for _, reply in other.sent(Ranges):
            sound.divergence.on_ranges(there, reply, sound.now)


def test_a_key_stays_frozen_until_no_peer_differs(parts: Make) -> None:
    p, other = damaged(parts)
    assert compare_states(p, other) == ["diverged", "frozen"]
    assert p.divergence.in_doubt
    assert p.divergence.frozen == {KEY} and p.state.replica.registers.value(KEY) == {"alias": "lun-0"}, "nothing is taken over"
    p.divergence.compare(p.mesh.by_name["n2"], p.state.replica.registers.state_hash, p.now)
    assert not p.divergence.frozen and not p.divergence.diverged


def test_a_node_that_agrees_with_another_peer_does_not_freeze(parts: Make) -> None:
    p, other = damaged(parts)
    p.divergence.compare(p.open("n3"), p.state.replica.registers.state_hash, p.now)
    assert compare_states(p, other) == ["diverged"]
    assert not p.divergence.frozen and p.divergence.diverged == {"n2"} and not p.divergence.in_doubt


@pytest.mark.parametrize("evicted", [False, True])
def test_an_eviction_is_not_compacted_while_a_clone_may_contradict_it(parts, evicted):
    p = parts("n2", "n3")
    for changes in ({LEVEL_KEY: level_value(TRUST_LEVEL)}, {"member/n3": retirement_value(p.members["n3"], evicted=evicted)}):
        p.commit(Scribe.edit("n1", changes, dict(p.state.clocks.own)))
    commit_edits(p, 4)
    all_have_it(p)
    p.state.clone_seen_ms = p.now + COMPACTION_CHECK_MS
    assert bool(check_compaction(p)) != evicted
    p.now += SESSION_TAKEOVER_MS
    assert bool(check_compaction(p)) == evicted


def test_a_repair_drops_a_deletion_that_it_cannot_verify(parts):
    p = parts("n2")
    deletion = Scribe.edit("n2", {KEY: None}, p.clock)
    p.commit(deletion)
    forged = Scribe.edit("n2", {KEY: None}, p.clock, signer="stranger")
    for signed in (forged, deletion):
        p.divergence._readmit = {KEY: signed}
        p.divergence.start_pending()
        assert bool(checkpoint_requests(p)) == (signed is deletion)

"""What a received snapshot may replace, and how a node with damaged edits recovers."""

from collections import Counter

import pytest

from gossip.causal_stability import clock_hash
from gossip.events import InstallCheckpoint, LocalEdit, Rejected
from gossip.repair.snapshot_transfer import SnapshotServer
from gossip.sync.actor_choice import Continuity
from gossip.wire.messages import Delta, Digest, Fetch
from store.codes.finding import Finding
from store.replica.auth.members import Role, member_value
from store.replica.edits import EditError, decode_edit
from store.replica.snapshot import make_snapshot
from tests.support.edits import Scribe

LUN, OTHER = "wwid/1", "wwid/2"


def write(replica, author, changes, **more):
    signed = Scribe.edit(author, changes, dict(replica.registers.clock), **more)
    replica.commit(signed)
    return signed


def compact(replica):
    replica.apply_compaction(replica.plan_compaction(replica.registers.clock))


def with_bad_bytes(signed, old=b"good", new=b"evil"):
    assert old in signed.raw
    return decode_edit(signed.raw.replace(old, new))


def report(node, name, replica):
    """Let the node receive a digest of this replica from a member."""
    clock = dict(replica.registers.clock)
    node.pull.record_digest(node.mesh.by_name[name], Digest(clock_hash(clock), b"", True, clock, {}))


def receive_snapshot(node, replica):
    """Let the node fetch this replica from n2. Return whether it begins to store the result, and the codes of its alarms."""
    peer, server = node.mesh.by_name["n2"], SnapshotServer(lambda: make_snapshot(replica), Counter())
    node.snapshots.on_chunk(peer, server.answer("n1", node.snapshots.client.start(peer.key, node.now), node.now), node.now)
    effects = node.effects()
    return any(isinstance(effect, InstallCheckpoint) for effect in effects), alarm_codes(effects)


def alarm_codes(effects):
    return [effect.code for effect in effects if isinstance(effect, Finding)]


def refusal_of_a_write(node):
    node.commits.write(LocalEdit(1, {OTHER: {}}, 1.0), Continuity.SURE)
    return [effect.code for effect in node.effects() if isinstance(effect, Rejected)]


@pytest.fixture
def cluster(parts):
    """The replica of the other nodes, before any edit of a LUN."""
    return parts("n2", "n3").state.replica


def start(parts, *log):
    node = parts("n2", "n3", log=log)
    node.open("n2")
    node.open("n3")
    return node


def test_a_snapshot_without_news_does_not_replace_the_log(parts, cluster):
    node = start(parts, write(cluster, "n2", {LUN: {}}))
    assert receive_snapshot(node, cluster) == (False, [])
    write(cluster, "n2", {OTHER: {}})
    assert receive_snapshot(node, cluster) == (True, [])


def test_no_write_is_accepted_into_a_log_that_is_being_replaced(parts, cluster):
    node = start(parts)
    write(cluster, "n2", {LUN: {}})
    receive_snapshot(node, cluster)
    assert refusal_of_a_write(node) == ["busy"]
    node.checkpoints.on_installed()
    assert refusal_of_a_write(node) == []


# -- late edits that cannot be rewritten --------------------------------------------------------------------------------


def node_with_a_late_edit(parts, cluster):
    node = start(parts, Scribe.edit("n1", {LUN: {"alias": "late"}}, dict(cluster.registers.clock), life="away"))
    write(cluster, "n2", {OTHER: {}})
    write(cluster, "n2", {OTHER: None})
    compact(cluster)
    report(node, "n3", cluster)
    return node


def test_a_late_edit_that_has_become_too_large_is_reported_as_lost(parts, cluster):
    node = node_with_a_late_edit(parts, cluster)

    def too_large(*_, **__):
        raise EditError("the change is too large")

    node.authoring.seal = too_large
    assert receive_snapshot(node, cluster) == (True, ["late-edit-lost"])
    assert not node.checkpoints.late_edits


def test_a_late_edit_that_the_node_may_not_write_is_reported_as_lost(parts, cluster):
    node = node_with_a_late_edit(parts, cluster)
    node.authoring.seal = lambda replica, changes, *_, **__: Scribe.edit("stranger", changes, dict(replica.registers.clock))
    assert receive_snapshot(node, cluster) == (True, ["late-edit-lost"])
    assert not node.checkpoints.late_edits


# -- damaged edits ------------------------------------------------------------------------------------------------------


def test_a_node_with_a_damaged_edit_neither_writes_nor_passes_edits_on(parts, cluster):
    behind = Digest(clock_hash({}), b"", True, {}, {})
    good = write(cluster, "n2", {LUN: {"alias": "good"}})
    for stored, is_sound in ((good, True), (with_bad_bytes(good), False)):
        node = start(parts, stored)
        peer = node.mesh.by_name["n2"]
        node.pull.unanswered[peer.key] = behind
        node.pull.answer(peer, node.now)
        assert any(delta.edits for _, delta in node.sent(Delta)) == is_sound
        assert refusal_of_a_write(node) == ([] if is_sound else ["edits-damaged"])


def test_damage_that_appears_at_run_time_is_not_blamed_on_the_peer(parts, cluster):
    node = start(parts)
    bad = with_bad_bytes(write(cluster, "n2", {LUN: {"alias": "good"}}))
    node.commit(bad)
    node.divergence.compare(node.mesh.by_name["n2"], cluster.registers.state_hash, node.now)
    assert (node.state.damaged, node.divergence.diverged, node.effects()) == ({bad.dot}, set(), [])


def test_a_damaged_edit_is_replaced_by_the_copy_of_the_peer_that_has_it(parts, cluster):
    before = cluster.copy()
    node = start(parts, with_bad_bytes(write(cluster, "n2", {LUN: {"alias": "good"}})))
    report(node, "n2", before)
    report(node, "n3", cluster)
    node.snapshots.tick(node.now)
    assert [names for names, _ in node.sent(Fetch)] == [("n3",)]
    assert receive_snapshot(node, cluster) == (True, []), "the damaged value is not rewritten as a late edit"
    node.checkpoints.on_installed()
    assert [sibling.value for sibling in node.state.replica.registers.siblings(LUN)] == [{"alias": "good"}]
    assert (node.state.damaged, alarm_codes(node.effects())) == (frozenset(), ["edits-mended"])


def test_a_damaged_edit_is_given_up_only_if_no_peer_has_it(parts, cluster):
    before = cluster.copy()
    bad = with_bad_bytes(write(cluster, "n2", {LUN: {"alias": "good"}}))
    node = start(parts, bad)
    assert receive_snapshot(node, before) == (False, [])

    node = parts("n2", "n3", log=[bad])
    for name in ("n2", "n3"):
        node.open(name, met=False)
        report(node, name, before)
    assert receive_snapshot(node, before) == (True, [])
    node.checkpoints.on_installed()
    assert (node.state.replica.registers.value(LUN), alarm_codes(node.effects())) == (None, ["late-edit-lost"])


def test_a_damaged_node_takes_no_snapshot_from_before_its_own_compaction(parts, cluster):
    good = write(cluster, "n2", {LUN: {"alias": "good"}})
    rolled_back = cluster.copy()
    node = start(parts, with_bad_bytes(good), write(cluster, "n2", {OTHER: {"alias": "first"}}), write(cluster, "n2", {OTHER: {}}))
    compact(node.state.replica)
    assert receive_snapshot(node, rolled_back) == (False, [])
    assert receive_snapshot(node, cluster) == (True, [])


def test_the_key_in_a_damaged_admission_is_not_held_against_a_snapshot(parts, cluster):
    member = Scribe.member("n4", Role.EDITOR)
    admission = write(cluster, "n2", {"member/n4": member_value(member)})
    node = start(parts, with_bad_bytes(admission, member.signing_key.hex().encode(), Scribe.signing_key("other").hex().encode()))
    assert receive_snapshot(node, cluster) == (True, [])
    node.checkpoints.on_installed()
    assert node.state.replica.registry.by_name["n4"] == member

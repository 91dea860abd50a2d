"""Mutation tests: the simulator must detect each injected protocol bug, by the expected invariant, within a bounded number of seeds."""

from collections.abc import Callable
from functools import cache
from typing import Any, NamedTuple

import msgspec
import pytest

import agent.base.statedir.recovery
import store.replica.registers
import store.replica.snapshot_merge
from gossip.causal_stability import Stability
from gossip.engine import Engine
from gossip.events import Accepted, Commit, Send
from gossip.peers.failure_detector import FailureDetector
from gossip.repair.compactor import Compactor
from gossip.repair.snapshot_install import SnapshotInstaller
from gossip.replication import Replication
from gossip.sync.actor_choice import EditAuthor
from gossip.sync.anti_entropy import AntiEntropy
from gossip.sync.commits import CommitPipeline
from gossip.wire.messages import Digest
from scripts.simulation.convergence import converge
from scripts.simulation.faults import FAULTS
from scripts.simulation.run import RunPlan, simulate
from scripts.simulation.scenario import LUN_KEY, SimulatedCluster
from scripts.simulation.world import fake_keys, product_hooks
from scripts.simulation.world.observer import Violation
from store.health.streams import Head, HealthStream
from store.replica.auth.members import MEMBER_PREFIX, member_value
from store.replica.auth.revocation import Revocation
from store.replica.clocks import join_clocks
from store.replica.replica import Replica

Patch = pytest.MonkeyPatch
SEEDS = 60


# -- mutants -----------------------------------------------------------------------------------------------------------


def seen_before_commit(patch: Patch) -> None:
    """An edit counts as present as soon as its commit starts."""
    begin = CommitPipeline.start_batch

    def mutant(commits: CommitPipeline) -> bool:
        begun = begin(commits)
        for effect in commits._state.effects:
            if isinstance(effect, Commit):
                clocks = commits._state.clocks
                clocks.advance(join_clocks(clocks.own, {s.edit.actor: s.edit.counter for s in effect.batch}))
        return begun

    patch.setattr(CommitPipeline, "start_batch", mutant)


def acknowledged_before_commit(patch: Patch) -> None:
    """An edit is acknowledged to the user as soon as its commit starts."""
    begin = CommitPipeline.start_batch

    def mutant(commits: CommitPipeline) -> bool:
        begun = begin(commits)
        for effect in list(commits._state.effects):
            if isinstance(effect, Commit):
                for signed in effect.batch:
                    request = commits._requests.pop(b"%s:%d" % (signed.edit.actor, signed.edit.counter), None)
                    if request is not None:
                        commits._state.effects.append(Accepted(request, signed.dot))
        return begun

    patch.setattr(CommitPipeline, "start_batch", mutant)


def truncated_delta_advances_a_mark(patch: Patch) -> None:
    """A peer that was sent a truncated delta is assumed to have all edits."""
    send_edits = AntiEntropy._send_edits

    def mutant(pull: AntiEntropy, peer: Any, digest: Digest) -> None:
        marks = pull.__dict__.setdefault("marks", {})
        clock = join_clocks(digest.clock, marks.get(peer.key, {}))
        replica = pull._state.replica
        if not replica.needs_snapshot(clock):
            send_edits(pull, peer, Digest(digest.clock_hash, digest.state_hash, True, dict(clock), digest.floor))
        marks[peer.key] = dict(replica.registers.clock)

    patch.setattr(AntiEntropy, "_send_edits", mutant)


def tombstone_compacted_by_age(patch: Patch) -> None:
    """Edits that are a few seconds old are assumed to be stable."""
    maybe_compact = Compactor.maybe_compact

    def mutant(compactor: Compactor, now_ms: int) -> None:
        ages = compactor.__dict__.setdefault("ages", [])
        ages.append((now_ms, dict(compactor._state.replica.registers.clock)))
        maybe_compact(compactor, now_ms)

    def stability(compactor: Compactor) -> Stability:
        ages = compactor.__dict__["ages"]
        old = [clock for at_ms, clock in ages if at_ms <= ages[-1][0] - 3_000]
        return Stability(join_clocks(compactor._state.replica.stable_clock, old[-1] if old else {}), ())

    patch.setattr(Compactor, "maybe_compact", mutant)
    patch.setattr(Compactor, "stability", stability)


def dot_used_again(patch: Patch) -> None:
    """A node always continues from the counter in its database."""
    patch.setattr(EditAuthor, "_needs_new_actor", lambda *_: False)


def winner_by_wall_clock(patch: Patch) -> None:
    """The last writer wins, by wall-clock time."""
    patch.setattr(store.replica.registers.Sibling, "rank", property(lambda sibling: (sibling.wall, sibling.dot.actor)))


def deletion_wins(patch: Patch) -> None:
    """The greatest sibling wins at every feature level, even if it is a deletion."""
    patch.setattr(store.replica.registers, "pick_winner", lambda key, siblings, level: max(siblings, key=lambda s: s.rank, default=None))


def value_wins_too_soon(patch: Patch) -> None:
    """A value wins over a concurrent deletion while nodes of the first version still participate."""
    in_force = store.replica.registers.pick_winner
    patch.setattr(store.replica.registers, "pick_winner", lambda key, siblings, level: in_force(key, siblings, 2))


def concurrent_value_lost(patch: Patch) -> None:
    """A change replaces all siblings, including concurrent ones."""
    replaces = store.replica.registers.replaces
    patch.setattr(store.replica.registers, "replaces", lambda edit, key, dot: edit.kind == "change" or replaces(edit, key, dot))


def zombie_by_time_out(patch: Patch) -> None:
    """A retirement is forgotten after a timeout."""
    tick = Engine._tick

    def mutant(engine: Engine, now_ms: int) -> None:
        tick(engine, now_ms)
        since = engine.__dict__.setdefault("since", {})
        replica = engine.replica
        for name, member in replica.registry.by_name.items():
            if not member.active and now_ms - since.setdefault(member.actor, now_ms) > 3_000:
                registers, key = replica.registers, MEMBER_PREFIX + name
                admissions = [s for s in replica.edits() if (s.edit.changes.get(key) or {}).get("state") == "joined"]
                if admissions and not engine._replication.checkpoints.busy:
                    replica._authors.removals.pop(member.actor, None)
                    registers._siblings[key] = (store.replica.registers.make_sibling(admissions[-1].edit, key),)
                    replica._refresh_registry({name})

    patch.setattr(Engine, "_tick", mutant)


def always_caught_up(patch: Patch) -> None:
    """A node always considers itself caught up."""
    patch.setattr(Replication, "caught_up", property(lambda replication: True))


def age_is_not_carried(patch: Patch) -> None:
    """The age of a relayed heartbeat includes only its last hop."""
    patch.setattr(HealthStream, "age_ms", lambda stream, now_ms: max(0, now_ms - stream._received_ms))


def overstated_age_believed(patch: Patch) -> None:
    """A newer heartbeat gets the age that its relay claims, to which a paused relay has added its pause."""
    advance = HealthStream._advance

    def mutant(stream: HealthStream, head: Head, signature: bytes, age_ms: int, now_ms: int) -> None:
        advance(stream, head, signature, age_ms, now_ms)
        stream._age_ms = age_ms

    patch.setattr(HealthStream, "_advance", mutant)


def late_edits_forgotten(patch: Patch) -> None:
    """A node that installs a snapshot loses its unreplicated edits."""
    patch.setattr(SnapshotInstaller, "_rewrite_late", lambda installer, replica, changes: [])


def deletion_not_rewritten(patch: Patch) -> None:
    """A late edit restores a deleted section without a conflict."""
    patch.setattr(store.replica.snapshot_merge, "_had_value", lambda edit, key, past: False)


def digest_outgrows_a_message(patch: Patch) -> None:
    """A digest lists every edit."""
    ask = AntiEntropy.request

    def mutant(pull: AntiEntropy, *args: Any, **options: Any) -> None:
        sent = len(pull._state.effects)
        ask(pull, *args, **options)
        for number, effect in enumerate(pull._state.effects[sent:], sent):
            if isinstance(effect, Send) and isinstance(effect.message, Digest) and effect.message.full:
                every = tuple((signed.dot.actor, signed.dot.counter) for signed in pull._state.replica.edits())
                pull._state.effects[number] = Send(effect.keys, msgspec.structs.replace(effect.message, held=every))

    patch.setattr(AntiEntropy, "request", mutant)


def stopped_observer_accuses(patch: Patch) -> None:
    """A node that was paused blames its peers for the silence."""
    patch.setattr(FailureDetector, "_discount_pause", lambda detector, gap, now_ms: None)


def retired_authors_believed(patch: Patch) -> None:
    """The edits of a removed member are never revoked."""
    patch.setattr(Revocation, "revokes", lambda end, edit_ref: False)


def keys_not_checked(patch: Patch) -> None:
    """A node starts without checking its keys."""
    patch.setattr(agent.base.statedir.recovery, "check_keys", lambda *args: None)


def damaged_edit_believed(patch: Patch) -> None:
    """Edits on the local disk are not verified."""
    patch.setattr(Replica, "find_damaged_edits", lambda replica: set())


def revocation_not_confirmed(patch: Patch) -> None:
    """Revocations are applied to the hosts without an admin's confirmation."""
    patch.setattr(Replica, "unconfirmed", property(lambda replica: {}))


# -- scenarios that detect them ----------------------------------------------------------------------------------------


def random_run(seed: int) -> str:
    return simulate(RunPlan(seed, churn=seed % 2 == 0)).violation


def only(fault: str) -> Callable[[int], str]:
    """Return a scenario of random runs with only this fault."""
    return lambda seed: simulate(RunPlan(seed, without=tuple(name for name in FAULTS if name != fault))).violation


def many_edits(seed: int) -> str:
    """Write many small edits on a lossy network, with a message limit that a digest of all edits would exceed."""
    with product_hooks.override_limits({"bulk_message_bytes": 16_000}):
        story = SimulatedCluster(3, seed=seed, collect_edits=10_000)
        world = story.world
        try:
            for number in range(900):
                world.edit(story[f"n{number % 3 + 1}"], {f"{LUN_KEY}{number % 8:x}": {"alias": f"lun-{number}"}})
                world.run(8)
            converge(story.check)
        except Violation as fault:
            return str(fault)
    return ""


def stopped(seed: int) -> str:
    """Pause three nodes in turn, for ten seconds each."""
    story = SimulatedCluster(6, seed=seed)
    story.check.health.strict_liveness = True
    try:
        for name in ("n1", "n2", "n3"):
            story.stop(name)
            story.wait(10)
            story.resume(name)
            story.wait(5)
    except Violation as fault:
        return str(fault)
    return ""


def behind_the_stable_clock(seed: int, *, deleted: bool = False) -> str:
    """Restore a node from a backup and let it write in isolation, after the others have compacted the edits that it is missing."""
    with product_hooks.override_limits({}, compaction_check_ms=500):
        story = SimulatedCluster(4, seed=seed)
        try:
            story.write("n1", LUN_KEY, {"alias": "first"})
            story.wait(3)
            story.backup("n4")
            for number in range(5):
                story.write("n2", LUN_KEY, {"alias": f"later-{number}"})
            if deleted:
                story.write("n2", LUN_KEY, None)
            story.wait(5)
            story.kill("n4")
            story.world.restore(story["n4"], whole=True)
            story.split({"n4"})
            story.start("n4")
            story.write("n4", LUN_KEY, {"alias": "unseen"})
            story.wait(2)
            story.converge(60)
        except Violation as fault:
            return str(fault)
    return ""


def rejoined(seed: int) -> str:
    """Join a node under a new name while its host still has the cluster's configuration, and let it catch up slowly."""
    with product_hooks.override_limits({"delta_bytes": 1_500}):
        story = SimulatedCluster(4, seed=seed)
        try:
            member = fake_keys.fake_member("n5")
            story.write("n1", MEMBER_PREFIX + "n5", member_value(member))
            for number in range(8):
                story.write(f"n{number % 4 + 1}", f"{LUN_KEY}{number:x}", {"alias": f"lun-{number}"})
            story.wait(3)
            machine = story.world.add(member, bootstrap=[story["n1"].member, story["n2"].member])
            machine.host = dict(story["n1"].host)
            machine.slow_until = story.world.now + 20_000
            story.start("n5")
            story.wait(20)
            story.converge(60)
        except Violation as fault:
            return str(fault)
    return ""


def restored(seed: int) -> str:
    """Restore a whole machine to an image from before its last edits, and continue writing on it."""
    story = SimulatedCluster(4, seed=seed)
    try:
        story.backup("n2")
        for number in range(3):
            story.write("n2", LUN_KEY, {"alias": f"before-{number}"})
        story.wait(2)
        story.restore("n2", whole=True)
        story.world.edit(story["n2"], {LUN_KEY: {"alias": "at once"}})
        story.wait(2)
        story.converge(60)
    except Violation as fault:
        return str(fault)
    return ""


class Mutant(NamedTuple):
    """The patch that injects a bug, the scenario to run for each seed, and the invariants that it breaks (docs/internals/protocol.md)."""

    plant: Callable[[Patch], None]
    attempt: Callable[[int], str]
    breaks: tuple[int, ...]
    first_seed: int = 1
    """The seed to try first, because it has killed the mutant. If it no longer does, the test tries all others."""

    def kills(self, why: str) -> bool:
        """Return whether this is an expected violation. An engine crash does not count, because the patch itself may cause it."""
        return why.startswith(tuple(f"invariant {number} broken" for number in self.breaks)) and "the engine fails" not in why


MUTANTS = {
    "seen before commit": Mutant(seen_before_commit, random_run, (1,)),
    "acknowledged before commit": Mutant(acknowledged_before_commit, random_run, (1,)),
    "truncated delta advances a mark": Mutant(truncated_delta_advances_a_mark, random_run, (2,), 3),
    "tombstone compacted by age": Mutant(tombstone_compacted_by_age, random_run, (5,)),
    "dot used again": Mutant(dot_used_again, restored, (4,)),
    "winner by wall clock": Mutant(winner_by_wall_clock, random_run, (2,), 6),
    "deletion wins": Mutant(deletion_wins, random_run, (2,), 3),
    "value wins too soon": Mutant(value_wins_too_soon, random_run, (2,), 8),
    "concurrent value lost": Mutant(concurrent_value_lost, random_run, (1, 3), 2),
    "zombie by time-out": Mutant(zombie_by_time_out, random_run, (5,), 2),
    "always caught up": Mutant(always_caught_up, rejoined, (9,)),
    "age is not carried": Mutant(age_is_not_carried, random_run, (6,)),
    "overstated age believed": Mutant(overstated_age_believed, stopped, (6,)),
    "late edits forgotten": Mutant(late_edits_forgotten, behind_the_stable_clock, (1,)),
    "deletion not rewritten": Mutant(deletion_not_rewritten, lambda seed: behind_the_stable_clock(seed, deleted=True), (1,)),
    "digest outgrows a message": Mutant(digest_outgrows_a_message, many_edits, (7,)),
    "stopped observer accuses": Mutant(stopped_observer_accuses, stopped, (6,)),
    "retired authors believed": Mutant(retired_authors_believed, only("traitor"), (5,)),
    "keys not checked": Mutant(keys_not_checked, only("foreign-key"), (1,), 3),
    "damaged edit believed": Mutant(damaged_edit_believed, only("damaged-edit"), (8,)),
    "revocation not confirmed": Mutant(revocation_not_confirmed, only("duel"), (8,), 3),
}


SLOW_TO_KILL = ("retired authors believed", "digest outgrows a message", "tombstone compacted by age")
"""The mutants that take longer to find than all others together."""


@cache
def without_mutant(attempt: Callable[[int], str], seed: int) -> str:
    return attempt(seed)


@pytest.mark.slow
@pytest.mark.parametrize("name", [pytest.param(name, marks=pytest.mark.nightly if name in SLOW_TO_KILL else ()) for name in MUTANTS])
def test_the_simulator_kills(name: str, monkeypatch: Patch, capsys: pytest.CaptureFixture[str]) -> None:
    mutant = MUTANTS[name]
    seeds = sorted(range(1, SEEDS + 1), key=lambda seed: seed != mutant.first_seed)
    with monkeypatch.context() as patch:
        mutant.plant(patch)
        killed = next(((seed, why) for seed in seeds if mutant.kills(why := mutant.attempt(seed))), None)
    assert killed is not None, f"{name}: not found in {SEEDS} seeds"
    seed, why = killed
    with capsys.disabled():
        print(f"\n  {name}: killed by seed {seed}: {why[:150]}")
    assert not without_mutant(mutant.attempt, seed), "the same seed holds without the bug"


def test_an_unrelated_violation_does_not_kill_a_mutant() -> None:
    mutant = MUTANTS["digest outgrows a message"]
    assert mutant.kills("invariant 7 broken on n2 at 6528 ms: a message that no peer takes: a DIGEST of 16,938 bytes")
    assert not mutant.kills("invariant 7 broken on n2 at 6528 ms: the engine fails at Tick: KeyError: 1")
    assert not mutant.kills("invariant 1 broken on n2 at 6528 ms: a digest tells of more or less than is durable")
    assert not mutant.kills("the simulation fails at 6528 ms: KeyError: 1") and not mutant.kills("")

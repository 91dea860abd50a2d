"""Known protocol bugs, put back by a patch: the simulator must find each by what it breaks, within a bounded number of seeds."""

from collections.abc import Callable
from typing import Any, NamedTuple

import msgspec
import pytest

import agent.statedir.recovery
import store.replica.registers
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
from store.health.streams import HealthStream
from store.replica.auth.members import MEMBER_PREFIX, member_value
from store.replica.auth.revocation import Revocation
from store.replica.clocks import join_clocks
from store.replica.replica import Replica

Patch = pytest.MonkeyPatch
SEEDS = 60


# -- the bugs ---------------------------------------------------------------------------------------------------------


def seen_before_commit(patch: Patch) -> None:
    """What was handed to the disk counts as here."""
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
    """A user is told that the edit is made when it is handed to the disk."""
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
    """Who was sent a part is taken to have all."""
    send_edits = AntiEntropy._send_edits

    def mutant(pull: AntiEntropy, peer: Any, digest: Digest) -> None:
        marks = pull.__dict__.setdefault("marks", {})
        clock = join_clocks(digest.clock, marks.get(peer.key, {}))
        replica = pull._state.replica
        if not replica.needs_snapshot(clock):
            send_edits(pull, peer, Digest(digest.clock_hash, digest.state_hash, True, dict(clock), digest.floor))
        marks[peer.key] = dict(replica.registers.clock)

    patch.setattr(AntiEntropy, "_send_edits", mutant)


def tombstone_collected_by_age(patch: Patch) -> None:
    """What is some seconds old is taken to be everywhere."""
    look = Compactor.maybe_compact

    def mutant(compactor: Compactor, now_ms: int) -> None:
        ages = compactor.__dict__.setdefault("ages", [])
        ages.append((now_ms, dict(compactor._state.replica.registers.clock)))
        look(compactor, now_ms)

    def stability(compactor: Compactor) -> Stability:
        ages = compactor.__dict__["ages"]
        old = [clock for at_ms, clock in ages if at_ms <= ages[-1][0] - 3_000]
        return Stability(join_clocks(compactor._state.replica.stable_clock, old[-1] if old else {}), ())

    patch.setattr(Compactor, "maybe_compact", mutant)
    patch.setattr(Compactor, "stability", stability)


def dot_used_again(patch: Patch) -> None:
    """A node goes on with its own counter wherever its database says it is."""
    patch.setattr(EditAuthor, "_needs_new_actor", lambda *_: False)


def winner_by_wall_clock(patch: Patch) -> None:
    """The last writer wins, by what its clock says."""
    patch.setattr(store.replica.registers.Sibling, "rank", property(lambda sibling: (sibling.wall, sibling.dot.actor)))


def removal_taken(patch: Patch) -> None:
    """The greatest sibling wins at every level, a removal as well."""
    patch.setattr(store.replica.registers, "pick_winner", lambda key, siblings, level: max(siblings, key=lambda s: s.rank, default=None))


def value_kept_too_soon(patch: Patch) -> None:
    """A value stays in force beside a removal while nodes of the first version take part."""
    in_force = store.replica.registers.pick_winner
    patch.setattr(store.replica.registers, "pick_winner", lambda key, siblings, level: in_force(key, siblings, 2))


def concurrent_value_lost(patch: Patch) -> None:
    """A change replaces all siblings, seen or not."""
    replaces = store.replica.registers.replaces
    patch.setattr(store.replica.registers, "replaces", lambda edit, key, dot: edit.kind == "change" or replaces(edit, key, dot))


def zombie_by_time_out(patch: Patch) -> None:
    """A retired member is forgotten some time after, and with it that it was retired."""
    tick = Engine._tick

    def mutant(engine: Engine, now_ms: int) -> None:
        tick(engine, now_ms)
        since = engine.__dict__.setdefault("since", {})
        replica = engine.replica
        for name, member in replica.registry.by_name.items():
            if not member.active and now_ms - since.setdefault(member.actor, now_ms) > 3_000:
                fold, key = replica.registers, MEMBER_PREFIX + name
                admissions = [s for s in replica.edits() if (s.edit.changes.get(key) or {}).get("state") == "joined"]
                if admissions and not engine._replication.checkpoints.busy:
                    replica._authors.removals.pop(member.actor, None)
                    fold._siblings[key] = (store.replica.registers.make_sibling(admissions[-1].edit, key),)
                    replica._refresh_registry({name})

    patch.setattr(Engine, "_tick", mutant)


def caught_up_at_once(patch: Patch) -> None:
    """A node takes what it has for all there is."""
    patch.setattr(Replication, "caught_up", property(lambda replication: True))


def age_is_not_carried(patch: Patch) -> None:
    """A relayed beat is as young as its last hop."""
    patch.setattr(HealthStream, "age_ms", lambda stream, now_ms: max(0, now_ms - stream._received_ms))


def late_edits_forgotten(patch: Patch) -> None:
    """Who takes a snapshot loses what only it had written."""
    patch.setattr(SnapshotInstaller, "_rewrite_late", lambda installer, replica, changes: [])


def digest_outgrows_a_message(patch: Patch) -> None:
    """A digest names every edit."""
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
    """Who was stopped takes its own silence for that of all others."""
    patch.setattr(FailureDetector, "_discount_pause", lambda liveness, gap, now_ms: None)


def retired_authors_believed(patch: Patch) -> None:
    """What a member signs counts for ever."""
    patch.setattr(Revocation, "revokes", lambda end, deed: False)


def keys_not_checked(patch: Patch) -> None:
    """A node starts with whatever keys it finds."""
    patch.setattr(agent.statedir.recovery, "check_keys", lambda *args: None)


def damaged_edit_believed(patch: Patch) -> None:
    """What is on the own disk is right."""
    patch.setattr(Replica, "find_damaged_edits", lambda replica: set())


def fall_applied_at_once(patch: Patch) -> None:
    """What falls is taken from the hosts, and no admin is asked."""
    patch.setattr(Replica, "unconfirmed", property(lambda replica: {}))


# -- how each is found ------------------------------------------------------------------------------------------------


def random_run(seed: int) -> str:
    return simulate(RunPlan(seed, churn=seed % 2 == 0)).violation


def only(fault: str) -> Callable[[int], str]:
    """Random runs with no other fault than this one."""
    return lambda seed: simulate(RunPlan(seed, without=tuple(name for name in FAULTS if name != fault))).violation


def many_edits(seed: int) -> str:
    """A thousand small edits, a limit that a digest of them would break, and a network that loses some."""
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
    """One node is stopped for ten seconds, again and again."""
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


def behind_the_floor(seed: int) -> str:
    """A node is put back to a backup, writes alone, and finds that the others have collected what it lacks."""
    with product_hooks.override_limits({}, compaction_check_ms=500):
        story = SimulatedCluster(4, seed=seed)
        try:
            story.write("n1", LUN_KEY, {"alias": "first"})
            story.wait(3)
            story.backup("n4")
            for number in range(5):
                story.write("n2", LUN_KEY, {"alias": f"later-{number}"})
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


def joined_anew(seed: int) -> str:
    """A node joins under a new name, and its host still has what the cluster has configured; what it fetches comes little by little."""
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
    """A whole machine is put back to an image from before its last edits, and its users go on."""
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
    """How a bug is put back, what is tried with each seed, and the numbers of the invariants that it breaks (docs/protocol.md)."""

    plant: Callable[[Patch], None]
    attempt: Callable[[int], str]
    breaks: tuple[int, ...]

    def kills(self, why: str) -> bool:
        """Whether this is what the bug must be found by. An engine that fails may fail in the patch itself: that finds nothing."""
        return why.startswith(tuple(f"invariant {number} broken" for number in self.breaks)) and "the engine fails" not in why


MUTANTS = {
    "seen before commit": Mutant(seen_before_commit, random_run, (1,)),
    "acknowledged before commit": Mutant(acknowledged_before_commit, random_run, (1,)),
    "truncated delta advances a mark": Mutant(truncated_delta_advances_a_mark, random_run, (2,)),
    "tombstone collected by age": Mutant(tombstone_collected_by_age, random_run, (5,)),
    "dot used again": Mutant(dot_used_again, restored, (4,)),
    "winner by wall clock": Mutant(winner_by_wall_clock, random_run, (2,)),
    "removal taken": Mutant(removal_taken, random_run, (2,)),
    "value kept too soon": Mutant(value_kept_too_soon, random_run, (2,)),
    "concurrent value lost": Mutant(concurrent_value_lost, random_run, (1, 3)),
    "zombie by time-out": Mutant(zombie_by_time_out, random_run, (5,)),
    "caught up at once": Mutant(caught_up_at_once, joined_anew, (9,)),
    "age is not carried": Mutant(age_is_not_carried, random_run, (6,)),
    "late edits forgotten": Mutant(late_edits_forgotten, behind_the_floor, (1,)),
    "digest outgrows a message": Mutant(digest_outgrows_a_message, many_edits, (7,)),
    "stopped observer accuses": Mutant(stopped_observer_accuses, stopped, (6,)),
    "retired authors believed": Mutant(retired_authors_believed, only("traitor"), (5,)),
    "keys not checked": Mutant(keys_not_checked, only("foreign-key"), (1,)),
    "damaged edit believed": Mutant(damaged_edit_believed, only("damaged-edit"), (8,)),
    "fall applied at once": Mutant(fall_applied_at_once, only("duel"), (8,)),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", MUTANTS)
def test_the_simulator_kills(name: str, monkeypatch: Patch, capsys: pytest.CaptureFixture[str]) -> None:
    mutant = MUTANTS[name]
    with monkeypatch.context() as patch:
        mutant.plant(patch)
        killed = next(((seed, why) for seed in range(1, SEEDS + 1) if mutant.kills(why := mutant.attempt(seed))), None)
    assert killed is not None, f"{name}: not found in {SEEDS} seeds"
    seed, why = killed
    with capsys.disabled():
        print(f"\n  {name}: killed by seed {seed}: {why[:150]}")
    assert not mutant.attempt(seed), "the same seed holds without the bug"


def test_what_breaks_otherwise_is_no_kill() -> None:
    mutant = MUTANTS["digest outgrows a message"]
    assert mutant.kills("invariant 7 broken on n2 at 6528 ms: a message that no peer takes: a DIGEST of 16,938 bytes")
    assert not mutant.kills("invariant 7 broken on n2 at 6528 ms: the engine fails at Tick: KeyError: 1")
    assert not mutant.kills("invariant 1 broken on n2 at 6528 ms: a digest tells of more or less than is durable")
    assert not mutant.kills("the simulation fails at 6528 ms: KeyError: 1") and not mutant.kills("")

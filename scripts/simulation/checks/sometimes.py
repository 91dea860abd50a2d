"""Coverage counters ("sometimes" assertions) for rare protocol paths, which reveal when the simulation never reaches one."""

from collections import Counter
from collections.abc import Mapping

from scripts.simulation.checks.oracle import Oracle
from scripts.simulation.world import product_hooks
from scripts.simulation.world.machine import Machine
from scripts.simulation.world.world import World

FROM_COUNTERS = {
    "hold_back_dropped": "hold-back overflow",
    "sends_refused": "send refused",
    "commits_failed": "commit failed",
    "edits_early": "edit left early",
    "edits_declined": "early edit declined",
    "messages_unknown": "message of unknown class",
    "messages_bad": "damaged message",
    "peers_expelled": "peer expelled",
    "deltas_truncated": "truncated delta",
    "collections": "collection",
    "snapshots_taken": "bulk transfer completed",
    "late_edits": "late edit",
    "divergences_repaired": "divergence repaired",
    "epochs_moved": "epoch moved",
    "session_actors": "session actor used",
    "restored": "restoration found out",
    "clone_messages": "clone not listened to",
    "edits_slowed": "flood slowed",
    "health_gap": "health gap",
    "states_refolded": "state refolded",
    "repairs_failed": "comparison given up",
    "writes_refused": "write refused",
    "edits_from_behind": "news from behind the floor",
    "hellos_refused": "hello refused",
    "messages_before_hello": "message before hello",
    "messages_late": "message of a former session",
    "messages_expelled": "message of an expelled peer",
    "messages_from_strangers": "message of a stranger",
}
FROM_ALARMS = {
    "clone": "clone alarm",
    "version-mismatch": "version mismatch",
    "storage-failed": "storage failed",
    "cloned": "clone passive",
    "diverged": "divergence found",
    "edits-mended": "damaged edit fetched again",
    "frozen": "keys frozen",
    "config-behind": "config behind",
}
OBSERVED = (
    "torn commit kept", "torn commit lost", "crash amid effects", "one-way partition", "tombstone collected",
    "bulk transfer resumed", "suspect refuted", "conflict", "conflict resolved", "joined", "retired", "left", "database restored",
    "whole machine restored", "deletion forgotten", "database wiped", "machine cloned", "called offline", "garbage sent",
    "memory damaged", "bulk transfer put off", "suspicion withheld", "member flapping", "guest", "level raised", "value kept",
    "traitor admin", "traitor editor", "traitor observer", "traitor lets an admin in", "traitor retires another", "traitor's edit relayed",
    "admins evict each other", "edit fell", "edit stands again", "fallen section kept", "fall confirmed", "stored edit damaged",
    "foreign key refused", "commit failed after the push", "crash after the push",
)  # fmt: skip
COVERAGE_EVENTS = tuple(sorted({*FROM_COUNTERS.values(), *FROM_ALARMS.values(), *OBSERVED}))
COVERED_ELSEWHERE = {
    "guest": "only in clusters beyond a full mesh",
    "clone passive": "all peers must reach the clone for several seconds: see tests/simulation",
    "keys frozen": "damage on a disk is found by its signature first: tests/gossip/repair/test_divergence.py",
    "config behind": "all nodes here are of one version: tests/gossip/test_versions.py",
}
"""The events that random runs of a small cluster never reach, each with the reason."""


def sample_coverage(world: World, machine: Machine) -> None:
    """Count the transient conditions that can only be observed while they last."""
    engine, now = machine.running, machine.now(world.now)
    coverage, detector = world.coverage, engine.failure_detector
    coverage["suspicion withheld"] += product_hooks.suspects_itself(engine)
    coverage["member flapping"] += any(detector.flapping(name, now) for name in engine.mesh.other_members)
    coverage["guest"] += not engine.mesh.view.full_mesh and any(peer.guest for peer in engine.peers.values())


def collect_coverage(world: World, oracle: Oracle) -> Counter[str]:
    """Return how often each event occurred in this world, according to its counters and the oracle."""
    coverage: Counter[str] = Counter({name: world.coverage[name] for name in OBSERVED})
    for machine in world.machines.values():
        counters = Counter(machine.counters)
        if machine.engine is not None:
            counters += machine.engine.counters
            coverage["suspect refuted"] += machine.engine.failure_detector.refuted
        for counter, name in FROM_COUNTERS.items():
            coverage[name] += counters[counter]
    for code, name in FROM_ALARMS.items():
        coverage[name] += world.coverage[f"alarm {code}"]
    coverage["conflict resolved"] += sum(1 for edit in oracle.edits if edit.kind == "resolve")
    return +coverage


def coverage_table(coverage: Mapping[str, int]) -> str:
    """Format the count of every event, marking those that never occurred."""
    width = max(map(len, COVERAGE_EVENTS))
    return "\n".join(f"{name:<{width}}  {coverage.get(name, 0) or 'never'}" for name in COVERAGE_EVENTS)


def uncovered_events(coverage: Mapping[str, int]) -> list[str]:
    """Return the events that could have occurred but never did."""
    return [name for name in COVERAGE_EVENTS if name not in COVERED_ELSEWHERE and not coverage.get(name)]

"""A single simulation run: random user actions and faults, followed by a fault-free phase in which the cluster must converge."""

import gc
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from random import Random

from scripts.simulation.checks.checker import Checker
from scripts.simulation.checks.health import STEADY_MS
from scripts.simulation.checks.sometimes import collect_coverage
from scripts.simulation.convergence import CONVERGENCE_TIMEOUT_MS, THROTTLED_TIMEOUT_MS, converge
from scripts.simulation.faults import FAULTS
from scripts.simulation.tasks.actions import TaskActions
from scripts.simulation.tasks.loop import TaskLoops
from scripts.simulation.trials import TRIAL_ACTIONS, finish_trials
from scripts.simulation.users import MEMBERSHIP_ACTIONS, USER_ACTIONS, raise_level
from scripts.simulation.world import product_hooks
from scripts.simulation.world.machine import PROTOCOL_LEVEL, Machine
from scripts.simulation.world.observer import Violation
from scripts.simulation.world.trace import RunTrace
from scripts.simulation.world.world import SMALL_CLUSTER_NODES, Action, World
from store.replica.auth.members import Role
from store.replica.feature_level import FIRST_LEVEL, LEVEL_KEY, TASKS_LEVEL, TRIALS_LEVEL, level_value

MONITOR_SHARE = 0.2
"""The share of the nodes that are in monitor mode in a run with tasks."""
HUGE_CLUSTER_NODES = 256
"""Above this number of nodes, a simulated second takes several real seconds, so actions are scheduled closer together."""


@dataclass(frozen=True, slots=True)
class RunPlan:
    """The parameters of a run.

    `seconds` is the simulated time over which the steps are spread. 0 means half a second per step, or less in a large cluster.
    With `tasks` or `trials`, all nodes run the current version, and users also request tasks or try changes.
    """

    seed: int
    nodes: int = 5
    steps: int = 60
    seconds: float = 0.0
    churn: bool = False
    thorough: bool = False
    without: tuple[str, ...] = ()
    log: Callable[[str], None] | None = None
    tasks: bool = False
    trials: bool = False


@dataclass(slots=True)
class RunResult:
    """The result of a run. `violation` is empty if all invariants held."""

    seed: int
    trace: str
    violation: str = ""
    events: int = 0
    simulated_ms: int = 0
    seconds: float = 0.0
    convergence_ms: int = 0
    edits: int = 0
    coverage: Counter[str] = field(default_factory=Counter)


@dataclass(frozen=True, slots=True)
class SwarmConfig:
    """The random configuration of a run: its actions, their weights, and the limits.

    Each seed omits some kinds of faults, so that the effects of the others are also tested in isolation (swarm testing).
    """

    actions: tuple[Action, ...]
    weights: tuple[int, ...]
    limits: dict[str, int]
    compact_edits: int
    compaction_check_ms: int | None
    roles: dict[str, Role]
    old_nodes: int
    """The number of nodes that start with an older version of Pathmesh."""

    @classmethod
    def choose(cls, plan: RunPlan, random: Random) -> "SwarmConfig":
        share = random.choice((0.2, 0.5, 0.8))
        chosen = dict(USER_ACTIONS)
        chosen.update({name: entry for name, entry in FAULTS.items() if random.random() < share})
        if plan.churn:
            chosen.update({name: (action, weight * 2) for name, (action, weight) in MEMBERSHIP_ACTIONS.items()})
        elif random.random() < 0.3:
            chosen.update(MEMBERSHIP_ACTIONS)
        for name in plan.without:
            chosen.pop(name, None)
        bounds = {}
        if random.random() < 0.4:
            bounds = {"hold_back_edits": random.choice((4, 16)), "delta_bytes": random.choice((1_500, 8_000))}
        if random.random() < 0.7:
            bounds["chunk_bytes"] = random.choice((500, 4_000))
        if random.random() < 0.3:
            bounds |= {"snapshots_served": 1, "snapshot_bytes_per_second": 20_000}
        if plan.nodes > SMALL_CLUSTER_NODES:
            bounds = {}  # the member registry of a large cluster alone would exceed these limits
        collect_edits, look_ms = random.choice(((1, 500), (4, 1_000), (16, 2_000), (256, None)))
        roles = {}
        for n in range(4, plan.nodes + 1):
            roles[f"n{n}"] = random.choice((Role.ADMIN, Role.ADMIN, Role.ADMIN, Role.EDITOR, Role.OBSERVER))
        old = random.choice((0, 0, 1, plan.nodes))
        return cls(tuple(a for a, _ in chosen.values()), tuple(w for _, w in chosen.values()), bounds, collect_edits, look_ms, roles, old)


@contextmanager
def garbage_collector_paused() -> Iterator[None]:
    """Pause the collector while a world exists. A run creates almost no cyclic garbage, and scanning for it takes a fifth of the time.

    The finished world is still in the youngest generation, so the final collection frees it without scanning the rest of the process.
    """
    gc.disable()
    try:
        yield
    finally:
        gc.enable()
        gc.collect(0)


def simulate(plan: RunPlan) -> RunResult:
    """Execute a run. A failure of the product is returned in the result instead of being raised."""
    with garbage_collector_paused():
        return _simulate(plan)


def _simulate(plan: RunPlan) -> RunResult:
    started = time.perf_counter()
    random = Random(f"{plan.seed}/plan")
    mix = SwarmConfig.choose(plan, random)
    trace = RunTrace(plan.log)
    outcome = RunResult(plan.seed, "")
    with product_hooks.override_limits(mix.limits, compaction_check_ms=mix.compaction_check_ms):
        world = World(plan.seed, plan.nodes, trace=trace, roles=mix.roles)
        world.compact_edits = mix.compact_edits
        for machine in list(world.machines.values())[: 0 if plan.tasks or plan.trials else mix.old_nodes]:
            machine.max_level = random.randrange(FIRST_LEVEL, PROTOCOL_LEVEL)
        check = Checker(world)
        loops = TaskLoops(check, Random(f"{plan.seed}/tasks")) if plan.tasks else None
        if loops is not None:
            mix = _with_tasks(mix, loops, Random(f"{plan.seed}/modes"))
        if plan.trials:
            actions, weights = zip(*TRIAL_ACTIONS, strict=True)
            mix = replace(mix, actions=mix.actions + actions, weights=mix.weights + weights)
        try:
            _run_fault_phase(world, plan, mix, random)
            outcome.convergence_ms = converge(check, THROTTLED_TIMEOUT_MS if "snapshots_served" in mix.limits else CONVERGENCE_TIMEOUT_MS)
            if plan.trials:
                finish_trials(check)
            if loops is not None:
                loops.finish()
            if plan.thorough:
                world.run(STEADY_MS + 5_000)
                check.check_final()
        except Violation as error:
            outcome.violation = str(error)
        except Exception as error:
            outcome.violation = f"the simulation fails at {world.now} ms: {type(error).__name__}: {error}"
            if plan.log is not None:
                raise
    outcome.trace = trace.hexdigest
    outcome.events = trace.events
    outcome.simulated_ms = world.now
    outcome.edits = len(check.oracle.edits)
    outcome.coverage = collect_coverage(world, check.oracle)
    outcome.coverage.update({name: count for name, count in world.coverage.items() if name.startswith(("task", "trial"))})
    outcome.seconds = time.perf_counter() - started
    return outcome


def _with_tasks(mix: SwarmConfig, loops: TaskLoops, random: Random) -> SwarmConfig:
    """Put some nodes into monitor mode, and return the configuration with the actions that concern tasks."""
    for machine in loops.world.machines.values():
        machine.monitor_only = random.random() < MONITOR_SHARE
    actions, weights = zip(*TaskActions(loops).weighted(), strict=True)
    return replace(mix, actions=mix.actions + actions, weights=mix.weights + weights)


def _run_fault_phase(world: World, plan: RunPlan, mix: SwarmConfig, random: Random) -> None:
    spread = 500 if plan.nodes <= SMALL_CLUSTER_NODES else 3_000
    for machine in list(world.machines.values()):
        world.at(random.randrange(spread), _start_if_down, world, machine)
    world.run(spread + random.choice((0, 500, 3_000)))
    if plan.tasks or plan.trials:
        world.edit(world.admins[0], {LEVEL_KEY: level_value(TRIALS_LEVEL if plan.trials else TASKS_LEVEL)})
        world.run(1_000)
    elif raise_level in mix.actions and random.random() < 0.7:
        raise_level(world, random)
    gap = plan.seconds * 1_000 / max(1, plan.steps) or (
        500 if plan.nodes <= SMALL_CLUSTER_NODES else 200 if plan.nodes <= HUGE_CLUSTER_NODES else 100
    )
    for _ in range(plan.steps):
        world.run(int(random.expovariate(1 / gap)))
        if mix.actions:
            random.choices(mix.actions, mix.weights)[0](world, random)


def _start_if_down(world: World, machine: Machine) -> None:
    if machine.engine is None and not machine.gone:
        world.start(machine)

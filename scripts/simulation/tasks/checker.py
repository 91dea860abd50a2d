"""The checks of invariant 10: a node works on a task only when that is allowed, tasks end, and their results last.

The checker uses the oracle's sets of edits and the true time. It imports neither the product's rules nor its parser of entries.
"""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from itertools import product

from scripts.simulation.checks.checker import Checker
from scripts.simulation.checks.oracle import ExpectedState
from scripts.simulation.world.disk import SimulatedDisk
from scripts.simulation.world.machine import Machine
from store.health.cells import CellView
from store.health.matrix import Freshness

INVARIANT = 10
WEEK_SECONDS = 7 * 86_400
_CELL_KIND = "task.progress"


@dataclass(slots=True)
class _Knowledge:
    """The facts that a node has learned since its disk was last replaced, by the task's key."""

    disk: SimulatedDisk
    seen: set[str] = field(default_factory=set)
    forbidden: dict[str, str] = field(default_factory=dict)
    completed: set[str] = field(default_factory=set)
    authored: set[str] = field(default_factory=set)
    lun_added: set[str] = field(default_factory=set)
    witnessed: set[tuple[str, str]] = field(default_factory=set)
    """The name of each member that has reported `done` to this node, with the key."""


class TaskChecker:
    """The observer of all work on tasks."""

    def __init__(self, check: Checker) -> None:
        self._check = check
        self._world = check.world
        self._created: dict[str, float] = {}
        self._age_sources: defaultdict[str, set[Machine]] = defaultdict(set)
        """The machines that could know each task's age: its author, and all that have received a fresh report of it."""
        self._ever_completed: set[tuple[Machine, str]] = set()
        self._knowledge: dict[Machine, _Knowledge] = {}

    def on_created(self, key: str, author: Machine | None, now: float) -> None:
        """Record the true time of a task's creation. `author` is None if no running node wrote it."""
        self._created[key] = now
        if author is not None:
            self._age_sources[key].add(author)
            self._knowledge_of(author).authored.add(key)

    def before_round(self, machine: Machine) -> None:
        """Record what the node knows when its task loop wakes up. It must remember a prohibition even if the cause disappears."""
        knowledge, state = self._knowledge_of(machine), self._check.processes[machine].state
        assert state is not None
        peers = self._peers(machine)
        knowledge.witnessed = {(name, key) for name, key in knowledge.witnessed if name in peers}
        for key in self._created:
            if (options := self._options(machine, key)) is not None:
                cells = self._fresh_cells(machine, key)
                knowledge.witnessed.update((name, key) for name, cell in cells.items() if cell.state == "done")
                if self._has_lun_again(state, options) or any(cell.detail.get("lun_added_again") for cell in cells.values()):
                    knowledge.lun_added.add(key)
            if state.siblings.get(key):
                knowledge.seen.add(key)
            if key in knowledge.seen and key not in knowledge.forbidden and (reason := self._prohibition(machine, state, key)):
                knowledge.forbidden[key] = reason
                self._world.coverage[f"task forbidden: {reason}"] += 1
            if machine not in self._age_sources[key] and self._hears_age(machine, key):
                self._age_sources[key].add(machine)

    def on_pass(self, machine: Machine, key: str, now: float, *, completes: bool) -> None:
        """Check one pass of an operation, before it changes the host."""
        knowledge = self._knowledge_of(machine)
        if key not in knowledge.seen:
            self._fail(machine, key, "the node has no valid edit that creates it")
        if key in knowledge.forbidden:
            self._fail(machine, key, knowledge.forbidden[key])
        if now - self._created[key] > WEEK_SECONDS:
            self._fail(machine, key, "it is older than a week")
        if not self._could_know_age(machine, key):
            self._fail(machine, key, "its age is unknown")
        if not machine.running.caught_up and len(machine.running.replica.registry.active) > 1:
            self._fail(machine, key, "the node has not caught up")
        if self._is_cut_off(machine, key):
            self._fail(machine, key, "the node is cut off")
        if (machine, key) in self._ever_completed:
            if key in knowledge.completed or self._can_detect_restore(machine, key):
                self._fail(machine, key, "the node has completed it before")
            self._world.coverage["task repeated after an undetectable restore"] += 1
        if completes:
            knowledge.completed.add(key)
            self._ever_completed.add((machine, key))

    def knows_lun_added(self, machine: Machine, key: str) -> bool:
        """Return whether the node has seen, or was told by a peer, that the LUN of this retirement was added again."""
        return key in self._knowledge_of(machine).lun_added

    def check_warning(self, machine: Machine, key: str, hint: str) -> None:
        """Check the hint that a node shows for a retirement for which `knows_lun_added` holds."""
        if "Do not unmap" not in hint:
            self._check.fail(INVARIANT, machine, f"{key} does not warn against unmapping, although the LUN was added again")

    def check_settled(self) -> None:
        """Check that all tasks have ended with the right results. The cluster must have converged."""
        if unsettled := self.find_unsettled():
            self._check.fail(INVARIANT, *unsettled)

    def find_unsettled(self) -> tuple[Machine, str] | None:
        """Return a node that lacks a result which it must reach in a converged cluster, with a description."""
        machines = self._world.participants
        known = [self._knowledge_of(machine) for machine in machines]
        for machine, key in product(machines, self._created):
            if self._options(machine, key) is None:
                continue
            record = machine.disk.tasks.get(key.rpartition("/")[2])
            result = record.result if record else ""
            if result != "done" and any((machine.name, key) in knowledge.witnessed for knowledge in known):
                return machine, f"{key} is no longer done, although a peer has seen it succeed"
            has_age = any(key in knowledge.authored for knowledge in known) or self._hears_age(machine, key)
            if not result and has_age and machine.running.caught_up and not self._is_cut_off(machine, key):
                return machine, f"{key} never ends, although the node has caught up"
        return None

    def _options(self, machine: Machine, key: str) -> Mapping[str, str] | None:
        """Return the task's options according to the node's edits, or None if it does not have the task."""
        state = self._check.processes[machine].state
        assert state is not None
        return next(filter(None, (self._check.oracle.edits[number].changes[key] for number in state.siblings.get(key, ()))), None)

    def _peers(self, machine: Machine) -> set[str]:
        return {member.name for member in machine.running.replica.registry.active} - {machine.name}

    def _is_fresh(self, machine: Machine, name: str) -> bool:
        return machine.running.freshness(name, machine.now(self._world.now)) is Freshness.FRESH

    def _is_cut_off(self, machine: Machine, key: str) -> bool:
        """Return whether the task is a retirement, and the node reaches no peer although it has one that is not excused."""
        options, peers = self._options(machine, key) or {}, self._peers(machine)
        if not options.get("operation", "").startswith("retire") or peers <= set(options.get("ignored-nodes", "").split(",")):
            return False
        return not any(self._is_fresh(machine, name) for name in peers)

    def _fail(self, machine: Machine, key: str, reason: str) -> None:
        self._check.fail(INVARIANT, machine, f"{key} runs, although {reason}")

    def _knowledge_of(self, machine: Machine) -> _Knowledge:
        if machine not in self._knowledge or self._knowledge[machine].disk is not machine.disk:
            self._knowledge[machine] = _Knowledge(machine.disk)
        return self._knowledge[machine]

    def _prohibition(self, machine: Machine, state: ExpectedState, key: str) -> str:
        """Return why a node with this state must not work on the task, or an empty string."""
        oracle = self._check.oracle
        edits = [oracle.edits[number] for number in state.siblings.get(key, ())]
        if not edits:
            return "it was revoked"
        value = edits[0].changes[key]
        if any(edit.changes[key] != value for edit in edits):
            return "it is in conflict"
        if value is None:
            return "it was deleted"
        if "cancelled" in value:
            return "it was cancelled"
        if machine.name not in value["nodes"].split(","):
            return "it names other nodes"
        if not value["operation"].startswith("retire"):
            return ""
        if any(edit.owner not in oracle.removals.admins for edit in edits):
            return "its author is no admin"
        return "the LUN was added again" if self._has_lun_again(state, value) else ""

    def _has_lun_again(self, state: ExpectedState, options: Mapping[str, str]) -> bool:
        if not options["operation"].startswith("retire"):
            return False
        lun = f"wwid/{options['wwid']}"
        return any(self._check.oracle.edits[number].changes[lun] is not None for number in state.siblings.get(lun, ()))

    def _fresh_cells(self, machine: Machine, key: str) -> dict[str, CellView]:
        """Return the fresh reports of other nodes on the task, as this node has them."""
        cell_id = (_CELL_KIND, key.rpartition("/")[2])
        return {
            name: stream.entries[cell_id].cell
            for name, stream in machine.running.health.streams.items()
            if name != machine.name and cell_id in stream.entries and self._is_fresh(machine, name)
        }

    def _hears_age(self, machine: Machine, key: str) -> bool:
        return bool(self._age_sources[key]) and any(cell.detail.get("age_seconds") for cell in self._fresh_cells(machine, key).values())

    def _could_know_age(self, machine: Machine, key: str) -> bool:
        """Return whether the age has reached this machine, or the machine from which it was cloned."""
        return any(source.name == machine.name for source in self._age_sources[key])

    def _can_detect_restore(self, machine: Machine, key: str) -> bool:
        """Return whether a node whose journal was rolled back has any evidence of that."""
        engine = machine.running
        lists = (cell.detail.get("finished") for cell in self._fresh_cells(machine, key).values())
        listed = any(isinstance(names, list | tuple) and machine.name in names for names in lists)
        return listed or engine.identity.restored or engine.counters["restored"] > 0

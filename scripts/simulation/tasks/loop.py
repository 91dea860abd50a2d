"""A model of the task loop of all nodes. The entries, the ages and the decisions come from the product's own code.

The journal is part of the simulated database, so a restore rolls it back. The reports are real cells, which the engines gossip. An
operation only consists of a random number of passes. In monitor mode, the last pass is the one that sees the admin's work.
"""

from dataclasses import replace
from random import Random

from agent.features.tasks.report import NodeReport, build_report
from agent.host.tasks import history, rules
from apply.cells.tasks import TASK_PROGRESS, StepState, TaskProgress
from apply.tasks.entry import TaskEntry, read_tasks
from gossip.sync.actor_choice import Continuity
from scripts.simulation.checks.checker import Checker
from scripts.simulation.tasks.checker import TaskChecker
from scripts.simulation.world.disk import TaskRecord
from scripts.simulation.world.hosts import is_synced
from scripts.simulation.world.machine import Machine
from store.health.cells import Cell
from store.health.matrix import Freshness

ROUND_MS = 250
FINISH_MS = 20_000
"""How long the tasks may take to end after the cluster has converged."""
COMPLETION_CHANCE = 0.2
"""The probability that a pass is the last one. It is low, so that many faults hit a task in progress."""


class TaskLoops:
    """The task loops of all machines in one world."""

    def __init__(self, check: Checker, random: Random) -> None:
        self.world = check.world
        self.checker = TaskChecker(check)
        self.skipped_seconds = 0.0
        """The time for which all machines were off. The rest of the simulation does not count it."""
        self._random = random
        self._finishing = False
        self._contacts: dict[tuple[Machine, int], rules.PeerContact] = {}
        self._recovered: dict[Machine, int] = {}
        """The incarnation in which each machine caught up after a restore."""
        self.world.at(self.world.now + ROUND_MS, self._run_all)

    @property
    def now(self) -> float:
        """The true time in seconds, which is also the reading of every persistent clock."""
        return self.world.now / 1000 + self.skipped_seconds

    def entries(self, machine: Machine) -> dict[str, TaskEntry]:
        """Return the tasks in the machine's configuration."""
        registers = machine.running.replica.registers
        return read_tasks(registers, registers.winners().others)

    def finish(self) -> None:
        """Let every pass complete its operation, and check that all tasks end. Call this after the cluster has converged."""
        self._finishing = True
        deadline = self.world.now + FINISH_MS
        self.world.run(ROUND_MS)
        while self.checker.find_unsettled() and self.world.now < deadline:
            self.world.run(ROUND_MS)
        self.checker.check_settled()

    def _run_all(self) -> None:
        self.world.at(self.world.now + ROUND_MS, self._run_all)
        for machine in self.world.up:
            self._run_round(machine)

    def _run_round(self, machine: Machine) -> None:
        self.checker.before_round(machine)
        engine, entries, journal = machine.running, self.entries(machine), dict(machine.disk.tasks)
        restored = engine.continuity is Continuity.RESTORED and self._recovered.get(machine) != machine.incarnation
        self._contact(machine).update(any(self._is_fresh(machine, name) for name in self._peers(machine)), self.now)
        cells = []
        for task_id in sorted({*entries, *(name for name, record in journal.items() if record.seen)}):
            record = journal[task_id] = self._advance(machine, task_id, entries.get(task_id), journal.get(task_id, TaskRecord()), restored)
            if task_id in entries:
                progress = TaskProgress(age_seconds=rules.reported_age(self._age(record)), **record.history._asdict())
                state = record.result or (StepState.MANUAL if machine.monitor_only else StepState.PENDING).value
                cells.append(Cell(TASK_PROGRESS, task_id, state, (), progress.to_plain()))
        machine.disk.tasks = journal
        if restored and is_synced(machine):
            self._recovered[machine] = machine.incarnation
        if (published := (machine.incarnation, tuple(cells))) != machine.task_cells:
            machine.task_cells = published
            self.world.report(machine, machine.map_states)
        for cell in cells:
            entry = entries[cell.key[1]]
            if entry.task is not None and self.checker.knows_lun_added(machine, entry.key):
                report = build_report(entry, {machine.name: NodeReport(True, cell.state, cell.read(TaskProgress))})
                self.checker.check_warning(machine, entry.key, report["hint"])

    def _advance(self, machine: Machine, task_id: str, entry: TaskEntry | None, record: TaskRecord, inherited: bool) -> TaskRecord:
        """Merge the peers' reports into the record, and make one pass if the rules allow it."""
        reports = self._reports(machine, task_id)
        peers = self._peers(machine)
        age = rules.known_age(self._age(record), (report.age_seconds for name, report in reports.items() if self._is_fresh(machine, name)))
        record = replace(record, seen=True, created=None if age is None else self.now - age)
        if entry is not None:
            record = replace(record, history=history.extend_history(record.history, entry, reports, peers))
            if history.was_done_before_restore(entry, StepState(record.result or StepState.PENDING), reports, inherited=inherited):
                return replace(record, result=StepState.DONE.value)
        if record.result:
            return record
        standing = rules.NodeStanding(
            node=machine.name,
            level=machine.running.replica.registers.level,
            caught_up=is_synced(machine),
            age_seconds=age,
            inherited=inherited,
            finished_according_to=[name for name, report in reports.items() if report.saw_this_node_finish],
            cut_off_from=peers if self._contact(machine).is_cut_off(self.now) else (),
            lun_added_again=record.history.lun_added_again,
        )
        decision = rules.eligibility(entry, standing)
        self.world.coverage[decision.code or "task pass"] += 1
        if decision.verdict is not rules.Clearance.RUN:
            return replace(record, result=StepState.SKIPPED.value) if decision.verdict is rules.Clearance.NEVER else record
        assert entry is not None
        completes = self._finishing or self._random.random() < COMPLETION_CHANCE
        self.checker.on_pass(machine, entry.key, self.now, completes=completes)
        self.world.coverage["task done"] += completes
        self.world.coverage["task done in monitor mode"] += completes and machine.monitor_only
        return replace(record, result=StepState.DONE.value) if completes else record

    def _age(self, record: TaskRecord) -> float | None:
        return None if record.created is None else max(0.0, self.now - record.created)

    def _contact(self, machine: Machine) -> rules.PeerContact:
        return self._contacts.setdefault((machine, machine.incarnation), rules.PeerContact())

    def _peers(self, machine: Machine) -> list[str]:
        return [member.name for member in machine.running.replica.registry.active if member.name != machine.name]

    def _is_fresh(self, machine: Machine, name: str) -> bool:
        return machine.running.freshness(name, machine.now(self.world.now)) is Freshness.FRESH

    def _reports(self, machine: Machine, task_id: str) -> dict[str, history.PeerProgress]:
        """Return the other nodes' last reports on the task."""
        streams = machine.running.health.streams
        entries = {name: stream.entries.get((TASK_PROGRESS, task_id)) for name, stream in streams.items() if name != machine.name}
        cells = {name: entry.cell for name, entry in entries.items() if entry is not None and entry.cell.state != "absent"}
        return {name: history.read_peer_progress(cell, machine.name) for name, cell in cells.items()}

"""Random actions that concern tasks: requests, cancellations, deletions, forgeries and the passing of days."""

from dataclasses import replace
from random import Random

from apply.tasks.entry import cancellation_changes, creation_changes, task_key, task_options
from apply.tasks.task import Operation, Task
from scripts.simulation.tasks.loop import TaskLoops
from scripts.simulation.world.disk import TaskRecord
from scripts.simulation.world.machine import Machine
from scripts.simulation.world.world import Action, World
from store.document import TASK_PREFIX, WWID_PREFIX
from store.replica.auth.members import Role

WWIDS = tuple(f"360050768018105238000000000001{n:03x}" for n in range(4))
"""The LUNs of tasks. Other random edits do not touch them, because they would add every retired LUN again within seconds."""
MAX_VOID_EDITS = 8
"""Fewer than the number after which an author is cut off, which the oracle does not model."""


class TaskActions:
    """The actions of one run. Each has the signature of an `Action`."""

    def __init__(self, loops: TaskLoops) -> None:
        self._loops = loops
        self._count = 0
        self._void_edits = 0

    def weighted(self) -> list[tuple[Action, int]]:
        """Return the actions with their weights."""
        return [(self.create, 25), (self.cancel, 8), (self.delete, 4), (self.add_lun, 6), (self.forge, 5), (self.pass_days, 5)]

    def new_task(self, world: World, operation: Operation, wwid: str) -> Task:
        """Return a task for all members, with a new ID."""
        self._count += 1
        nodes = tuple(machine.name for machine in world.members)
        return Task(id=f"{self._count:08x}", operation=operation, nodes=nodes, wwid="" if operation is Operation.RESCAN else wwid)

    def request(self, machine: Machine, task: Task) -> None:
        """Request the task as the agent does. The engine rejects it if the node's role is too low."""
        self.start_clock(machine, task_key(task), task)
        self._loops.world.edit(machine, creation_changes(task))

    def start_clock(self, machine: Machine, key: str, task: Task) -> None:
        """Record on the author's machine that the task has the age 0."""
        machine.disk.tasks = {**machine.disk.tasks, task.id: TaskRecord(created=self._loops.now)}
        self._loops.checker.on_created(key, machine, self._loops.now)

    def create(self, world: World, random: Random) -> bool:
        """Request a task on any node. Sometimes all other nodes are excused."""
        if not world.up:
            return False
        author, task = random.choice(world.up), self.new_task(world, random.choice(list(Operation)), random.choice(WWIDS))
        if task.operation.retires and random.random() < 0.2:
            task = replace(task, ignored_nodes=tuple(name for name in task.nodes if name != author.name))
        self.request(author, task)
        return True

    def cancel(self, world: World, random: Random) -> bool:
        """Cancel the newest task that a node knows."""
        for machine in random.sample(world.up, len(world.up)):
            if entries := [entry for entry in self._loops.entries(machine).values() if entry.task is not None]:
                world.edit(machine, cancellation_changes(entries[-1]))
                return True
        return False

    def delete(self, world: World, random: Random) -> bool:
        """Delete a task, finished or not. Another node may cancel it at the same time, which is a conflict."""
        for machine in random.sample(world.admins, len(world.admins)):
            if entries := list(self._loops.entries(machine).values()):
                world.edit(machine, {random.choice(entries[-2:]).key: None})
                return random.random() < 0.5 or self.cancel(world, random)
        return False

    def add_lun(self, world: World, random: Random) -> bool:
        """Add a LUN, which may be in the middle of its retirement, or remove it again."""
        if machines := world.up:
            world.edit(random.choice(machines), {WWID_PREFIX + random.choice(WWIDS): {} if random.random() < 0.7 else None})
        return bool(machines)

    def forge(self, world: World, random: Random) -> bool:
        """Let an editor with a modified program request a retirement, under its own prefix or under that of the admins."""
        editors = [machine for machine in world.up if machine.member.role is Role.EDITOR and not machine.writing and machine.running.member]
        if not editors or self._void_edits >= MAX_VOID_EDITS:
            return False
        editor, task = random.choice(editors), self.new_task(world, Operation.RETIRE, random.choice(WWIDS))
        key = random.choice((task_key(task), TASK_PREFIX + task.id))
        changes = {key: task_options(task), WWID_PREFIX + task.wwid: None}
        self.start_clock(editor, key, task)
        world.coverage["task forged"] += 1
        if key.startswith(TASK_PREFIX):
            world.edit(editor, changes)
        else:
            self._void_edits += 1
            world.crash(editor)
            world.inject_edit(editor, editor.member, changes)
            world.start(editor)
        return True

    def pass_days(self, world: World, random: Random) -> bool:
        """Switch all machines off for hours or days. Only this action makes tasks old, because each simulated second has a cost."""
        for machine in [machine for machine in world.machines.values() if machine.engine is not None]:
            world.crash(machine)
            world.at(world.now + random.randint(100, 3_000), _restart, world, machine)
        self._loops.skipped_seconds += random.uniform(0, random.choice((0.2, 4, 12))) * 86_400
        return True


def _restart(world: World, machine: Machine) -> None:
    if machine.engine is None and not machine.gone:
        world.start(machine)

"""The collection of the facts from which `agent.host.tasks.rules` decides whether this node may work on a task."""

import time
from collections.abc import Collection

from agent.cluster.view.cluster_view import ClusterView
from agent.host.desired_state import retained_wwids
from agent.host.removal_gate import RemovalGate
from agent.host.shared_state import HostState
from agent.host.tasks.journal import TaskRecord, TaskStore
from agent.host.tasks.peers import PeerReports
from agent.host.tasks.rules import Clearance, Eligibility, NodeStanding, PeerContact, eligibility
from apply.tasks.entry import TaskEntry
from apply.tasks.task import Operation, Task
from gossip.engine import Engine
from gossip.sync.actor_choice import Continuity
from store.codes.cluster import LEFT
from store.codes.finding import Finding
from store.codes.revocation import EDITS_FELL
from store.codes.tasks import TASK_INVALID, TASK_LUN_NEEDED
from store.document import WWID_PREFIX


class TaskGate:
    """The check that precedes every pass, and that is repeated whenever a pass takes the lock."""

    def __init__(
        self, state: HostState, view: ClusterView, engine: Engine, removal_gate: RemovalGate, store: TaskStore, peers: PeerReports
    ) -> None:
        self._state = state
        self._view = view
        self._engine = engine
        self._removal_gate = removal_gate
        self._store = store
        self._peers = peers
        self._recovered = False
        """Whether this node has caught up after a restore. Until then, it may have run the tasks that it has or receives."""
        self._inherited: set[str] = set()
        self._resumed = False
        self._contact = PeerContact()

    def track_restore(self, own_tasks: Collection[str]) -> None:
        """Record the tasks that a restored node has before it has caught up. Call this after every change.

        `own_tasks` were created by this process.
        """
        if not self._recovered and self._engine.continuity is Continuity.RESTORED:  # also if only a peer revealed the restore
            self._inherited |= self._view.config.tasks.keys() - set(own_tasks)
            self._recovered = self._engine.caught_up

    async def record_resumption(self) -> None:
        """Let the new tasks of a restored node survive a restart. Call this after `check` has permitted a pass. Raises PathmeshError."""
        if self._resumed or self._engine.continuity is not Continuity.RESTORED:
            return
        inherited = self._inherited.intersection(self._view.config.tasks)
        if all(self._store.tasks.get(task_id, TaskRecord()).state.final for task_id in inherited):
            await self._removal_gate.record_tasks_resumed()
            self._resumed = True

    def track_contact(self) -> None:
        """Record whether a peer is reachable. Call this whenever the freshness of a node changes."""
        self._contact.update(any(node != self._view.own_name for node in self._view.fresh_nodes()), time.monotonic())

    def is_inherited(self, task_id: str) -> bool:
        """Return whether this node had or received the task before it had caught up after a restore."""
        return task_id in self._inherited

    def check(self, task_id: str) -> Eligibility:
        """Decide whether this node may work on a task now. The task must have a record in the journal."""
        self.track_contact()
        view = self._view
        config, entry = view.config, None if task_id in self._store.removed else view.config.tasks.get(task_id)
        peers = config.members - {view.own_name}
        # Before a peer's health has arrived, a node cannot know that peers have seen it finish.
        is_informed = self._contact.has_had_contact or not peers
        standing = NodeStanding(
            node=view.own_name,
            level=config.level,
            caught_up=is_informed and self._removal_gate.is_caught_up(config),
            age_seconds=self._store.age(task_id),
            hold=self._hold(entry),
            inherited=self.is_inherited(task_id),
            finished_according_to=[node for node, report in self._peers.of_task(task_id).items() if report.saw_this_node_finish],
            cut_off_from=peers if self._contact.is_cut_off(time.monotonic()) else (),
            lun_added_again=self._store.tasks[task_id].lun_added_again,
        )
        decision = eligibility(entry, standing)
        if decision.verdict is Clearance.RUN and entry is not None and entry.task is not None:
            return self._objection(entry.task) or decision
        return decision

    def _hold(self, entry: TaskEntry | None) -> Finding | None:
        if self._state.purging:
            return Finding(LEFT, "this node is leaving the cluster, so it runs no tasks")
        if entry is not None and entry.task is not None and WWID_PREFIX + entry.task.wwid in self._engine.replica.unconfirmed_keys:
            return Finding(EDITS_FELL, "a change to the LUN was revoked, and no admin has confirmed that yet")
        return self._removal_gate.hold_reason()

    def _objection(self, task: Task) -> Eligibility | None:
        """Return why a task that the rules permit must not run: its entry was replaced, or a storage has come to need its LUN."""
        record = self._store.tasks[task.id]
        if (record.operation, record.wwid) != (task.operation, task.wwid):
            return Eligibility(Clearance.NEVER, TASK_INVALID, "the task was replaced by a different one with the same ID")
        if task.operation is Operation.RETIRE and (reason := self._needed_luns().get(task.wwid)):
            return Eligibility(Clearance.NEVER, TASK_LUN_NEEDED, f"the LUN is not retired, because {reason}")
        return None

    def _needed_luns(self) -> dict[str, str]:
        return retained_wwids(self._view.host_config) | retained_wwids(self._view.config)

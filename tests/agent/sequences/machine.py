"""The steps of the sequence test. Each changes the truth and the cluster alike, and is followed by one poll on every node."""

import asyncio
import contextlib
import sys
import tempfile
from collections.abc import Callable, Coroutine, Iterable
from functools import partial
from itertools import product
from pathlib import Path
from typing import Any

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, precondition, rule

from agent.cluster.diagnosis.cluster import Evidence
from agent.edits.accept.disks import accept_size, confirm_disk
from agent.edits.accept.paths import accept_paths
from agent.features.alerts.message import AlertMessage
from agent.features.audit.report.cluster import accept_warnings
from agent.features.tasks.edits import create_task
from agent.features.tasks.retirement import draft_retirement
from apply.tasks.task import Operation, Task
from store.errors import UsageError
from tests.agent.sequences import invariants, one_list, problem_rules
from tests.agent.sequences.cluster import Agent, Clock, Cluster, device
from tests.agent.sequences.interfaces import Answers, ask, audit, shown_by
from tests.agent.sequences.truth import (
    AFTER_UDEV_SECONDS,
    ARRIVING,
    AUDIT_FAULTS,
    BLOCKED_SECONDS,
    DOMAINS,
    FIRST_SIZE_GIB,
    FLAP_SECONDS,
    GROWTH_SECONDS,
    GUESTS,
    LUNS,
    NEXT_STEP_BACK,
    NODES,
    PATHS,
    PAUSING_NODE,
    SERIALS,
    WRITERS,
    HostLun,
    PathState,
    Truth,
)
from tests.support.reassurance import Harm, nothing_reassures, the_last_alert_has_the_harm

# Most steps hit the same LUN, because faults that follow each other in one place are the subject of this test.
a_node = st.sampled_from((*NODES, "n2"))
some_nodes = st.sampled_from([("n2",), ("n1",), NODES, ("n2", "n3")])
a_lun = st.sampled_from((LUNS[0], LUNS[0], LUNS[0], LUNS[1]))
some_paths = st.sampled_from([(0,), (0, 1), (1, 2, 3), (0, 1, 2), PATHS])

ERROR_DELAY = (1, 1, 3, 6, 3)
"""The seconds between the rounds of a wait. An error is alerted within this time."""
WARNING_DELAY = (20, 3, 125, 3)
"""The further rounds after which anything worse is alerted: the grace time, and then the gathering time."""
RECOVERY_DELAY = (35, 125)
"""The further rounds after which an improvement is alerted, even if another message has just been sent."""


def _end_block(state: PathState, lun: HostLun, path: int, now: float) -> None:
    lun.unblock(path, now)
    lun.set_path(path, state, now)


def _step_back(lun: HostLun, path: int, now: float) -> None:
    _end_block(NEXT_STEP_BACK.get(lun.paths[path], PathState.UP), lun, path, now)


class Sequences(RuleBasedStateMachine):
    """A healthy cluster of three nodes and two LUNs, and everything that can happen to it."""

    def __init__(self) -> None:
        super().__init__()
        self._directory, self._loop = tempfile.TemporaryDirectory(), asyncio.new_event_loop()
        self.truth, self.clock = Truth(), Clock()
        self.cluster = Cluster(Path(self._directory.name), self.truth, self.clock)
        self._step_times: list[float] = []
        self._worsened_at = self._alerted_at = 0.0
        self._phases_end_at = 0.0
        """Until when a block or an arrival may become a problem without a further step. The alerts' delays start then."""
        self._broken_by_alerts: list[AssertionError] = []
        self.cluster.on_alert = self._check_alert
        self._run(self.cluster.set_up())
        assert not self.cluster.inbox

    def teardown(self) -> None:
        """End each sequence with a check of all invariants, unless it has already failed."""
        with self._directory, contextlib.closing(self._loop):
            try:
                if sys.exception() is None:
                    self.minutes_pass(long=False)
            finally:
                self._loop.run_until_complete(self._loop.shutdown_default_executor())

    # -- paths and sizes ----------------------------------------------------------------------------------------------

    @rule(nodes=some_nodes, wwid=a_lun, paths=some_paths)
    def paths_fail(self, nodes: Iterable[str], wwid: str, paths: Iterable[int]) -> None:
        self._set_paths(nodes, wwid, paths, PathState.FAILED)

    @rule(nodes=some_nodes, wwid=a_lun, paths=some_paths)
    def paths_vanish(self, nodes: Iterable[str], wwid: str, paths: Iterable[int]) -> None:
        self._set_paths(nodes, wwid, paths, PathState.GONE)

    @rule(nodes=some_nodes, wwid=a_lun, paths=some_paths)
    def paths_return(self, nodes: Iterable[str], wwid: str, paths: Iterable[int]) -> None:
        self._set_paths(nodes, wwid, paths, PathState.UP)

    @rule(nodes=some_nodes, path=st.sampled_from((0, 3)), vanish=st.booleans())
    def port_fails(self, nodes: Iterable[str], path: int, vanish: bool) -> None:
        """These nodes lose one path of every LUN, which gives a cause in the SAN. The kernel blocks the path first."""
        self._change_ports(nodes, [path], HostLun.block)
        for state in (PathState.FAILED, PathState.GONE) if vanish else (PathState.FAILED,):
            self._rounds([1])
            self._change_ports(nodes, [path], partial(_end_block, state))
        self._after_step()

    @rule(nodes=some_nodes, paths=some_paths)
    def ports_are_blocked(self, nodes: Iterable[str], paths: Iterable[int]) -> None:
        """The block lasts until a later step ends it, as with `fast_io_fail_tmo off`."""
        self._change_ports(nodes, paths, HostLun.block)
        self._after_step()

    @rule(nodes=some_nodes, paths=some_paths, steps=st.sampled_from((1, 2, 3)))
    def ports_return(self, nodes: Iterable[str], paths: Iterable[int], steps: int) -> None:
        """Removed paths need three steps: the scan, udev and multipathd. They stay in their phase until a later step."""
        for _ in range(steps - 1):
            self._change_ports(nodes, paths, _step_back)
            self._rounds([1])
        self._change_ports(nodes, paths, _step_back)
        self._after_step(worse=False)

    @rule(node=a_node, wwid=a_lun, times=st.sampled_from((3, 2)))
    def a_path_bounces(self, node: str, wwid: str, times: int) -> None:
        for state in (PathState.FAILED, PathState.UP) * times:
            self._set_paths([node], wwid, [0], state)

    @rule(nodes=some_nodes, wwid=a_lun, size=st.sampled_from((FIRST_SIZE_GIB // 2, FIRST_SIZE_GIB, FIRST_SIZE_GIB * 2)))
    def size_changes(self, nodes: Iterable[str], wwid: str, size: int) -> None:
        """The array resizes the LUN, and these nodes rescan it."""
        for node in nodes:
            lun = self.truth.luns[node, wwid]
            if size > lun.size == lun.map_size:
                lun.may_grow_until = self.clock.now + 1 + GROWTH_SECONDS  # from the next poll
            lun.size = size
            self.cluster.hosts[node].update()
        self._after_step()

    @rule(nodes=some_nodes, wwid=a_lun)
    def map_is_resized(self, nodes: Iterable[str], wwid: str) -> None:
        for node in nodes:
            lun, host = self.truth.luns[node, wwid], self.cluster.hosts[node]
            host.run(f"resize map {wwid}")
            for path in lun.having(PathState.LEFT_OUT):
                host.run(f"add path {device(wwid, path)}")
            lun.resize_map()
        self._after_step()

    @rule(node=a_node, wwid=a_lun, serial=st.sampled_from(SERIALS))
    def serial_number_changes(self, node: str, wwid: str, serial: str) -> None:
        self.truth.luns[node, wwid].serial = serial
        self.cluster.hosts[node].update()
        self._after_step()

    # -- the audit's facts --------------------------------------------------------------------------------------------

    @rule(nodes=some_nodes, wwid=a_lun, code=st.sampled_from(AUDIT_FAULTS))
    def audit_fault_begins_or_ends(self, nodes: Iterable[str], wwid: str, code: str) -> None:
        for lun in (self.truth.luns[node, wwid] for node in nodes):
            lun.faults ^= {code} if lun.map_size else set()
        self._after_step()

    @rule(code=st.sampled_from((*AUDIT_FAULTS, "host-problem")))
    def audit_warnings_are_accepted(self, code: str) -> None:
        """Accept all warnings of one check. For `host-problem`, that changes nothing outside the audit."""
        agent = self._admin()
        [check] = [check for check in self._run(audit(agent))["checks"] if check["code"] == code]
        ids = [warning["id"] for warning in check["warnings"]]
        self._run(accept_warnings(agent.problems, agent.writer, ids, reason="intended", revoke=False, dry_run=False))
        for (node, _), lun in self.truth.luns.items():
            if node in self.truth.counted_nodes():
                lun.accepted_faults |= lun.faults & {code}
        self._after_step(rounds=2)

    @precondition(lambda self: not self.truth.stopped)
    @rule(wwid=a_lun)
    def double_mount_begins_or_ends(self, wwid: str) -> None:
        if all(self.truth.luns[node, wwid].map_size for node in NODES):
            self.truth.mounted_twice ^= {wwid}
        self._after_step()

    @precondition(lambda self: not self.truth.stopped and not self.truth.retiring)
    @rule(wwid=a_lun)
    def guest_pauses_or_stops(self, wwid: str) -> None:
        if self.truth.luns[PAUSING_NODE, wwid].map_size:
            self.truth.paused ^= {wwid}
        self._after_step()

    @precondition(lambda self: not self.truth.stopped and not self.truth.retiring)
    @rule(wwid=a_lun)
    def second_copy_starts_or_stops(self, wwid: str) -> None:
        if all(self.truth.luns[node, wwid].map_size for node in NODES):
            self.truth.running_twice ^= {wwid}
        self._after_step()

    # -- tasks --------------------------------------------------------------------------------------------------------

    @precondition(lambda self: not self.truth.retiring)
    @rule(wwid=st.sampled_from(LUNS))
    def dead_lun_is_retired(self, wwid: str) -> None:
        """The array removes the LUN, and an admin runs `lun retire --dead`, which waits for the guests."""
        self._set_paths(NODES, wwid, PATHS, PathState.FAILED)
        self._create(draft_retirement(self._admin().view, self._task_id(), wwid, dead=True, ignore_nodes=self.truth.stopped))
        self.truth.retiring.add(wwid)
        self._after_step(rounds=2)

    @rule(wwid=a_lun)
    def resize_task_runs(self, wwid: str) -> None:
        """The array grows the LUN, and the nodes follow one after the other. A node that lacks a path waits."""
        task = Task(id=self._task_id(), operation=Operation.RESIZE, nodes=NODES, wwid=wwid)
        self._create(task)
        self._rounds([1, 1])
        for node, agent in self.cluster.agents.items():
            lun, host = self.truth.luns[node, wwid], self.cluster.hosts[node]
            if done := lun.usable == len(PATHS):
                lun.size = FIRST_SIZE_GIB * 2
                host.update()
                host.run(f"resize map {wwid}")
                lun.resize_map()
            self._run(agent.tasks.record_resize(task.id, done=done))
            self._after_step()

    # -- agents and admins --------------------------------------------------------------------------------------------

    @precondition(lambda self: len(self.cluster.agents) > 1)
    @rule(node=a_node)
    def agent_stops(self, node: str) -> None:
        self._stop(node)
        self._after_step(rounds=3)

    @rule(node=a_node, reboot=st.booleans())
    def agent_restarts(self, node: str, reboot: bool) -> None:
        self._stop(node)
        for wwid in LUNS:
            if reboot:
                self.truth.luns[node, wwid].reboot()
            self.truth.luns[node, wwid].restart_agent(self.clock.now + 1)
        if reboot:
            self.truth.mounted_twice = set() if node in WRITERS else self.truth.mounted_twice
            self.truth.running_twice = set() if node in WRITERS else self.truth.running_twice
            self.truth.paused = set() if node == PAUSING_NODE else self.truth.paused
            self.cluster.hosts[node].boot()
        self.truth.stopped.remove(node)
        self._run(self.cluster.start(node))
        self._after_step(rounds=3)

    @rule(node=a_node, wwid=a_lun)
    def paths_are_accepted(self, node: str, wwid: str) -> None:
        agent, lun = self._admin(), self.truth.luns[node, wwid]
        options: dict[str, Any] = {"by": agent.identity.name, "reason": "", "expires_seconds": None, "dry_run": False}
        try:
            self._run(accept_paths(agent.view, agent.writer, wwid, [node], **options))
        except UsageError:
            assert node in self.truth.stopped or not lun.usable or lun.blocked or wwid in self.truth.retiring
        else:
            lun.expected = lun.in_map
            self.truth.paths_accepted.add(wwid)
        self._after_step(rounds=2)

    @precondition(lambda self: any(lun.seen_at_risk for lun in self.truth.luns.values()))
    @rule(wwid=a_lun)
    def size_is_accepted(self, wwid: str) -> None:
        agent = self._admin()
        with contextlib.suppress(UsageError):  # a refusal changes nothing
            size = self._run(accept_size(agent.view, agent.writer, wwid, shown=None, reason="", dry_run=False)).size // 2**30
            luns = [self.truth.luns[node, wwid] for node in NODES]
            assert any(size in (lun.size, lun.accepted_size) for lun in luns)
            for lun in luns:
                lun.accepted_size = size
        self._after_step(rounds=2)

    @precondition(lambda self: any(map(self.truth.two_disks, LUNS)))
    @rule(wwid=a_lun)
    def disk_is_confirmed(self, wwid: str) -> None:
        agent = self._admin()
        with contextlib.suppress(UsageError):  # a refusal changes nothing
            self._run(confirm_disk(agent.view, agent.writer, wwid, shown=None, reason="", dry_run=False))
            self.truth.confirmed_serials[wwid] = self.truth.serials(wwid)
        self._after_step(rounds=2)

    @rule(node=a_node)
    def maintenance_begins_or_ends(self, node: str) -> None:
        self.truth.maintenance ^= {node}
        begins = node in self.truth.maintenance
        self._run(self._admin().members.set_maintenance(node, begins))
        self._after_step(rounds=2, worse=not begins)

    # -- time ---------------------------------------------------------------------------------------------------------

    @rule()
    def seconds_pass(self) -> None:
        if self.clock.now < self._phases_end_at:
            self._rounds([BLOCKED_SECONDS, AFTER_UDEV_SECONDS - BLOCKED_SECONDS + 1])
        self._rounds(ERROR_DELAY)
        invariants.every_error_is_alerted(self.truth, self.clock.now, self.cluster.inbox)

    @rule(long=st.booleans())
    def minutes_pass(self, long: bool) -> None:
        """Wait for all documented delays, with `long` also until no path is flapping any more, and check everything."""
        if long:
            self._rounds((1, 1, FLAP_SECONDS, 1))
        begun = self.clock.now
        self.seconds_pass()
        self._rounds(WARNING_DELAY)
        invariants.every_worsening_is_alerted(self.truth, self.clock.now, self.cluster.inbox)
        the_last_alert_has_the_harm(self._harms(), self.cluster.inbox[-1] if self.cluster.inbox else None)
        self._rounds(RECOVERY_DELAY)
        if any(begun - 5 < at + FLAP_SECONDS <= self.clock.now + 5 for at in self._step_times):
            self.minutes_pass(long=False)  # flapping or learning may have ended during the wait, which starts the delays again
            return
        truth, now = self.truth, self.clock.now
        answers_by_node = {name: self._ask(name) for name in self.cluster.agents}
        invariants.all_interfaces_agree(truth, answers_by_node)
        for answers in answers_by_node.values():
            invariants.there_is_no_false_alarm(truth, now, answers)
            invariants.the_last_alert_describes_the_present(truth, self.cluster.inbox, answers, exactly=long)

    # -- what the steps share -----------------------------------------------------------------------------------------

    def _run(self, coroutine: Coroutine[Any, Any, Any]) -> Any:
        with self.clock.installed():
            return self._loop.run_until_complete(coroutine)

    def _admin(self) -> Agent:
        return self.cluster.agents[min(self.cluster.agents)]

    def _task_id(self) -> str:
        return f"{len(self._step_times):08x}"

    def _create(self, task: Task) -> None:
        agent = self._admin()
        self._run(create_task(agent.view, agent.writer, task))

    def _stop(self, node: str) -> None:
        if node not in self.truth.stopped:
            self.truth.stop(node, self.clock.now)
            self._run(self.cluster.stop(node))

    def _set_paths(self, nodes: Iterable[str], wwid: str, paths: Iterable[int], state: PathState) -> None:
        for node in nodes:
            for path in paths:
                self.truth.luns[node, wwid].set_path(path, state, self.clock.now + 1)
            self.cluster.hosts[node].update()
        self._after_step(worse=state is not PathState.UP)

    def _change_ports(self, nodes: Iterable[str], paths: Iterable[int], change: Callable[[HostLun, int, float], None]) -> None:
        for node in nodes:
            for wwid, path in product(LUNS, paths):
                change(self.truth.luns[node, wwid], path, self.clock.now + 1)
            self.cluster.hosts[node].update()

    def _after_step(self, *, rounds: int = 1, worse: bool = True) -> None:
        """Anything worse must show after one poll. Gossip needs further rounds to notice a stopped agent or to deliver an edit."""
        self._step_times.append(self.clock.now)
        if worse:
            self._worsened_at = self.clock.now
        self._rounds([1] * rounds)
        if any(lun.blocked or lun.having(*ARRIVING, PathState.LEFT_OUT) for lun in self.truth.luns.values()):
            self._phases_end_at = self.clock.now + AFTER_UDEV_SECONDS
        name = sorted(self.cluster.agents)[len(self._step_times) % len(self.cluster.agents)]
        self._ask(name)
        self._run(self._compare_ids())

    def _ask(self, name: str) -> Answers:
        """Return the answers of one agent, after checking what must hold at any time."""
        truth, now = self.truth, self.clock.now
        answers = self._run(ask(self.cluster.agents[name], now))
        invariants.no_interface_is_better_than_the_truth(truth, now, name, answers)
        invariants.every_yes_relies_on_working_paths(truth, answers)
        invariants.tasks_and_facts_are_listed(truth, answers)
        invariants.guests_are_listed_and_no_copy_is_to_be_resumed(truth, answers)
        problem_rules.the_problems_follow_the_rules(truth, answers)
        one_list.every_interface_shows_the_list(truth, answers)
        if harms := self._harms():
            nothing_reassures(harms, self._run(shown_by(self.cluster.agents[name], answers)))
        return answers

    def _harms(self) -> list[Harm]:
        harms = [Harm(*GUESTS[guest], guest) for guest in self.truth.harmed_guests(self.clock.now)]
        return harms + [Harm(node, wwid, DOMAINS[wwid]) for node, wwid in self.truth.harmed_domains()]

    async def _compare_ids(self) -> None:
        problem_rules.ids_are_equal_on_all_nodes({name: await agent.problems.current() for name, agent in self.cluster.agents.items()})

    def _check_alert(self, alert: AlertMessage, evidence: Evidence) -> None:
        try:
            problem_rules.an_alert_has_the_problems_of_the_status(alert, evidence)
        except AssertionError as error:  # the agent would treat it as a failed delivery
            self._broken_by_alerts.append(error)

    def _rounds(self, pauses: Iterable[float]) -> None:
        inbox = self.cluster.inbox
        for seconds in pauses:
            count = len(inbox)
            self._run(self.cluster.round(seconds))
            if self._broken_by_alerts:
                raise self._broken_by_alerts[0]
            for (node, _), lun in self.truth.luns.items():
                if node not in self.truth.stopped:
                    lun.observe()
            for index in range(count, len(inbox)):
                only_recovery = self._worsened_at + 40 < self._alerted_at
                invariants.a_new_alert_is_true(self.truth, self.clock.now, inbox[index], inbox[:index], only_recovery=only_recovery)
                self._alerted_at = self.clock.now

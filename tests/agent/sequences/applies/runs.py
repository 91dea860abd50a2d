"""The execution of a plan on complete agents in virtual time."""

import contextlib
import json
import os
import re
import shlex
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from unittest.mock import patch

from agent.base.settings.schema import STANDALONE_FILE
from agent.base.statedir import bootstrap
from agent.cluster.events.producer import EventProducer
from agent.host.readers.subjects import SubjectReader
from store.replica.auth.members import MemberState
from tests.agent.sequences.applies.commands import GENERATORS
from tests.agent.sequences.applies.hosts import (
    BOOT_LUN,
    BOOT_NODE,
    LAST_FILE,
    LUNS,
    OWN_LUN,
    ROOT_LUN,
    ROOT_NODE,
    HostLun,
    conf_text,
    lun_file,
    wwid,
)
from tests.agent.sequences.applies.judge import Violation
from tests.agent.sequences.applies.plans import Plan, Step
from tests.agent.sequences.applies.truth import HostTruth, observing
from tests.agent.sequences.disturbed.agents import DisturbedNodes, disturbed_nodes

PATIENCE_SECONDS = 20
"""The admin interrupts a command after this time, which leaves a long trial open."""
APPLY_SECONDS = 40
"""How long a longer time may take to reach a map."""
ENDING_SECONDS = 420
"""The longest backoff of a failed apply, the minute before a release, and a margin."""


@dataclass
class Result:
    """The violations of a run, and a log of its steps and of multipathd's commands."""

    plan: Plan
    violations: list[Violation] = field(default_factory=list)
    log: list[str] = field(default_factory=list)

    @property
    def rules(self) -> set[str]:
        return {violation.rule for violation in self.violations}

    def __str__(self) -> str:
        return "\n".join([*(f"{rule}: {text}" for rule, text in self.violations), repr(self.plan), *self.log])


def play(plan: Plan, *, stops_early: bool = True) -> Result:
    """Run a plan, end all its faults, and return the result. With `stops_early`, the first step with a violation is the last."""
    with patch.object(bootstrap, "MAX_LEVEL", plan.level or bootstrap.MAX_LEVEL), contextlib.ExitStack() as stack:
        run = _Run(plan, stack.enter_context(disturbed_nodes(plan.nodes, {"multipath": {"mode": "manage"}})))
        with run.running():
            for step in plan.steps:
                run.perform(step)
                if stops_early and run.result.violations:
                    return run.result
            run.end_all_faults()
        return run.result


async def _do_nothing(*_: object, **__: object) -> None:
    pass


class _Run:
    def __init__(self, plan: Plan, cluster: DisturbedNodes) -> None:
        self.result = Result(plan)
        self._plan = plan
        self._cluster = cluster
        self._nodes = {node.name: node for node in cluster.nodes}
        self._hosts = {name: HostTruth(cluster.directory / name) for name in self._nodes}
        self._luns = {name: {lun: HostLun(plan.vendors[lun - 1]) for lun in LUNS} for name in self._nodes}
        self._luns[ROOT_NODE][ROOT_LUN] = HostLun(plan.vendors[ROOT_LUN - 1], "root")
        self._gone: set[str] = set()
        """The nodes that have left the cluster or were removed. Their agents no longer have to apply anything."""
        self._waiting: set[str] = set()
        """The nodes that may withhold changes until `apply --now --allow-removals`."""

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Run the cluster with its first two LUNs."""
        for name, node in self._nodes.items():
            fstab = f"/dev/mapper/{wwid(BOOT_LUN)} /srv/{BOOT_LUN} ext4 nofail 0 0\n" if name == BOOT_NODE else ""
            for path, text in ((STANDALONE_FILE, ""), ("etc/fstab", fstab)):
                file = node.luns.with_name("multipathd.sock.host") / path
                file.parent.mkdir(parents=True, exist_ok=True)
                file.write_text(text)
            (node.etc / "wwids").write_text("".join(f"/{wwid(lun)}/\n" for lun in (OWN_LUN, ROOT_LUN) if lun in self._luns[name]))
            self._write_luns(name)
        with (
            # No apply depends on the events or on the audit's facts, which would take a third of the time.
            patch.object(EventProducer, "_compare", _do_nothing),
            patch.object(SubjectReader, "_read_and_publish", _do_nothing),
            observing(self._hosts, lambda node: self._cluster._nodes[node].runner.engine.replica.registers),
            self._cluster.running(),
        ):
            self._cluster.wait(3)
            self._cluster.run("lun", "add", wwid(1), "--alias", "first")
            self._cluster.run("lun", "add", wwid(2))
            self._cluster.wait(3)
            for name in {step.node for step in self._plan.steps if step.action == "restore"}:
                self._cluster.run(*self._settings_option(name), "backup", str(self._cluster.directory / name / "backup"), on=name)
            self._collect()
            yield

    def perform(self, step: Step) -> None:
        """Perform a step, and judge the hosts after its rest."""
        self.result.log.append(repr(step))
        if step.action in GENERATORS:
            self._command(step)
        else:
            self._disturb(step)
        self._cluster.wait(step.seconds)
        if step.seconds:
            hosts = [name for name in self._members if name not in self._waiting]
            self._await(hosts, HostTruth.missing_longer_times, APPLY_SECONDS)
        self._collect()

    def end_all_faults(self) -> None:
        """Do what an admin would to end every reason for a kept value, and judge the hosts."""
        self._end(Step("heal", seconds=12))
        for name in self._members:
            self._repair_host(name)
        for _ in range(2):  # a conflict can prevent the end of a trial, and the reverse
            self._end_trials_and_conflicts()
        self._remove_failing_settings()
        for name in sorted(self._waiting - self._gone):
            self._end(Step("apply", name, "--now --allow-removals"))
        self._await(self._members, HostTruth.unreleased_values, ENDING_SECONDS)
        self._collect()
        if self.result.violations:
            self.result.log += [self._cluster.run("apply", on=name, check=False).stdout for name in self._members]

    @property
    def _members(self) -> list[str]:
        return [name for name in self._nodes if name not in self._gone]

    def _end(self, step: Step) -> None:
        self.result.log.append("(ending)")
        self.perform(step)

    def _repair_host(self, name: str) -> None:
        host = self._hosts[name]
        for file, text in host.own_files().items():
            if "blacklist" in text or file == LAST_FILE:
                self._end(Step("own-file", name, file, seconds=0))
        self._end(Step("paths", name, "12345 ++", seconds=0))
        daemon = host.daemon
        if any(lun.open and lun.wwid in daemon.maps and not daemon.maps[lun.wwid].usable for lun in daemon.scsi.luns):
            self._end(Step("multipathd", name, "reconfigure", seconds=0))  # an earlier one has loaded a blacklist

    def _end_trials_and_conflicts(self) -> None:
        node = self._members[0]
        if self._cluster.get("/v1/trials", on=node)["trials"]:
            self._end(Step("config rollout", node, "--continue"))
        if self._cluster.get("/v1/trials", on=node)["trials"]:
            self._end(Step("config rollout", node, "--abort"))
        for number in (1, 2):
            for key in self._conflicts(node):
                self._end(Step("resolve", node, f"{key} --take {number}"))

    def _remove_failing_settings(self) -> None:
        node = self._members[0]
        configuration = self._hosts[node].configuration
        if "blacklist" in configuration.overrides:
            self._end(Step("overrides clear", node))
        for key, options in configuration.sections.items():
            if failing := " ".join(sorted(options.keys() & {"path-checker", "path-selector"})):
                command = "defaults unset" if key == "defaults" else "lun unset"
                self._end(Step(command, node, f"{key.partition('/')[2]} {failing}"))

    def _await(self, hosts: list[str], judge: Callable[[HostTruth], list[Violation]], seconds: int) -> None:
        """Wait until the judge is content with the hosts. After `seconds`, record its violations."""
        for _ in range(0, seconds, 5):
            violations = [violation for name in hosts for violation in judge(self._hosts[name])]
            if not violations:
                return
            self._cluster.wait(5)
        for name in hosts:
            self._hosts[name].violations += judge(self._hosts[name])

    def _collect(self) -> None:
        for name, host in self._hosts.items():
            self.result.log += [f"    {name} {line}" for line in host.trace]
            self.result.log += [f"    {name} VIOLATES {rule}: {text}" for rule, text in host.violations]
            self.result.violations += [Violation(rule, f"{name}, {text}") for rule, text in host.violations]
            host.trace.clear()
            host.violations.clear()
            host.disabled &= {lun for lun, mpath in host.daemon.maps.items() if mpath.queueing_disabled}

    # The hosts and the network

    def _disturb(self, step: Step) -> None:
        host = self._hosts[step.node]
        match step.action:
            case "paths" | "user":
                self._change_luns(step)
            case "later-paths":
                self._cluster._loop.call_later(step.seconds + 4.37, self._change_luns, step)
            case "own-file" if step.lines:
                (host.directory / step.argument).write_text(conf_text(step.lines))
            case "own-file":
                (host.directory / step.argument).unlink(missing_ok=True)
            case "multipathd":
                self._ask_multipathd(host, step.argument)
            case "cut-off" | "heal":
                self._cluster.isolate(step.node if step.action == "cut-off" else None)
            case "restart" | "kill":
                if step.node not in self._gone:
                    with getattr(self._cluster, step.action)(step.node):
                        self._cluster.wait(1)
            case _:
                raise ValueError(step)

    def _change_luns(self, step: Step) -> None:
        host = self._hosts[step.node]
        numbers, value = step.argument.split()
        host.refresh()
        for number, lun in self._luns[step.node].items():
            if str(number) not in numbers:
                continue
            if step.action != "user":
                lun.paths = value
            elif wwid(number) in host.daemon.maps:
                lun.user = value
        self._write_luns(step.node)
        host.refresh()
        self._cluster.poll()

    def _write_luns(self, name: str) -> None:
        file = self._nodes[name].luns
        file.with_suffix(".new").write_text(lun_file(int(name[1]), self._plan.release, self._luns[name]))
        file.with_suffix(".new").replace(file)

    def _ask_multipathd(self, host: HostTruth, command: str) -> None:
        if command == "reconfigure":
            host.is_admin_acting = True
            host.daemon.configure()
        elif mpath := host.daemon.maps.get(wwid(int(command[-1]))):
            host.is_admin_acting = True
            host.daemon.set_queueing(mpath.name, enabled=False)
            host.disabled.add(mpath.wwid)
        self._cluster.poll()

    # The commands

    def _command(self, step: Step) -> None:
        is_last_admin = step.action in ("leave", "node retire", "node evict") and len(self._members) == 1
        if step.node in self._gone or is_last_admin:
            return
        words = [re.sub(r"@[\w-]+", lambda match: self._replacement(match[0], step.node), word) for word in shlex.split(step.argument)]
        is_conf = step.action in ("overrides set", "config import")
        text = conf_text(step.lines) if is_conf else "".join(f"{line}\n" for line in step.lines)
        dead = self._hosts[step.node].dead
        if "--dead" in words:  # the task may begin before the command returns
            self._declare_dead(dead | {words[0]})
        with self._circumstances(step, words, text) as more_words, patch("time.sleep", self._impatient_sleep()):
            arguments = (*self._settings_option(step.node), *step.action.split(), *words, *more_words)
            done = self._cluster.run(*arguments, stdin=text, on=step.node, check=False)
        self.result.log.append(f"    exit {done.returncode}: {' '.join(done.stderr.split())[-200:]}")
        if done.returncode:
            self._declare_dead(dead)
        if step.action == "leave" and self._cluster._nodes[step.node].runner.engine.member.state is MemberState.LEFT:
            self._gone.add(step.node)
        elif step.action in ("node retire", "node evict") and done.returncode == 0:
            self._gone.add(words[0])

    def _declare_dead(self, luns: frozenset[str]) -> None:
        for host in self._hosts.values():
            host.dead = luns

    def _settings_option(self, node: str) -> tuple[str, str]:
        """Return the option without which `backup` and `restore` would use the files of this machine."""
        return "--config", str(self._cluster.directory / node / "pathmesh.toml")

    @contextlib.contextmanager
    def _circumstances(self, step: Step, words: list[str], text: str) -> Iterator[list[str]]:
        """Prepare what a command needs apart from its arguments, and yield further arguments."""
        host = self._hosts[step.node]
        if step.action == "restore":
            self._waiting.add(step.node)
            with self._cluster.restart(step.node):
                yield [str(host.directory / "backup"), "--manage"]
        elif step.action == "config edit":
            edited = host.directory / "edited.cfg"
            edited.write_text(text)
            with patch.dict(os.environ, VISUAL=shlex.join(["cp", str(edited)])), patch("tempfile.tempdir", str(host.directory)):
                yield []
        else:
            host.has_consent = step.action == "apply" and bool({"--allow-removals", "--force"} & set(words))
            yield []
            host.has_consent = False

    def _impatient_sleep(self) -> Callable[[float], None]:
        loop = self._cluster._loop
        deadline = loop.time() + PATIENCE_SECONDS

        def sleep(seconds: float) -> None:
            if loop.is_running():  # the caller is an agent's worker
                return
            if loop.time() > deadline:
                raise KeyboardInterrupt
            self._cluster.wait(max(seconds, 2))

        return sleep

    def _conflicts(self, node: str) -> list[str]:
        return [conflict["key"] for conflict in self._listing(node, "conflicts")["conflicts"]]

    def _replacement(self, placeholder: str, node: str) -> str:
        if placeholder[1:].isdigit():
            return wwid(int(placeholder[1:]))
        if placeholder == "@conflict":
            return next(iter(self._conflicts(node)), "defaults")
        if placeholder == "@task":
            tasks = self._listing(node, "task", "ls")["tasks"]
            return tasks[-1]["id"] if tasks else "0"
        edits = self._listing(node, "config", "history", "--limit", placeholder.removeprefix("@edit-"))["edits"]
        return edits[-1]["edit"]

    def _listing(self, node: str, *words: str) -> dict:
        return json.loads(self._cluster.run(*words, "--json", on=node, check=False).stdout)

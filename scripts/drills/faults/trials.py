"""Drills that kill the command, the canary or a held node during a trial."""

import signal
import subprocess
from collections.abc import Sequence
from itertools import product

from scripts.cluster.nodes import PATHMESH, Node, together
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import add_luns
from scripts.drills.acknowledged_edits import DRILL_WAIT_SECONDS
from scripts.drills.drill import drill
from scripts.drills.harness import DrillHarness
from scripts.drills.waits import until

_LINES = {"written": "trial: canary", "soaking": "is in effect", "passed": "continued trial"}
"""The output by which the command shows that it has reached a step."""
_STEPS = {
    "command": ("written", "soaking", "passed"),
    "author": ("store.commit.after", "soaking", "ended"),
    "canary": ("store.commit.before", "apply.installed", "apply.reconfigured", "soaking", "ended"),
    "held": ("store.commit.before", "store.commit.after", "soaking", "ended"),
}
"""The steps at which each victim is killed. Names with a dot are failpoints. The author is the held node that runs the command."""


def _drop_in(node: Node) -> tuple[str, int]:
    file = node.etc / "conf.d" / "90-pathmesh.conf"
    return file.read_text(), file.stat().st_mtime_ns


def _run_until(author: Node, value: int, step: str, victim: Node | None) -> None:
    """Start a trial. At the step, kill the victim and the command."""
    change = ["defaults", "set", f"no-path-retry={value}", "--canary", "n2", "--soak", "1" if step == "passed" else "3600"]
    with (author.directory / "command.log").open("w") as log:
        command = subprocess.Popen([PATHMESH, "--socket", author.socket, *change], stdout=log, stderr=log)
    try:
        if victim is not None and victim.agent is not None and step not in _LINES:
            assert victim.agent.wait(DRILL_WAIT_SECONDS) == -signal.SIGKILL
        else:
            until(f"the trial is {step}", lambda: _LINES[step] in author.log("command"))
        if victim is not None:
            victim.stop("agent", signal.SIGKILL)
    finally:
        command.kill()
        command.wait()


def _kill_and_end(rig: DrillHarness, role: str, step: str, ending: str, value: int) -> None:
    author, canary, held = nodes = rig.replicas
    victim = {"author": author, "canary": canary, "held": held}.get(role)
    before = [_drop_in(node) for node in (author, held)]
    if victim is not None and "." in step:
        victim.stop(seconds=DRILL_WAIT_SECONDS)
        victim.start_agent({"PATHMESH_FAILPOINT": step})
    together(*nodes)
    until("the canary reports", lambda: author.get("/v1/nodes/n2")["daemon"] == "running")
    if step == "ended":
        _run_until(author, value, "soaking", None)
    else:
        _run_until(author, value, step, victim)
        if victim is not None:
            victim.start_agent()
    if step != "passed":
        until("the canary has applied the change", lambda: f'"{value}"' in _drop_in(canary)[0])
        for node in (author, held):
            until(f"{node.name} is held", lambda node=node: node.ask("POST", "/v1/apply").json["apply"]["state"] == "held")
        assert [_drop_in(node) for node in (author, held)] == before, "a held host was changed"
        rig.random.choice(nodes).run("config", "rollout", f"--{ending}")
    if victim is not None and step == "ended":
        victim.stop("agent", signal.SIGKILL)
        victim.start_agent()
    with rig.timed_recovery():
        until("the trial has ended", lambda: not any(node.get("/v1/trials")["trials"] for node in nodes))
        until("all hosts are in sync", lambda: author.get("/v1/rollout")["done"])
    if ending == "abort":
        assert [_drop_in(node) for node in (author, held)] == before, "an abort changed a held host"
    assert [f'"{value}"' in _drop_in(node)[0] for node in nodes] == [ending == "continue"] * 3


def _cases(role: str) -> list[tuple[str, str, str]]:
    return [case for case in product([role], _STEPS[role], ("continue", "abort")) if case[1:] != ("passed", "abort")]


def _kill_in_trials(rig: DrillHarness, cases: Sequence[tuple[str, str, str]]) -> str:
    rig.replicas = rig.prepare(3)
    san = SimulatedSan(rig.directory, 3, luns=2)
    san.write()
    rig.cluster.start()
    rig.edits.write(rig.replicas[0], disable="1")
    add_luns(rig.cluster, san)
    for value, case in enumerate(cases, start=100):
        try:
            _kill_and_end(rig, *case, value)
        except AssertionError as error:
            raise AssertionError(f"{case}: {error}") from error
    return f"{len(cases)} trials ended as requested, and no held host was changed before"


@drill(45, "a trial can be continued or aborted after kill -9 of its command, its canary or a held node")
def trial_killed(rig: DrillHarness) -> str:
    return _kill_in_trials(rig, [rig.random.choice(_cases(role)) for role in ("command", "canary", "held")])


@drill(46, "a trial can be continued or aborted after kill -9 at each of its steps", long=True)
def trial_every_step(rig: DrillHarness) -> str:
    return _kill_in_trials(rig, [case for role in _STEPS for case in _cases(role)])

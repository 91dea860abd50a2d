"""Every screen of the demo fits a terminal of 80 columns, both when all is well and in an outage."""

import io
import re
from types import SimpleNamespace

import click
import pytest

from agent.cli.root import root
from agent.demo.sample import configure, label_ports
from agent.demo.san import SimulatedSan
from tests.agent.cli.command_tree import all_commands
from tests.agent.cluster.san.setups.nodes import virtual_nodes
from tests.support.command_line import runner

pytestmark = pytest.mark.slow

WIDTH = 80
SCREENS = """
status; status -v; status n2; status vm-02; status 102; status {problem}; matrix; matrix n2; matrix vm-01
audit; audit -v; accept --list; explain no-paths; explain no-path-retry; doctor; apply; settings check
guest ls; guest show 102; guest show 102 -v; node ls; node maps n1; node maps n2; node members; node reach; node revoked
san ls; san ls -v; san ok-to-stop CT1; san ok-to-stop CT1.FC0; san maintenance CT1 on --even-if-unsafe --dry-run
incidents; incidents --summary; incidents show {incident}; events; events -v; task ls; task show {task}
lun ls; lun scan; lun show vm-01; lun show vm-02; lun show vm-02 -v; lun show vm-02 --users; lun accept vm-01 --dry-run
lun resize vm-01 --dry-run; lun retire vm-01 --dry-run; lun rm vm-01 --dry-run; node maintenance n2 on --dry-run
storage ls; storage status; storage status san; storage volumes san; defaults show; overrides show
config history; config rollout; conflicts; web-sessions; token ls; key show; key status
cluster level
"""
COMMANDS = [command.strip() for command in re.split(r"[;\n]", SCREENS.strip())]
NOT_SCREENS = {
    "for programs, or a document": "check, metrics, dump, render, config show, config export, config diff, overrides check, web-login",
    "runs or sets up a node": "agent, init, join, restore, backup, simulate-host, record, alerts test",
    "changes something, and has no --dry-run": "apply, node find, node split, node take-over, node vote, storage deactivate, token create, "
    "token revoke",
}
UNSPLITTABLE = re.compile(r" *(`[^`]*`\S*|pathmesh .*|\S+)")
"""A row with only a command or one word may be wider, because it must not be split."""


class Terminal:
    """The commands of the demo, as a user runs them in a terminal."""

    def __init__(self, cluster):
        self.cluster = cluster

    def run(self, command):
        with self.cluster.sleeping_virtually():
            result = runner().invoke(root, ["--demo", *command.split()], catch_exceptions=False)
        assert result.exit_code != 2, result.stderr
        return result.stdout + result.stderr

    def screens(self):
        """Return each screen by its command. A screen of one problem, incident or task is left out if there is none."""
        ids = {}
        for name in ("problem", "incident", "task"):
            ids[name] = [entry["id"] for entry in self.cluster.get(f"/v1/{name}s")[f"{name}s"]]
        commands = []
        for command in COMMANDS:
            name = re.search(r"\{(\w+)\}", command)
            commands += [command.replace(name[0], found) for found in ids[name[1]]] if name else [command]
        return {command: self.run(command) for command in commands}


@pytest.fixture
def terminal(monkeypatch):
    with virtual_nodes(3) as cluster:
        cluster.san = SimulatedSan(cluster.directory, 3, guests=True, iops=50)
        cluster.san.write()
        cluster.san.write_device_table()
        with cluster.running():
            socket = cluster.nodes[0].client.path
            configure(cluster.run, cluster.san)
            cluster.wait(30)
            label_ports(SimpleNamespace(nodes=[SimpleNamespace(socket=socket)]), cluster.san)
            cluster.wait(90)
            monkeypatch.setattr("agent.cli.running_demo.find_demo", lambda: cluster.directory)
            monkeypatch.setattr("agent.cli.running_demo.socket_of", lambda _: socket)
            monkeypatch.setattr(click.testing._NamedTextIOWrapper, "isatty", io.TextIOWrapper.writable, raising=False)
            monkeypatch.setenv("COLUMNS", str(WIDTH))
            monkeypatch.setenv("NO_COLOR", "1")
            yield Terminal(cluster)


def cause_outage(cluster):
    """Add a task and a conflict, and then fail a port, a LUN and a node."""
    cluster.nodes[0].run("lun", "rescan")
    cluster.isolate("n3")
    cluster.run("lun", "set", "vm-04", "no-path-retry=20", "--reason", "ticket 4711: the array needs longer for a takeover")
    cluster.run("lun", "set", "vm-04", "no-path-retry=30", on="n3")
    cluster.isolate(None)
    cluster.wait(60)
    cluster.san.fail("CT0.FC0", "vm-02")
    cluster.san.write()
    cluster.wait(40)
    cluster.stop("n3", "agent")
    cluster.wait(60)


def faults_of(screens):
    """Return the rows that are too wide, or that end within a command or a WWID."""
    faults = []
    for command, screen in screens.items():
        for row in screen.splitlines():
            is_too_wide = len(row) > WIDTH and not UNSPLITTABLE.fullmatch(row)
            has_cut_wwid = any(len(wwid) != 33 for wwid in re.findall(r"3624a9\w+", row))
            if is_too_wide or has_cut_wwid or row.count("`") % 2:
                faults.append(f"{command}: {row}")
    return faults


def test_every_screen_fits(terminal):
    healthy = terminal.screens()
    cause_outage(terminal.cluster)
    outage = terminal.screens()

    assert faults_of(healthy) + faults_of(outage) == []

    assert re.search(r"LATENCY +PATH\n.* n1-hba0 > CT0.FC0\n", healthy["node maps n1"])
    assert "array port CT0.FC0" in outage["incidents"], "the subject has room"
    for report in (screen for command, screen in outage.items() if command.startswith("incidents show")):
        assert "changes of labels" in report and "labels of port" not in report and "created task" in report
    assert "To keep version N, run: pathmesh --demo resolve vm-04 --take N\n" in outage["conflicts"]


def test_every_command_that_only_reads_is_walked():
    excused = [name for names in NOT_SCREENS.values() for name in names.split(", ")]
    missing = []
    for path, command in all_commands():
        name = path.removeprefix("pathmesh ")
        only_groups = isinstance(command, click.Group) and not command.invoke_without_command
        writes = any(parameter.name == "dry_run" for parameter in command.params)
        is_walked = any(f"{walked} ".startswith(f"{name} ") for walked in COMMANDS)
        if not (only_groups or writes or is_walked or command.hidden or name in excused or name.split()[0] in ("demo", "pathmesh")):
            missing.append(name)
    assert missing == []

"""Every interface on two nodes that have given the same generated names to different LUNs. The agents run in virtual time."""

import contextlib
import json
import re
import shlex
from unittest.mock import patch

import pytest

from agent.features.alerts.destinations import Destination
from scripts.cluster.san import SimulatedSan
from tests.agent.cluster.san.setups.nodes import virtual_nodes

pytestmark = pytest.mark.slow

LUNS = ("vm-01", "vm-02", "vm-03")
FAILING = "vm-02"
CROSSED = {"n1": LUNS, "n2": ("vm-02", "vm-03", "vm-01")}
"""The LUNs that each node calls mpatha, mpathb and mpathc."""
GENERATED = re.compile(r"\bmpath[a-c]\b")
COMMAND = re.compile(r"`([^`]*)`")
OWN_NAME = re.compile(r"\bmpath[a-c] on n\d")
"""The form in which the drift lists each node's name."""


def bind(cluster, san, order):
    for node in cluster.nodes:
        (node.etc / "multipath.conf").write_text("defaults {\n\tuser_friendly_names yes\n\tno_path_retry queue\n}\n")
        (node.etc / "wwids").write_text("".join(f"/{wwid}/\n" for wwid in san.wwids.values()))
        bindings = (f"mpath{letter} {san.wwids[lun]}\n" for letter, lun in zip("abc", order[node.name], strict=True))
        (node.etc / "bindings").write_text("".join(bindings))


@contextlib.contextmanager
def running(order):
    """Yield the cluster, its SAN, and the list of the alerts that it sends."""
    alerts = []

    async def deliver(message, *_):
        alerts.append(message)

    inbox = patch("agent.features.alerts.loop.configured_destinations", lambda *_: [Destination("inbox", "inbox", deliver)])
    with inbox, virtual_nodes(2, {"multipath": {"mode": "monitor"}, "alerts": {"program": "/bin/true"}}) as cluster:
        san = SimulatedSan(cluster.directory, 2, luns=len(LUNS), iscsi=True)
        san.write()
        bind(cluster, san, order)
        with cluster.running():
            cluster.wait(60)
            yield cluster, san, alerts


def strings_in(document):
    if isinstance(document, dict):
        for key, value in document.items():
            if key not in ("nodes", "cells") or not isinstance(value, dict):  # a node's cell has that node's name
                yield from strings_in(value)
    elif isinstance(document, list | tuple):
        for value in document:
            yield from strings_in(value)
    elif isinstance(document, str):
        yield document


def all_texts(node, wwid):
    """Yield the output of the commands, and the texts that the web page gets."""
    commands = ["status", "status -v", "check", "doctor", "audit", "events", "incidents", "incidents summary", "lun ls", "matrix"]
    commands += [f"lun show {wwid}", f"lun retire {wwid} --dead --dry-run", "guest ls", "san ls", "task ls"]
    commands += [f"san ok-to-stop {part['id']}" for part in node.get("/v1/san")["parts"] if part["kind"] == "array-port"][:1]
    commands += [f"status {problem['id']}" for problem in node.get("/v1/status")["problems"]]
    commands += [f"incidents show {incident['id']}" for incident in node.get("/v1/incidents")["incidents"]]
    for command in commands:
        done = node.run(*command.split(), check=False)
        assert "Usage:" not in done.stderr, command
        yield " ".join((done.stdout + done.stderr).split())
    for path in ("status", "status/headlines", "matrix?brief=true", f"luns/{wwid}", "audit", "incidents", "events"):
        yield from strings_in(node.get(f"/v1/{path}"))


def host_commands(text):
    """Yield each command that has a generated name, with the node on which its sentence says to run it."""
    for sentence in re.split(r"\. (?=[A-Z])", text):
        for command in filter(GENERATED.search, COMMAND.findall(sentence)):
            place = re.match(r"On (n\d), use", sentence) or re.search(r"`multipath[^`]*` on (n\d(, n\d)*)", sentence)
            yield place[1], shlex.split(command)


def check(texts):
    """Check that the texts lead only to the failing LUN, and return the nodes that got a command."""
    nodes = set()
    for text in texts:
        assert not GENERATED.search(OWN_NAME.sub("", COMMAND.sub("", text))), text
        for node, words in host_commands(text):
            assert words[0] in ("multipath", "multipathd") and "Do the same for n" not in text, text
            assert CROSSED[node]["abc".index(words[-1][-1])] == FAILING, text
            nodes.add(node)
    return nodes


def test_no_text_and_no_command_leads_to_another_lun():
    with running(CROSSED) as (cluster, san, alerts):
        wwid, (n1, n2) = san.wwids[FAILING], cluster.nodes
        san.fail(FAILING)
        n2.luns.write_text(san.lun_file("n2"))
        cluster.wait(40)
        assert check(all_texts(n1, wwid)) == {"n2"}
        san.write()
        cluster.wait(90)
        assert check(all_texts(n2, wwid)) == {"n1", "n2"}
        assert alerts and check(strings_in(alerts))

        for command in ("lun retire mpathb --dead --yes", "lun resize mpathb", "lun accept mpathb", "lun add mpathb"):
            refused = n1.run(*command.split(), check=False)
            assert refused.returncode and wwid in refused.stderr and san.wwids["vm-03"] in refused.stderr, command
        part = next(part["id"] for part in n1.get("/v1/san")["parts"] if part["kind"] == "array-port")
        assert "not the same LUN" in n1.run("san", "ok-to-stop", part, "--ignore-lun", "mpathb", check=False).stderr

        n1.run("lun", "retire", wwid, "--dead", "--yes", "--no-wait", "--lose-queued-writes")
        cluster.wait(10)
        assert [task["name"] for task in n2.get("/v1/tasks")["tasks"]] == [None]


def test_a_recorded_name_gives_way_when_it_means_another_lun():
    with running({"n1": LUNS, "n2": LUNS}) as (cluster, san, _):
        n1, wwid = cluster.nodes[0], san.wwids[FAILING]
        san.fail(FAILING)
        san.write()
        cluster.wait(60)
        n1.run("lun", "retire", "mpathb", "--dead", "--yes", "--no-wait", "--lose-queued-writes")
        [incident] = n1.get("/v1/incidents")["incidents"]

        def history():
            return [json.dumps(n1.get(path)) for path in ("/v1/incidents", f"/v1/incidents/{incident['id']}")]

        assert all("mpathb" in text for text in history()) and n1.get("/v1/tasks")["tasks"][0]["name"] == "mpathb"
        for node in cluster.nodes:
            node.stop("host")
        bind(cluster, san, dict.fromkeys(CROSSED, ("vm-01", "vm-03", "vm-02")))
        for node in cluster.nodes:
            cluster.start(node.name, "host")
        cluster.wait(60)
        assert all("mpathb" not in text and wwid in text for text in history())
        assert n1.get("/v1/tasks")["tasks"][0]["name"] is None
        assert "the retired LUN" in n1.run("lun", "retire", "mpathb", "--dry-run", check=False).stderr

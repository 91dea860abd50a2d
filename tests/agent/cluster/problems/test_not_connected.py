"""The step for a session or controller that no longer exists, from the nodes' reports and in complete agents."""

from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest
from msgspec.structs import replace

from agent.cluster.diagnosis.reasons.connect import connect_caveats, connect_commands
from agent.cluster.diagnosis.reasons.lookup import Reasons
from agent.cluster.diagnosis.reasons.steps import reason_step, reconnection_steps
from agent.cluster.san.graph import San
from agent.cluster.san.parts import Link
from agent.cluster.san.paths import Group, PathState, Pattern, SanNode, SanPath
from agent.cluster.san.ports import path_ends
from agent.features.incidents.model import ACCESS
from agent.features.incidents.reasons import current_reason
from apply.cells.audit.facts import read_facts
from apply.cells.connections import ConnectionFacts, ConnectionSettings
from apply.cells.path_reasons import DownPaths, PathReasons
from apply.health.reasons.connections import RECORD_ID, RECORD_KIND, load_known
from scripts.golden.host.path_reasons import CONTROLLER, FACTS, SESSION
from store.health.cells import Cell
from store.kv import MemoryRecords
from tests.agent.cluster.problems.faulty_hosts import only_problem, running
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS

GOLDEN = Path(__file__).parents[3] / "data/golden/path_reasons-1"


def step(lost, *, working=("n9",), in_maintenance=(), remedy="connect"):
    """Return the step for the LUN `a`. Each node in `lost` has lost the connection with these settings."""
    ends = path_ends(next(iter(lost.values())).path)
    states = dict.fromkeys(lost, PathState.LOST) | dict.fromkeys(working, PathState.WORKING)
    san = San(SanNode(name, (Group(Pattern((SanPath(*ends, state),)), frozenset("a")),)) for name, state in states.items())
    entry = DownPaths(*ends, "not-connected", remedy=remedy, rest=True)
    reports = {name: PathReasons([entry], [replace(settings, lun="a")]) for name, settings in lost.items()}
    reasons = Reasons(san, reports, {Link(name, *ends) for name in in_maintenance})
    return reason_step(list(reasons.of_problem(dict.fromkeys(lost, "a"))), reasons, "0000000a")


def test_a_command_names_only_the_nodes_on_which_it_is_right():
    same = step({"n1": SESSION, "n2": SESSION})
    assert same.text.endswith("--login` on n1, n2") and not same.has_others
    different = step({"n1": CONTROLLER, "n2": replace(CONTROLLER, host_nqn="nqn.other")})
    assert different.values["nodes"] == "n1" and different.has_others and "nqn.other" not in different.text


def test_a_port_that_no_node_reaches_must_work_first():
    assert "must work first" in step({"n1": SESSION}, working=()).text
    assert "must work first" not in step({"n1": SESSION}).text


def test_no_command_for_a_part_in_maintenance_or_a_plugin():
    assert step({"n1": SESSION}, in_maintenance=["n1"]).key == "not-connected.maintenance"
    assert step({"n1": SESSION, "n2": SESSION}, in_maintenance=["n1"]).values["nodes"] == "n2"
    assert step({"n1": SESSION}, remedy="plugin").key == "not-connected.plugin"


@pytest.mark.parametrize(("node", "variant"), [("n1", "maintenance"), ("n2", "port")])
def test_a_controller_that_was_given_up_has_its_command_during_a_maintenance(node, variant):
    settings = ConnectionSettings("nvme:tcp:->10.0.1.200:4420", lun="nqn.a", nqn="nqn.a")
    link = Link("n1", *path_ends(settings.path))
    reports = {"n1": PathReasons([DownPaths(*link[1:], "not-connected", remedy="connect", rest=True)], [settings])}
    reasons = Reasons(San(()), reports, {Link(node, "nvme:10.0.1.11", link.array_port)})
    paths = reasons.given_up(reasons.of_link(link, {"nqn.a"}))
    assert reason_step(paths, reasons, "0000000a").key == f"not-connected.connect.{variant}"
    assert not reasons.given_up(reasons.of_link(link, {"nqn.b"})), "another subsystem has its own controllers"


def test_a_reconnection_is_a_step_with_its_node():
    settings = ConnectionSettings("nvme:tcp:->10.0.1.200:4420", lun="nqn.a", nqn="nqn.a")
    ends = path_ends(settings.path)
    san = San([SanNode("n2", (Group(Pattern((SanPath(*ends, PathState.LOST),)), frozenset({"nqn.a"})),))])
    reports = {"n2": PathReasons([DownPaths(*ends, "not-connected", remedy="connect", rest=True)], [settings])}
    [reconnection] = reconnection_steps(Reasons(san, reports))
    assert reconnection.nodes == ("n2",) and "`nvme connect" in reconnection.text and "` on n2" in reconnection.text


def test_a_session_is_never_given_up():
    link = Link("n1", *path_ends(SESSION.path))
    reports = {"n1": PathReasons([DownPaths(*link[1:], "not-connected", remedy="connect", rest=True)], [replace(SESSION, lun="a")])}
    reasons = Reasons(San(()), reports)
    [paths] = reasons.of_link(link, {"a"})
    assert reasons.lost_connections(paths) and not reasons.given_up([paths])


def test_the_step_says_if_a_key_is_needed():
    assert "needs a key" in step({"n1": replace(CONTROLLER, key="needed")}).text
    stored = step({"n1": replace(CONTROLLER, key="stored")}).text
    assert "key" not in stored and "all missing paths" in stored
    assert "all missing paths" not in step({"n1": replace(CONTROLLER, key="")}).text
    with_chap = step({"n1": replace(SESSION, key="needed", lacks_record=True)})
    assert "CHAP" in with_chap.text and "-o new" not in with_chap.values["command"], "a second `-o new` would erase the credentials"
    assert "-o new && iscsiadm" in step({"n1": replace(SESSION, lacks_record=True)}).values["command"]


@pytest.mark.parametrize(
    ("settings", "key", "words"),
    [(CONTROLLER, "needed", "needs a key"), (CONTROLLER, "stored", "all missing paths"), (SESSION, "needed", "CHAP")],
)
def test_each_listed_command_says_if_it_needs_a_key(settings, key, words):
    settings = replace(settings, key=key, lacks_record=True)
    [(command, caveat)] = connect_caveats(settings)
    assert command == connect_commands(settings)[-1] and words in caveat
    assert not connect_caveats(replace(settings, key=""))


def test_the_file_with_the_key_is_not_used_while_any_part_is_in_maintenance():
    lost = {"n1": replace(CONTROLLER, key="stored")}
    assert "--config" in step(lost).text
    during = step(lost, in_maintenance=["n9"])
    assert "nvme connect" in during.text and "--config" not in during.text and "needs a key" in during.text
    assert "key" not in step({"n1": replace(CONTROLLER, key="")}, in_maintenance=["n9"]).text


def test_an_incident_keeps_the_reason_for_which_the_kernel_gave_up():
    def reason(*codes):
        links = [Link(f"n{number}", *path_ends(SESSION.path)) for number in range(len(codes))]
        san = San(SanNode(link.node, (Group(Pattern((SanPath(*link[1:], PathState.LOST),)), frozenset("a")),)) for link in links)
        reports = {link.node: PathReasons([DownPaths(*link[1:], code, rest=True)]) for link, code in zip(links, codes, strict=True)}
        fault = SimpleNamespace(headline=SimpleNamespace(family=ACCESS), affected=dict.fromkeys(reports, "a"), links=links)
        known = current_reason([fault], Reasons(san, reports), set(links))
        return known.code, known.codes, known.links

    assert reason("not-connected", "not-connected", "portal-silent") == ("portal-silent", {"portal-silent"}, 1)
    assert reason("not-connected") == ("not-connected", set(), 0)


def test_a_peer_cannot_add_options_or_commands():
    [command] = connect_commands(replace(CONTROLLER, nqn="a; reboot", flags=["dump-config"], timeouts={"nr-io-queues": 1}))
    assert "'--nqn=a; reboot'" in command and "dump" not in command and "queues" not in command
    assert step({"n1": replace(CONTROLLER, nqn="")}).key == "not-connected"


def test_the_command_for_fibre_channel_has_no_service():
    [command] = connect_commands(ConnectionSettings("nvme:fc:nn-0x1:pn-0x2>nn-0x3:pn-0x4:none", nqn="nqn.a"))
    assert command == "nvme connect --transport=fc --traddr=nn-0x3:pn-0x4 --nqn=nqn.a --host-traddr=nn-0x1:pn-0x2"


@pytest.mark.anyio
async def test_the_golden_files_are_readable():
    def plain(value):
        return msgspec.json.decode(msgspec.json.encode(value))

    records = MemoryRecords()
    await records.change(RECORD_KIND, {RECORD_ID: (GOLDEN / "connections.record").read_bytes()})
    reasons, facts = (msgspec.msgpack.decode((GOLDEN / name).read_bytes(), type=Cell) for name in ("lost.cell", "connections.cell"))
    assert plain(await load_known(records)) == plain(reasons.read(PathReasons).connections) == plain([SESSION, CONTROLLER])
    assert plain(read_facts(facts, ConnectionFacts).facts) == plain(FACTS)


@pytest.mark.slow
def test_a_lost_session_and_then_all_of_them():
    with running(iscsi=True) as night:
        night.cluster.run("defaults", "set", "learn-window=0")
        night.cluster.wait(3 * POLL_SECONDS)
        night.fail("n2+CT0.ETH0", vanish=True, seconds=4 * POLL_SECONDS)
        problem = only_problem(night)
        assert problem["reason"] == "not-connected" and "-I default --login`" in problem["hint"] and "cable" not in problem["hint"]
        night.fail(*(f"n2+{port.name}" for port in night.hosts.array_ports), vanish=True, seconds=4 * POLL_SECONDS)
        problems = night.cluster.get("/v1/status")["problems"]
        assert any(item["severity"] == "error" and "--login`" in item["hint"] for item in problems), problems


@pytest.mark.slow
def test_a_controller_that_is_given_up_and_then_all_of_them():
    with running(setup="nvme-tcp") as night:
        night.cluster.run("defaults", "set", "learn-window=0")
        night.cluster.wait(3 * POLL_SECONDS)
        port = night.hosts.array_ports[0]
        night.fail(port.name, seconds=8 * POLL_SECONDS)
        assert "nvme connect" not in only_problem(night)["hint"], "the kernel is still reconnecting"
        night.fail(port.name, vanish=True, seconds=4 * POLL_SECONDS)
        problem = only_problem(night)
        assert problem["cause"] and "must work first" in problem["hint"] and f"--traddr={port.address} " in problem["hint"]
        assert "n2: `nvme connect " in night.cluster.run("status", problem["id"], check=False).stdout

        night.fail(*(other.name for other in night.hosts.array_ports), vanish=True, seconds=4 * POLL_SECONDS)
        problems = night.cluster.get("/v1/status")["problems"]
        assert any(item["severity"] == "error" and "`nvme connect " in item["hint"] for item in problems), problems

        night.restore()
        night.cluster.run("san", "maintenance", port.address, "on", "--even-if-unsafe", "--reason", "work")
        night.fail(port.name, vanish=True, seconds=4 * POLL_SECONDS)
        assert "nvme connect" in night.cluster.run("status", only_problem(night)["id"], check=False).stdout


@pytest.mark.slow
def test_the_details_list_the_controllers_whose_source_address_the_kernel_chose(monkeypatch):
    def write_unbound(file, text, *arguments, **options):
        if file.name == "address" and "host_traddr=" in text:
            text = text.replace("host_traddr=", "src_addr=")
            write(file.with_name("dhchap_secret"), "DHHC-1:00:c2VjcmV0:")
            controller = file.parents[5] / "class/nvme" / file.parent.name  # the host port of the link is read from here
            controller.mkdir(parents=True, exist_ok=True)
            write(controller / "address", text)
            write(controller / "transport", "tcp")
        return write(file, text, *arguments, **options)

    write = Path.write_text
    monkeypatch.setattr(Path, "write_text", write_unbound)
    with running(setup="nvme-tcp") as night:
        night.cluster.run("defaults", "set", "learn-window=0")
        night.cluster.wait(3 * POLL_SECONDS)
        night.fail(night.hosts.array_ports[0].name, vanish=True, seconds=4 * POLL_SECONDS)
        problem = only_problem(night)
        assert problem["cause"] and [(path["node"], path["luns"]) for path in problem["paths"]] == [("n1", 3), ("n2", 3)]
        listed = night.cluster.run("status", problem["id"], check=False).stdout.partition("TO CONNECT")[2]
        assert listed.count("`nvme connect ") == listed.count("needs a key") == 2 and "host-traddr" not in listed

"""A port or controller that leaves and returns in the kernel's phases, as complete agents report it in virtual time."""

import contextlib
import json
from unittest.mock import patch

import pytest

from agent.cluster.diagnosis.cause_hints import ARRIVING_HINT
from agent.features.alerts.destinations import Destination
from apply.cells.audit.facts import Reading
from apply.cells.audit.usable import UNMAPPED, WRITES, UsableFacts
from apply.host.sysfs import Sysfs
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import configure
from store.codes.host import WWID_BLACKLISTED
from tests.agent.cluster.san.setups.nodes import virtual_nodes

pytestmark = pytest.mark.slow
TRANSPORTS = pytest.mark.parametrize("iscsi", [False, pytest.param(True, marks=pytest.mark.nightly)], ids=["fc", "iscsi"])


class Site:
    """Two nodes with three LUNs and their guests. `alerts` has each message that was sent."""

    def __init__(self, cluster, iscsi, guests):
        self.cluster, self.n1, self.alerts = cluster, cluster.nodes[0], []
        self.san = SimulatedSan(cluster.directory, 2, 3, guests=guests, iscsi=iscsi)
        self.san.write()

    async def deliver(self, message, *_):
        self.alerts.append(message)

    def enter(self, phase, *parts, seconds):
        """Put the parts into a phase, or into their maps, and return the IDs of the problems that appear in these seconds."""
        if phase == "mapped":
            self.san.restore(*parts)
        else:
            self.san.hold(phase, *parts)
        self.san.write()
        ids = set()
        step = 5 if seconds <= 40 else 25
        for _ in range(0, seconds, step):
            self.cluster.wait(step)
            ids.update(problem["id"] for problem in self.problems())
        return ids

    def problems(self):
        return [problem for problem in self.n1.get("/v1/status")["problems"] if problem["severity"] != "info"]

    def incidents(self):
        return self.n1.get("/v1/incidents")["incidents"]

    def json(self, *words):
        return json.loads(self.n1.run(*words, "-o", "json", check=False).stdout)

    def may_stop(self, part, *options):
        return self.json("san", "ok-to-stop", part, *options)["answer"]


@contextlib.contextmanager
def running(iscsi=False, poll_seconds=5, guests=True):
    with virtual_nodes(2, {"multipath": {"poll_interval_ms": 1000 * poll_seconds}, "alerts": {"program": "/bin/true"}}) as cluster:
        site = Site(cluster, iscsi, guests)
        inbox = patch("agent.features.alerts.loop.configured_destinations", lambda *_: [Destination("inbox", "inbox", site.deliver)])
        with inbox, cluster.running():
            configure(cluster.run, site.san)
            cluster.wait(70)
            for port in site.san.array_ports if iscsi else ():
                cluster.run("san", "label", port.address, "--controller", port.owner)
            assert (site.problems(), site.alerts) == ([], [])
            yield site


@TRANSPORTS
def test_a_short_block_is_no_problem_but_no_yes_relies_on_it(iscsi):
    with running(iscsi) as site:
        assert site.may_stop("CT1") == "yes"
        assert [target["answer"] for target in site.json("guest", "show", "101")["targets"]] == ["yes"]
        assert not site.enter("blocked", "CT0", seconds=10)
        assert site.may_stop("CT1") == site.may_stop("CT1", "--settle", "0") == "unknown"
        assert [target["answer"] for target in site.json("guest", "show", "101")["targets"]] == ["unknown"]
        gaps = [gap["reason"] for check in site.json("audit")["checks"] for gap in check["not_checked"]]
        assert "the kernel has just blocked a path" in gaps
        assert "blocked path on n2" in site.n1.run("lun", "show", "vm-01", "-v").stdout
        assert " blocked " in site.n1.run("node", "maps", "n2").stdout
        assert not site.enter("mapped", seconds=20)
        assert site.may_stop("CT1") == "unknown", "the links have not settled"
        assert not site.enter("mapped", seconds=60)
        assert (site.may_stop("CT1"), site.alerts, site.incidents()) == ("yes", [], [])


@TRANSPORTS
def test_no_yes_relies_on_a_path_in_an_alua_transition(iscsi):
    def set_state(state):
        for link in site.san.links("n2"):
            if link.array.owner == "CT0":
                device = site.cluster.directory / "n2/multipathd.sock.host/sys/block" / site.san.device(0, link) / "device"
                (device / "access_state").write_text(f"{state}\n")

    with running(iscsi, poll_seconds=10) as site:
        set_state("transitioning")
        assert site.may_stop("CT1", "--settle", "0") == "unknown"
        site.cluster.wait(50)
        assert site.n1.get("/v1/san/ok-to-stop?parts=CT1&settle=20")["answer"] == "unknown", "time alone must not make the path count"
        assert site.may_stop("CT1", "--ignore-lun", "vm-01", "--settle", "20") == site.may_stop("CT0") == "yes"
        set_state("active/non-optimized")
        site.cluster.wait(20)
        assert site.n1.get("/v1/san/ok-to-stop?parts=CT1&settle=0")["answer"] == "yes", "an ordinary poll reads the path again"
        assert site.may_stop("CT1") == "unknown", "the links have not settled"
        assert (site.problems(), site.alerts, site.incidents()) == ([], [], [])


@pytest.mark.parametrize(("iscsi", "blocked_seconds"), [(False, 10), pytest.param(False, 150, marks=pytest.mark.nightly), (True, 150)])
def test_an_outage_through_all_phases_is_one_problem_one_alert_and_one_incident(iscsi, blocked_seconds):
    with running(iscsi) as site:
        ids = site.enter("blocked", "CT0", seconds=blocked_seconds)
        assert len(ids) == len(site.alerts) == (blocked_seconds > 20)
        ids |= site.enter("failed", "CT0", seconds=150)
        assert len(site.alerts) == 1
        site.enter("removed", "CT0", seconds=150)
        sent = len(site.alerts)
        for phase, seconds in (("scanned", 150), ("handled", 20)):
            ids |= site.enter(phase, "CT0", seconds=seconds)
            assert site.may_stop("CT1", "--settle", "0") == "no"
            assert [problem["hint"] for problem in site.problems()] == [ARRIVING_HINT.text]
        assert len(site.alerts) == sent
        site.enter("mapped", seconds=5)
        assert all("have just returned" in problem["message"] for problem in site.problems())
        ids |= site.enter("mapped", seconds=150)
        assert (len(ids), site.problems(), len(site.incidents())) == (1, [], 1)
        assert [alert["kind"] for alert in site.alerts[sent:]] == ["resolved"]


@TRANSPORTS
def test_a_planned_restart_sends_no_alert_even_with_a_lip_on_the_partner(iscsi):
    with running(iscsi) as site:
        site.n1.run("san", "maintenance", "CT0", "on", "--even-if-unsafe", "--expires", "2h", "--reason", "firmware")
        ids = site.enter("blocked", "CT1", seconds=10) | site.enter("mapped", seconds=5)
        for phase, seconds in (("blocked", 40), ("failed", 30), ("removed", 30), ("scanned", 100), ("handled", 20), ("mapped", 60)):
            ids |= site.enter(phase, "CT0", seconds=seconds)
        assert (ids, site.alerts, len(site.incidents())) == (set(), [], 1)


def test_a_device_that_never_joins_its_map_is_reported_despite_the_maintenance():
    with running() as site:
        site.n1.run("san", "maintenance", "CT0", "on", "--even-if-unsafe", "--expires", "2h", "--reason", "firmware")
        site.enter("removed", "CT0", seconds=30)
        assert not site.enter("handled", "CT0", seconds=25)
        site.cluster.wait(15)
        assert {problem["code"] for problem in site.problems()} == {"path-left-out"}


@pytest.mark.parametrize(("uptime", "status"), [(300, 3), (3000, 0)], ids=["slow boot", "restart"])
def test_an_agent_that_starts_while_a_controller_returns_keeps_the_outage(uptime, status):
    with running() as site, patch("agent.host.health.poll.boottime_ms", lambda: 1000 * uptime):
        site.n1.run("san", "maintenance", "CT0", "on", "--even-if-unsafe", "--expires", "2h", "--reason", "firmware")
        site.enter("removed", "CT0", seconds=10)
        site.enter("scanned", "CT0", seconds=10)
        site.san.restore()
        site.cluster.nodes[1].luns.write_text(site.san.lun_file("n2"))
        site.n1.stop()
        site.cluster.wait(20)
        site.n1.start_agent()
        site.cluster.wait(60)
        checked = site.n1.run("check", check=False)
        assert checked.returncode == status and "paths_min=2;" in checked.stdout
        for node in site.cluster.nodes if status == 0 else ():
            assert None in [incident["end"] for incident in node.get("/v1/incidents")["incidents"]]


def test_a_block_is_a_problem_after_20_seconds_whatever_the_poll_interval():
    with running(poll_seconds=19) as site:
        site.enter("blocked", "CT0", seconds=0)
        site.cluster.wait_for("the block is seen", lambda: "blocked" in site.n1.run("node", "maps", "n1").stdout, every=1)
        site.cluster.wait(17)
        assert site.n1.get("/v1/status")["cluster_state"] == "healthy"
        site.cluster.wait(5)
        assert site.n1.get("/v1/status")["cluster_state"] == "degraded"


def test_paths_that_lead_to_a_stand_in_give_no_yes():
    with running() as site:
        wwid = site.san.wwids["vm-01"]
        facts = Reading(UsableFacts(failing_io={WRITES: [wwid]}, io_causes={UNMAPPED: [wwid]}), "")
        with patch("agent.reports.san.stop_evidence.read_facts", lambda *_: facts):
            assert (site.may_stop("CT1"), site.may_stop("CT1", "--ignore-lun", "vm-01")) == ("unknown", "yes")


def test_a_lun_with_only_blocked_paths_is_not_dead():
    with running() as site:
        site.enter("blocked", "CT0", "CT1", seconds=35)
        status = site.n1.get("/v1/status")
        assert {"io-hangs", "all-paths-failed"} <= {item["code"] for item in status["findings"]}
        assert "--dead" not in json.dumps(status) and "disablequeueing" not in json.dumps(status)
        for command in ("lun retire vm-03 --dead --lose-queued-writes --yes", "lun accept vm-03"):
            refused = site.n1.run(*command.split(), check=False)
            assert refused.returncode == 1 and "blocked" in refused.stderr + refused.stdout, command
        assert site.n1.get("/v1/tasks")["tasks"] == []


def test_a_total_outage_keeps_its_problem_while_the_devices_arrive():
    with running() as site:
        site.enter("failed", "CT0", "CT1", seconds=30)
        ids = site.enter("removed", "CT0", "CT1", seconds=150)
        sent = len(site.alerts)
        for phase, seconds in (("scanned", 150), ("handled", 20)):
            assert site.enter(phase, "CT0", "CT1", seconds=seconds) == ids
            assert site.n1.run("check", check=False).returncode == 2
            assert [problem["hint"] for problem in site.problems()] == [ARRIVING_HINT.text]
        site.enter("mapped", seconds=150)
        assert [alert["kind"] for alert in site.alerts[sent:]] == ["resolved"]
        assert len(site.incidents()) == 1


def test_a_node_that_recovers_first_is_no_second_problem():
    with running() as site:
        site.enter("failed", "CT0.FC0", seconds=10)
        site.san.restore()
        site.cluster.nodes[1].luns.write_text(site.san.lun_file("n2"))
        site.cluster.wait_for("n2 is recovering", lambda: "recovering" in json.dumps(site.n1.get("/v1/status")), every=1)
        assert [problem["code"] for problem in site.problems()] == ["common-cause"]


def test_the_last_arriving_path_of_a_link_stays_part_of_the_outage():
    with running() as site:
        ids = site.enter("removed", "CT0", seconds=10)
        site.enter("scanned", "CT0", seconds=10)
        for node in site.cluster.nodes:  # only the paths of the first LUN are still waiting for udev
            first, second, rest = site.san.lun_file(node.name).partition(f'wwid = "{site.san.wwids["vm-02"]}"')
            node.luns.write_text(first + second + rest.replace('phase = "scanned"\n', ""))
        site.cluster.wait(20)
        assert {problem["id"] for problem in site.problems()} == ids


def test_an_apply_calls_a_lun_ignored_only_after_its_devices_have_arrived():
    def is_called_ignored():
        result = site.n1.run("apply", "--now", "-o", "json", check=False)
        return WWID_BLACKLISTED in result.stdout + result.stderr

    attached = set()  # an apply does not read the disks of a simulated host
    with patch.object(Sysfs, "attached_wwids", lambda _: frozenset(attached)), running(guests=False) as site:
        site.n1.run("lun", "rm", "vm-03")
        site.cluster.wait_for("the map is removed", lambda: "vm-03" not in site.n1.run("node", "maps", "n1").stdout)
        site.enter("removed", "CT0", "CT1", seconds=10)
        site.enter("scanned", "CT0", "CT1", seconds=10)
        attached.add(site.san.wwids["vm-03"])
        site.n1.run("lun", "add", site.san.wwids["vm-03"])
        assert not is_called_ignored()
        site.enter("handled", "CT0", "CT1", seconds=40)
        assert is_called_ignored()

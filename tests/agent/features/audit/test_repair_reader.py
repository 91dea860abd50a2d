"""The end of accepted faults, with complete agents in virtual time."""

import contextlib
import json
from types import SimpleNamespace

import pytest

from agent.base.statedir.backup import create_backup
from agent.base.statedir.restore import restore_node
from agent.features.audit.facts import iscsid
from agent.features.audit.facts.usable import UsableReader
from agent.host.loops import Host
from apply.cells.audit.iscsid import IscsidFacts
from apply.cells.audit.repairs import RepairFacts
from apply.cells.audit.usable import WRITES, FailedFileSystem, UsableFacts
from scripts.cluster.san_sample import configure
from store.document import ACCEPTED_PREFIX
from store.replica.auth.members import Role
from tests.agent.cluster.san.setups import cluster as setup
from tests.agent.cluster.san.setups.hosts import Hosts

pytestmark = pytest.mark.slow

ISCSID, FILE_SYSTEM, IO = "sessions-without-iscsid", "file-system-errors", "io-failing"
STOPPED, RUNNING = IscsidFacts(1, stopped=True), IscsidFacts(1)
SECONDS = 30


class Site:
    """Two nodes whose facts a test sets. The nodes in `older` neither watch for repairs nor delete acceptances."""

    def __init__(self, monkeypatch):
        self.facts, self.older = {}, set()

        def read(node, default):
            facts = self.facts.get((node, type(default)), default)
            if facts is None:
                raise OSError(5, "unreadable")
            return facts

        async def read_usable(reader, _):
            return read(reader._host.node, UsableFacts())

        def host(settings, *, readers, **parts):
            is_older = settings.node.name in self.older
            return Host(settings, readers=[source for source in readers if not (is_older and source.facts is RepairFacts)], **parts)

        monkeypatch.setattr(UsableReader, "_read_failures", read_usable)
        monkeypatch.setattr(iscsid.IscsidReader, "_facts", lambda reader: read(reader._root.parent.name, RUNNING))
        monkeypatch.setattr("agent.wiring.builder.Host", host)

    @contextlib.contextmanager
    def running(self):
        with setup.virtual_cluster() as self.cluster:
            self.hosts = Hosts(self.cluster.directory, 2, 2)
            self.hosts.write()
            with self.cluster.running():
                configure(self.cluster.run, self.hosts)
                self.cluster.wait(SECONDS)
                yield

    def set(self, nodes, facts, kind=None):
        """Show facts to the nodes. None makes the reading of this kind fail."""
        for node in nodes.split():
            self.facts[node, kind or type(facts)] = facts
        for node in nodes.split():
            if (node, "agent") in self.cluster._tasks:
                self.cluster._nodes[node].host._readers.runner.on_maps_changed()
        self.cluster.wait(SECONDS)

    def accept(self, code, reason="known"):
        checks = self.cluster.get("/v1/audit?refresh=0")["checks"]
        [name] = [item["id"] for check in checks if check["code"] == code for item in check["warnings"] if not item["accepted"]]
        self.cluster.run("audit", "accept", name, "--reason", reason)
        self.cluster.wait(SECONDS)
        return name

    @contextlib.contextmanager
    def stopped(self, node):
        self.cluster.stop(node, "agent")
        yield
        self.cluster.start(node, "agent")
        self.cluster.wait(SECONDS)

    def reported(self, code, viewers=("n1", "n2")):
        """Return the nodes that have the problem. All viewers must agree."""
        statuses = [self.cluster.get("/v1/status", on=name)["problems"] for name in viewers]
        [nodes] = {" ".join(sorted(node for item in listed if item["code"] == code for node in item["nodes"])) for listed in statuses}
        return nodes

    def listed(self):
        return [item["nodes"] for item in json.loads(self.cluster.run("accept", "--list", "--json").stdout)["acceptances"]]

    def stored(self, node="n1"):
        """Return the acceptances that an older version on this node would apply."""
        return [key for key in self.cluster._nodes[node].view.config.san if key.startswith(ACCEPTED_PREFIX)]


@pytest.fixture
def site(monkeypatch):
    return Site(monkeypatch)


def test_an_acceptance_outlasts_restarts_and_gaps_but_not_the_repair(site):
    with site.running():
        site.set("n2", STOPPED)
        first = site.accept(ISCSID)
        for gap in (None, IscsidFacts(0), IscsidFacts(1, unknown="hidden")):
            site.set("n2", gap, IscsidFacts)
        with site.stopped("n2"):
            site.set("n2", RUNNING)  # a repair that the node does not see
            site.set("n2", STOPPED)
        with site.stopped("n1"):
            pass
        assert (site.reported(ISCSID), site.listed()) == ("", [["n2"]])

        site.set("n2", RUNNING)
        assert site.listed() == site.stored() == []
        site.set("n2", STOPPED)
        assert site.reported(ISCSID) == "n2"
        assert site.accept(ISCSID) == first and site.reported(ISCSID) == ""


def test_each_lun_has_its_own_occurrence_and_a_passive_node_stays_accepted(site):
    with site.running():
        luns = list(site.hosts.wwids.values())

        def show(unmapped):
            site.set("n1", UsableFacts({WRITES: luns} if unmapped else {}))
            site.set("n2", UsableFacts({WRITES: unmapped}, io_causes={"unmapped": unmapped}) if unmapped else UsableFacts())

        site.set("n1", UsableFacts({WRITES: luns}))
        site.accept(IO)
        show(luns)
        site.accept(IO)
        show(luns[1:])
        show(luns)
        problems = site.cluster.get("/v1/status")["problems"]
        assert [(item["nodes"], item["ids"]) for item in problems] == [(["n2"], luns[:1])]
        show([])
        show(luns)
        assert (site.reported(IO), site.listed()) == ("n2", [["n1"]])


def test_the_repair_of_one_node_survives_restarts_a_new_reason_and_a_restore(site, tmp_path):
    with site.running():
        site.set("n1 n2", STOPPED)
        name = site.accept(ISCSID)
        settings = site.cluster._settings["n2"]

        def restore():
            with site.stopped("n2"):
                restore_node(settings, tmp_path / "backup")

        create_backup(settings, tmp_path / "backup")
        restore()
        assert site.reported(ISCSID) == ""
        with site.stopped("n1"):
            site.set("n2", RUNNING)
            site.set("n2", STOPPED)
            with site.stopped("n2"):
                pass
            assert site.reported(ISCSID, ["n2"]) == "n2"
        assert (site.reported(ISCSID), site.listed()) == ("n2", [["n1"]])
        restore()
        assert site.reported(ISCSID) == "n2"
        site.cluster.run("audit", "accept", name, "--reason", "another reason")
        site.cluster.wait(SECONDS)
        assert (site.reported(ISCSID), site.listed()) == ("n2", [["n1"]])


def test_an_acceptance_that_arrives_after_the_next_occurrence_has_begun_does_not_cover_it(site):
    with site.running():
        site.set("n2", STOPPED)
        site.cluster.isolate("n2")
        site.accept(ISCSID)
        site.set("n2", RUNNING)
        site.set("n2", STOPPED)
        site.cluster.isolate(None)
        site.cluster.wait(2 * SECONDS)
        assert (site.reported(ISCSID), site.stored()) == ("n2", [])


def test_an_observer_ends_an_acceptance_that_only_an_older_node_could_delete(site, monkeypatch):
    monkeypatch.setattr(setup, "Role", SimpleNamespace(ADMIN=Role.OBSERVER))
    site.older = {"n1"}
    with site.running():
        for _ in range(2):  # the second acceptance replaces an equal value
            site.set("n2", STOPPED)
            assert site.reported(ISCSID, ["n2"]) == "n2"
            site.accept(ISCSID)
            assert site.reported(ISCSID, ["n2"]) == ""
            site.set("n2", RUNNING)
        assert site.stored()
        with site.stopped("n1"):
            site.older = set()
        assert not site.stored()


def test_a_stored_acceptance_covers_the_occurrence_that_is_open_at_the_upgrade(site):
    site.older = {"n1", "n2"}
    with site.running():
        damaged = UsableFacts({}, [FailedFileSystem("/dev/mapper/vm-01", ["/srv"], [site.hosts.wwids["vm-01"]])])
        site.set("n2", STOPPED)
        site.set("n2", damaged)
        site.accept(ISCSID)
        still_open = site.accept(FILE_SYSTEM)
        site.set("n2", RUNNING)
        assert len(site.stored()) == 2

        with site.stopped("n2"):
            site.older = {"n1"}
        assert site.stored("n1") == [ACCEPTED_PREFIX + still_open] and site.reported(FILE_SYSTEM) == ""
        site.set("n2", UsableFacts())
        site.set("n2", damaged)
        assert site.stored("n1") == [] and site.reported(FILE_SYSTEM) == "n2"


def test_an_accepted_host_problem_ends_only_when_nothing_can_hide_it(site):
    with site.running():
        site.hosts.fail("n2-hba1")
        site.hosts.write()
        site.cluster.wait(5 * SECONDS)
        site.accept("host-problem")
        site.cluster.run("node", "maintenance", "n2", "on")
        site.cluster.wait(2 * SECONDS)
        site.cluster.run("node", "maintenance", "n2", "off")
        site.cluster.stop("n2", "host")
        site.cluster.wait(2 * SECONDS)
        site.cluster.start("n2", "host")
        site.cluster.wait(2 * SECONDS)
        assert site.stored()
        site.hosts.restore()
        site.hosts.write()
        site.cluster.wait(4 * SECONDS)
        assert not site.stored()

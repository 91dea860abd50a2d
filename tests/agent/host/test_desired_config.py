"""Hosts during a trial, with complete agents in virtual time. n1 is held, and n2 is the canary."""

import contextlib
from dataclasses import replace

import pytest

from agent.edits.trial_writes import TrialRequest
from agent.edits.writer import ExpectedDigests
from agent.features.membership.force_new_cluster import force_new_cluster
from scripts.cluster.san_sample import configure
from store.replica.trials import HoldReader
from tests.agent.cluster.san.setups import cluster as virtual
from tests.agent.cluster.san.setups.hosts import Hosts

pytestmark = pytest.mark.slow


class Story:
    def __init__(self, cluster, agents, hosts):
        self.cluster, self.agents, self.hosts = cluster, agents, hosts
        self.luns = sorted(key for key in self.document() if key.startswith("wwid/"))

    def document(self):
        return self.agents["n1"].view.config.document

    def perform(self, work):
        result = self.cluster._loop.run_until_complete(work)
        self.cluster.wait(3)
        return result

    def write(self, changes, *canaries):
        trial = TrialRequest(canaries, 120) if canaries else None
        return self.perform(self.agents["n1"].writer.change(changes, ExpectedDigests(), trial=trial))

    def end(self, *, abort):
        self.perform(self.agents["n2"].writer.end_trial(None, abort=abort))

    def start(self, name):
        self.cluster._start(name, "agent", self.cluster._run_agent(self.cluster._settings[name]))
        self.cluster.wait(15)

    def drop_in(self, name):
        return self.cluster.directory / name / "etc/conf.d/90-pathmesh.conf"

    def files(self, name):
        paths = (self.drop_in(name), self.cluster.directory / name / "etc/wwids")
        return [(path.read_text(), path.stat().st_mtime_ns) for path in paths]

    def hosts_with(self, text):
        return [name for name in virtual.NODES if text in self.drop_in(name).read_text()]

    def outcome(self):
        return self.cluster.get("/v1/apply")["apply"]


@pytest.fixture
def story(monkeypatch):
    agents, open_agent = {}, virtual.open_agent

    @contextlib.asynccontextmanager
    async def remembering(settings):
        async with open_agent(settings) as agent:
            agents[settings.node.name] = agent.node
            yield agent

    monkeypatch.setattr(virtual, "open_agent", remembering)
    with virtual.virtual_cluster() as cluster:
        hosts = Hosts(cluster.directory, len(virtual.NODES), 4)
        hosts.write()
        with cluster.running():
            configure(cluster.run, hosts)
            cluster.wait(30)
            yield Story(cluster, agents, hosts)


def test_a_held_host_is_not_touched_and_raises_no_problem(story):
    added, removed, changed, _ = story.luns
    story.write({added: None})
    story.cluster.wait(90)
    before = story.files("n1")
    story.write({added: {"alias": "added"}, removed: None, changed: {"alias": "tried", "no-path-retry": "fail"}}, "n2")
    story.cluster.wait(150)
    assert story.hosts_with("tried") == story.hosts_with("added") == ["n2"] and story.outcome()["state"] == "held"
    status = story.cluster.get("/v1/status")
    assert {lun["state"] for lun in status["luns"]} == {"healthy"} and not status["drift"]
    expected = {f"wwid/{wwid}": sorted(entry.nodes) for wwid, entry in story.agents["n1"].view.config.expected.items()}
    assert (expected[added], expected[removed], expected[changed]) == (["n2"], ["n1"], ["n1", "n2"])
    for command in ("check", "audit", "apply"):
        story.cluster.run(command)
    story.end(abort=True)
    assert story.files("n1") == before and not story.hosts_with("tried") and story.outcome()["state"] == "in-sync"


def test_a_limit_that_is_tried_does_not_apply_to_the_held_node(story):
    story.write({story.luns[0]: {"min-paths": "32"}}, "n2")
    story.cluster.wait(60)
    row = story.agents["n1"].view.matrix.rows("multipath.map")[story.luns[0].removeprefix("wwid/")]
    assert {node: cell.state for node, cell in row.nodes.items()} == {"n1": "healthy", "n2": "degraded"}


def test_restarts_and_repairs_keep_the_hold_until_the_trial_is_continued(story):
    before = story.drop_in("n1").read_text()
    story.write({story.luns[0]: {"alias": "tried"}}, "n2")
    story.write({story.luns[1]: {"alias": "unrelated"}})
    story.cluster.stop("n1", "agent")
    story.drop_in("n1").unlink()
    story.start("n1")
    assert story.drop_in("n1").read_text() == before and story.hosts_with("unrelated") == ["n2"]
    assert "tried" not in story.cluster.run("render").stdout
    story.end(abort=False)
    assert story.hosts_with("tried") == story.hosts_with("unrelated") == ["n1", "n2"]


def test_a_node_that_missed_one_trial_applies_it_during_the_next(story):
    story.cluster.stop("n2", "agent")
    story.write({story.luns[0]: {"alias": "first-trial"}}, "n1")
    story.perform(story.agents["n1"].writer.end_trial(None, abort=False))
    story.write({story.luns[0]: {"alias": "second-trial"}}, "n1")
    story.start("n2")
    assert (story.hosts_with("first-trial"), story.hosts_with("second-trial")) == (["n2"], ["n1"])


def test_each_host_keeps_its_state_while_the_end_is_disputed(story):
    story.write({story.luns[0]: {"alias": "tried"}}, "n2")
    story.cluster.stop("n1", "agent")
    story.end(abort=False)
    story.cluster.stop("n2", "agent")
    story.start("n1")
    story.perform(story.agents["n1"].writer.end_trial(None, abort=True))
    story.start("n2")
    assert story.agents["n2"].view.config.hold.in_conflict
    story.drop_in("n2").unlink()
    story.cluster.wait(70)
    assert story.hosts_with("tried") == ["n2"]
    story.end(abort=False)
    assert story.hosts_with("tried") == ["n1", "n2"]


def test_a_host_is_left_alone_if_its_configuration_is_unknown(story, monkeypatch):
    before, read = story.files("n1"), HoldReader.read
    monkeypatch.setattr(HoldReader, "read", lambda *arguments: replace(read(*arguments), sections=None))
    story.perform(story.agents["n1"].host.apply_loop._records.change("in-effect", {}, ["/digest"]))
    story.write({story.luns[0]: {"alias": "tried"}}, "n2")
    assert story.files("n1") == before and [note["code"] for note in story.outcome()["notes"]] == ["hold-unknown"]


def test_a_new_cluster_of_a_held_node_omits_the_trial(story):
    before = story.document()
    story.write({story.luns[0]: {"alias": "tried"}, story.luns[1]: None}, "n2")
    for name in virtual.NODES:
        story.cluster.stop(name, "agent")
    story.perform(force_new_cluster(story.cluster._settings["n1"], as_it_is=False, dry_run=False))
    story.start("n1")
    assert story.document() == before and story.outcome()["state"] == "in-sync"


@pytest.mark.parametrize("tried", [{"alias": "tried"}, None])
def test_a_dead_lun_of_the_trial_leaves_the_held_host_permanently(story, tried):
    key = story.luns[0]
    wwid, alias = key.removeprefix("wwid/"), story.document()[key]["alias"]
    story.write({key: tried}, "n2")
    story.hosts.unmapped.append(alias)
    story.hosts.write()
    story.cluster.wait(30)
    story.cluster.run("lun", "retire", alias, "--dead", "--yes", "--no-wait")
    story.cluster.wait(30)
    story.cluster.run("apply")
    assert not story.hosts_with(wwid) and story.outcome()["state"] == "held"
    story.end(abort=True)
    assert not story.hosts_with(wwid) and f"\n/{wwid}/" not in story.files("n1")[1][0]

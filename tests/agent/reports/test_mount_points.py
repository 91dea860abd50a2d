"""The reports that name a LUN's guests also name its mount points."""

from types import SimpleNamespace

import pytest

from agent.cluster.view.queries.guests import mounts_by_lun
from apply.cells.audit.current_mounts import CurrentMount, CurrentMountFacts
from apply.cells.audit.facts import facts_cell
from tests.agent.cluster.problems.site import running_site
from tests.agent.cluster.san.setups.hosts import User


@pytest.mark.slow
def test_a_mounted_lun_shows_its_user():
    with running_site(nodes=2, guests=False, users={"n2": {1: User("mount")}}) as site:
        site.hosts.fail("n2+CT1.FC0", "n2+CT1.FC1")
        site.settle(15)
        losses = site.json("san", "ok-to-stop", "CT0")["would_lose"]
        assert [loss.get("mounts") for loss in losses] == [["/srv/201"], None, None]
        [incident] = site.json("incidents")["incidents"]
        assert incident["mounts"] == [{"node": "n2", "path": "/srv/201"}]
        commands = ("san ok-to-stop CT0", "san maintenance CT0 on", "incidents", f"incidents show {incident['id']}")
        for command in (*commands, "node maintenance n2 on"):
            assert "/srv/201" in site.text(*command.split()), command
        assert "mounted" not in site.text("node", "maintenance", "n1", "on")


def test_a_file_system_on_a_logical_volume_counts_for_each_of_its_luns():
    facts = CurrentMountFacts([CurrentMount([("a", "LVM-1"), ("b", "LVM-1")], "/srv/db"), CurrentMount([("c", "")], "/srv/web")])
    cells = SimpleNamespace(
        maps=lambda _: SimpleNamespace(cells={}),
        namespaces=lambda _: {},
        direct_disks=lambda _: SimpleNamespace(disks=[]),
        cell=lambda *_: facts_cell(facts.SUBJECT, facts),
    )
    assert mounts_by_lun(cells, "n1", {"a", "b"}) == {"a": {"/srv/db"}, "b": {"/srv/db"}}

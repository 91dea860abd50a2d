"""The evidence that `ok-to-stop` takes from the reports and the configuration, and the changes that supply it."""

import pytest

from agent.cluster.view.queries.agentless_nodes import agentless_users
from agent.cluster.view.san.link_ages import node_ages
from agent.edits.port_labels import label_ports
from agent.edits.san_confirmations import change_confirmations
from agent.edits.san_maintenance import set_part_maintenance
from agent.reports.san import ok_to_stop
from agent.reports.san.stop_evidence import reported_no_guests
from apply.cells.audit.facts import facts_cell
from apply.cells.audit.proxmox import ProxmoxFacts, SharedStorage
from apply.cells.direct_disks import direct_disk_cells
from apply.cells.link_ages import LINK_AGES_CELL
from store.codes.maps import TRUNCATED
from store.errors import UsageError
from store.health.cells import NODE_FACTS, PROXMOX_STORAGES, Cell
from store.replica.feature_level import ARRAYS_LEVEL, LEVEL_KEY, MAX_LEVEL, level_value
from store.series import SERIES
from tests.agent.reports.reported_san import A0, A1, B0, B1, LUNS, lun_cell, ports
from tests.support.waiting import until

pytestmark = pytest.mark.anyio


class Site:
    """One node with one LUN on the controllers C0 and C1."""

    def __init__(self, node):
        self.node, self.view, self._reports = node, node.view, 0

    async def report(self, *cells, series=SERIES, **detail):
        self._reports += 1
        facts = {"daemon": "running", "series": series, "check_interval": 120, "version": str(self._reports)}
        lun = lun_cell("n1", LUNS[0], ports())
        lun.detail.update(detail)
        own = [Cell(NODE_FACTS, "node", "healthy", (), facts), Cell(*LINK_AGES_CELL, "healthy", (), {"others": 3600.0})]
        self.node.runner.observe([lun, *own, *direct_disk_cells([], 0), *cells])
        await until("the report", lambda: self.node.tick() or self.view.node_facts("n1").version == facts["version"])

    async def label(self, *names, **given):
        return (await label_ports(self.view, self.node.writer, names, given, reason="", dry_run=False))[2]

    async def confirm(self, action, *names, dry_run=False):
        return (await change_confirmations(self.view, self.node.writer, action, names, reason="checked", dry_run=dry_run))[0]

    def ask(self, *parts, **conditions):
        return ok_to_stop.evaluate(self.view, self.view.san(), ok_to_stop.StopRequest(parts, **conditions), None)[0]


@pytest.fixture
def level():
    """The feature level of a new cluster."""
    return MAX_LEVEL


@pytest.fixture
async def site(memory_cluster, level):
    site = Site(memory_cluster("n1")["n1"])
    await site.report()
    await site.node.writer.record({LEVEL_KEY: level_value(level)})
    await site.label(A0, B0, controller="C0")
    await site.label(A1, B1, controller="C1")
    assert site.ask("C0")["answer"] == "yes"
    return site


async def test_other_versions_prevent_a_yes(site, monkeypatch):
    await site.report(series="")
    assert "too old" in site.ask("C0")["reasons"][0]
    await site.report(Cell("later.kind", "1", "healthy"))
    assert "later.kind" in site.ask("C0")["reasons"][0]
    await site.report()
    assert site.ask("C0")["answer"] == "yes"
    monkeypatch.setattr(ok_to_stop, "MAX_LEVEL", 5)
    assert "supports only 5" in site.ask("C0")["reasons"][0]


async def test_a_reason_is_data_and_its_option_is_a_whole_command(site):
    answer = site.ask("controller:C0", names=["C0"], settle=7200, ignore_nodes=["n1"])
    [reason], [cause] = answer["reasons"], answer["causes"]
    assert (cause["code"], cause["nodes"], cause["parameters"]["seconds"]) == ("unsettled", ["n1"], "7200")
    assert (reason, cause["while_waiting"]) == (f"{cause['message']}. Add `--wait`", cause["message"])
    [step] = cause["steps"]
    arguments = ["C0", "--settle", "7200", "--ignore-node", "n1", "--wait"]
    assert [(command["name"], command["arguments"]) for command in step["commands"]] == [("san ok-to-stop", arguments)]


async def test_the_detection_time_follows_the_polling_interval(site):
    assert node_ages(site.view, "n1").detection == 130


async def test_only_a_complete_and_empty_list_shows_that_a_node_had_no_guests(site):
    results = []
    for detail in ({}, {"guests": {"running": []}}, {"guests": {"running": [], "complete": True}}):
        await site.report(**detail)
        results.append(reported_no_guests(site.view, site.view.san().nodes["n1"]))
    assert results == [False, False, True]


async def test_an_unconfirmed_yes_says_that_it_may_be_out_of_date(site):
    assert "recent-changes" in [omission["topic"] for omission in site.ask("C0")["not_checked"]]


async def test_a_link_that_is_down_is_named_by_its_labels(site):
    await site.label(A0, name="CT0.FC0")
    await site.report(**lun_cell("n1", LUNS[0], ports(A0)).detail)
    after = site.ask("C1", after="C0")["after"]
    [link] = after["links_down"]
    assert after["link_names"][link].endswith(">CT0.FC0")


async def test_after_and_exclusions(site):
    assert site.ask("C1", after="C0")["answer"] == "unknown"
    assert site.ask("C0", "C1", ignore_luns=LUNS[:1])["ignored_luns"] == LUNS[:1]
    for mistyped in ({"ignore_luns": ["nothing"]}, {"ignore_nodes": ["n9"]}):
        with pytest.raises(UsageError):
            site.ask("C0", **mistyped)


@pytest.mark.parametrize("level", [ARRAYS_LEVEL - 1])
async def test_the_new_statements_need_their_feature_level(site):
    for change in (site.label(A0, array="main"), site.confirm("independent", "C0", "C1")):
        with pytest.raises(UsageError, match="requires level 7"):
            await change


async def test_a_confirmation_survives_a_renaming_until_it_is_revoked(site):
    await site.label(B1, controller="C2")
    await site.confirm("independent", "C0", "C1", dry_run=True)
    assert site.ask("C0", "C1")["answer"] == "unknown"
    [stored] = await site.confirm("independent", "C0", "C1")
    await site.label(A1, controller="right")
    assert site.ask("C0", "right")["answer"] == "yes"
    await site.confirm("revoke", stored)
    assert site.ask("C0", "right")["answer"] == "unknown"
    with pytest.raises(UsageError, match="cannot be stated"):
        await site.confirm("independent", "C0", B1)


async def test_an_array_is_renamed_by_its_name_and_splitting_it_warns(site):
    assert await site.label(A0, array="old") == await site.label("old", array="new") == []
    assert len(site.view.san().resolve("new").array_ports) == 4
    assert "now on several" in (await site.label("C1", array="other"))[0]
    with pytest.raises(UsageError, match="already used by controller C0"):
        await site.label("new", array="C0")


async def test_a_new_label_carries_the_maintenance_along(site):
    await set_part_maintenance(site.view, site.node.writer, "C0", on=True, reason="firmware", expires_seconds=3600)
    [before] = site.view.san_maintenance().values()
    with pytest.raises(UsageError, match="while controller C0 is in maintenance"):
        await site.label(A0, controller="")
    await site.label(A0, controller="left")
    assert set(site.view.san_maintenance()) == {"controller:C0", "controller:left"}
    await site.label(B0, controller="left")
    [(part, after)] = site.view.san_maintenance().items()
    assert (part, after.reason, after.expires) == ("controller:left", "firmware", pytest.approx(before.expires, abs=30))
    assert site.ask("C1")["answer"] == "unknown"
    await site.label(B0, controller="C1")  # a correction does not put the partner into maintenance
    assert set(site.view.san_maintenance()) == {"controller:left"}


async def test_a_report_that_has_lost_its_lists_prevents_a_yes(site):
    await site.report(Cell("san.ports", "node", "healthy", (TRUNCATED,)))
    assert "than fit into its report" in site.ask("C0")["reasons"][0]


async def test_a_proxmox_node_without_an_agent_prevents_a_yes_until_it_is_excused(site):
    facts = ProxmoxFacts("pve1", "lab", ["pve1", "pve9"], [SharedStorage("vm", "lvm", None, LUNS[:1])])
    await site.report(facts_cell(facts.SUBJECT, facts))
    answer = site.ask("C0")
    assert answer["answer"] == "unknown"
    assert "`--ignore-node pve9`" in answer["reasons"][0] and "`pvesm set vm --nodes pve1`" in answer["reasons"][0]
    answer = site.ask("C0", ignore_nodes=["pve9"])
    assert (answer["answer"], answer["left_out"]) == ("yes", ["pve9"]) and "pve9 is left out at your request" in answer["warnings"]
    assert [node.name for node in agentless_users(site.view, LUNS[0]).certain] == ["pve9"]
    assert not agentless_users(site.view, LUNS[1]).nodes


async def test_an_unreadable_list_of_proxmox_nodes_prevents_a_yes(site):
    await site.report(facts_cell(ProxmoxFacts.SUBJECT, None, "cannot read .members (malformed)"))
    assert "cannot read .members" in site.ask("C0")["reasons"][0]
    await site.report(Cell(PROXMOX_STORAGES, "storages", "healthy"))
    assert site.ask("C0")["answer"] == "unknown"

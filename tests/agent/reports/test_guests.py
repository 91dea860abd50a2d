"""The commands that start from a guest, with two complete agents in virtual time."""

import json
from dataclasses import dataclass, field
from unittest.mock import patch
from urllib.parse import urlencode

import pytest

from agent.cluster.problems.sources import Contribution
from agent.cluster.view.cluster_view import ClusterView
from agent.demo.setups.host_files import local_disk_lines, raid_wwid
from agent.features.audit.report.status_problems import AuditProblems
from agent.reports.guests import migration
from apply.cells.storage import VolumeGroupDetail
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import configure
from store.codes.audit.usable import IO_FAILING
from store.codes.finding import Subject, finding
from store.codes.maps import NAMES_DIFFER
from store.health.cells import STORAGE, Cell
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS, virtual_cluster
from tests.agent.features.incidents.night import running_night
from tests.agent.features.incidents.seeding import seed_incident

pytestmark = pytest.mark.slow

DB1 = 'volume_group = "data"\nguest = [{id = 102, name = "db1"}]'


@dataclass
class Hosts(SimulatedSan):
    """`users` has lines of the LUN file by `NODE/LUN`. The LUNs in `broken` have lost a path."""

    users: dict[str, str] = field(default_factory=dict)
    broken: list[str] = field(default_factory=list)

    def _users(self, node, index):
        yield self.users.get(f"{node}/vm-{index + 1:02}", "")

    def _paths(self, lun, index, links):
        first = next(iter(links))
        is_broken = any(first.uses(node) and f"{node}/{lun}" in self.broken for node in self.node_names)
        lines = list(super()._paths(lun, index, links))
        if is_broken:  # a failed link would also block the paths of the other LUNs
            lines[lines.index('state = "ready"')] = 'state = "failed"'
        return lines


class Site:
    def __init__(self, cluster, hosts):
        self.cluster, self.hosts, self.run = cluster, hosts, cluster.run

    def change(self, users=(), broken=()):
        self.hosts.users.update(users)
        self.hosts.broken = list(broken)
        self.hosts.write()
        self.cluster.wait(3 * POLL_SECONDS)

    def answer(self, guest="102"):
        body = self.cluster.get(f"/v1/guests/{guest}")
        [target] = body["targets"]
        [listed] = [entry for entry in self.cluster.get("/v1/guests")["guests"] if entry["id"] == body["id"]]
        assert listed["healthy_on"] == ([target["node"]] if target["answer"] == "yes" else [])
        return target["answer"], "; ".join(target["reasons"])


@pytest.fixture
def site():
    with virtual_cluster() as cluster:
        hosts = Hosts(cluster.directory, 2, 3)
        hosts.write()
        with cluster.running():
            configure(cluster.run, hosts)
            cluster.wait(POLL_SECONDS)
            site = Site(cluster, hosts)
            site.change({"n1/vm-01": DB1, "n2/vm-03": "guest = [{id = 300}]"})
            yield site


def test_a_guest_is_listed_found_and_named_in_dry_runs(site):
    listing = site.run("guest", "ls")
    assert (listing.stdout.splitlines()[1].split(), listing.stderr) == (["102", "db1", "vm", "n1", "healthy", "vm-01", "n2"], "")
    site.run("san", "label", site.hosts.array_ports[0].address, "--name", "CT0.FC0")
    for text in ("102", "DB1", "vm 102"):
        shown = site.run("guest", "show", text).stdout
        assert shown.startswith("VM 102 (db1) on n1  healthy") and " > CT0.FC0" in shown and "volume group data" in shown
        found = site.cluster.get(f"/v1/search?q={text.replace(' ', '+')}")
        assert [guest["id"] for guest in found["guests"]] == [102] and [hit["alias"] for hit in found["luns"]] == ["vm-01"]
    assert site.run("status", "db1").stdout.startswith("VM 102 (db1) on n1")
    assert "vm-01" in site.run("status", "vm-1", check=False).stderr
    state_dir = site.cluster.directory / "n1" / "state"
    own, other = seed_incident(state_dir), seed_incident(state_dir, hours_ago=3, guests={7: "mail"})
    for output in ("table", "json", "tsv"):
        shown = site.run("guest", "show", "db1", "-o", output).stdout
        assert own in shown and other not in shown and "unobserved" in shown
    assert "target\tn2\tyes" in site.run("guest", "show", "102", "-o", "tsv").stdout
    assert [part["name"] for part in site.cluster.get("/v1/search?q=ct0")["parts"]] == ["CT0", "CT0.FC0"]
    for text in ("", "10", "a/b", "\n"):
        assert site.run("guest", "show", text, check=False).returncode in (1, 2)
    for command in ("lun rm vm-01", "lun set vm-01 alias=new", "lun set vm-01 no-path-retry=5", "defaults set no-path-retry=5"):
        assert "running guests on n1: VM 102 (db1)\n" in site.run(*command.split(), "--dry-run").stderr
    edit = json.loads(site.run("lun", "set", "vm-01", "no-path-retry=5", "--json").stdout)["edit"]
    renamed = site.run("config", "export").stdout.replace("vm-01", "new")
    for command, text in ((f"revert {edit}", ""), ("apply -", renamed), ("import -", "defaults {\n no_path_retry 7\n}\n")):
        assert "running guests on n1: VM 102 (db1)\n" in site.run("config", *command.split(), "--dry-run", stdin=text).stderr
    for command in ("lun rm vm-02", "lun set vm-01 comment=x"):
        assert "running guests" not in site.run(*command.split(), "--dry-run").stderr


def test_only_the_luns_of_the_guest_and_of_its_volume_group_count(site):
    site.change(broken=["n2/vm-02"])
    assert site.answer() == ("yes", "")
    site.change({"n1/vm-02": 'volume_group = "data"\nguest = [{id = 103, disk = "thin", running = false}]'}, broken=["n2/vm-02"])
    assert site.answer() == ("no", "vm-02: degraded (in the same volume group)")
    assert "no running guest '103'" in site.run("guest", "show", "103", check=False).stderr
    site.change(broken=["n2/vm-01"])
    assert site.answer()[1].startswith("vm-01: degraded")
    assert site.cluster.get("/v1/guests/102")["findings"] == []


@pytest.mark.parametrize(
    "users", ['mount = "/images"', f'volume_group = "many"\nguest = [{", ".join(f"{{id = {vmid}}}" for vmid in range(200, 234))}]']
)
def test_a_lun_with_unlisted_guests_must_be_healthy_too(site, users):
    site.change({"n1/vm-02": users})
    assert site.answer() == ("yes", "")
    for command in (["ls"], ["show", "102"]):
        assert "n1 cannot list all guests on vm-02" in site.run("guest", *command).stderr
    site.change(broken=["n1/vm-02", "n2/vm-02"])
    assert site.answer() == ("unknown", "vm-02: degraded (possibly used by the guest)")
    assert site.cluster.get("/v1/guests/102")["state"] == "unknown"


@pytest.mark.parametrize("fault", ["agent", "host", "too old"])
def test_a_doubtful_node_gives_no_yes_as_a_source_or_a_target(site, fault, monkeypatch):
    site.change({"n2/vm-02": "guest = [{id = 201}]"})
    assert site.answer() == site.answer("201") == ("yes", "")
    if fault == "too old":
        monkeypatch.setattr("agent.reports.san.stop_evidence.is_too_old", lambda _, node: node == "n2")
    else:
        site.cluster.stop("n2", fault)
        site.change()
    assert site.answer()[0] == "unknown"
    listing = site.cluster.get("/v1/guests")
    assert not any(guest["healthy_on"] for guest in listing["guests"])
    assert {gap["node"] for gap in listing["gaps"]} == {"n2"}


def test_a_guest_its_volume_and_a_removed_device_are_found_with_their_node(site):
    def found(text):
        return [(hit["alias"], hit["by"]) for hit in site.cluster.get(f"/v1/search?{urlencode({'q': text})}")["luns"]]

    for text in ("102 n1", "n1 db1", "VM 102 (db1) on n1", "vm-102-disk-0"):
        assert found(text) == [("vm-01", "guest")], text
    assert found("db1 n2") == []
    assert found("data/vm-102-disk-0") == [("vm-01", "volume")]
    device = site.hosts.device(1, site.hosts.links("n2")[0])
    site.hosts.fail("n2-hba0", vanish=True)
    site.change()
    assert found(f"{device} n2") == [("vm-02", "removed-device")]
    assert found(f"{device} n1") == [("vm-02", "device")]
    refusal = " ".join(site.run("lun", "show", f"{device} n2", check=False).stderr.split())
    assert f"vm-02 (removed device {device} on n2). Run `pathmesh lun show vm-02`" in refusal


def test_equal_names_are_refused_and_maintenance_hides_no_problem(site):
    site.hosts.fail("n1-hba0")
    site.change({"n2/vm-02": 'guest = [{id = 201, name = "db1"}]'})
    assert "matches VM 102 (db1) on n1, VM 201 (db1) on n2" in site.run("guest", "show", "db1", check=False).stderr
    assert json.loads(site.run("guest", "show", "db1", "--node", "n2", "--json").stdout)["id"] == 201
    assert "host port" in site.run("guest", "show", "102").stdout
    site.run("node", "maintenance", "n1", "on")
    assert "path-failed" in site.run("guest", "show", "102").stdout
    [finding] = site.cluster.get("/v1/guests/102")["findings"]
    assert "on n1 has no link" in finding["hint"], "the step still follows from the reason"
    assert site.answer() == ("yes", "")
    assert site.answer("201") == ("no", "n1 is in maintenance; vm-02: degraded")


def test_a_path_device_and_a_restricted_storage_give_no_yes(site):
    device = site.hosts.device(1, site.hosts.links("n1")[0])
    site.change({"n1/vm-02": f'direct = "{device}"\nguest = [{{id = 103}}]'})
    site.cluster.get("/v1/audit?refresh=1")  # otherwise the processes are scanned only after a pause
    assert site.answer("103")[0] == "unknown" and f"{device} without multipath" in site.run("guest", "show", "103").stdout
    site.run("storage", "add", "lvm", "data", f"base=san:{site.hosts.wwids['vm-01']}", "vgname=data", "nodes=n1")
    assert "storage data is not enabled on n2" in site.answer()[1]


def test_luns_that_are_only_monitored_are_listed_and_checked(site):
    site.change({"n2/vm-01": "open = true"})
    site.run("lun", "rm", "vm-01")
    site.change()
    wwid = site.hosts.wwids["vm-01"]
    [line] = [line for line in site.run("lun", "ls", "-v").stdout.splitlines() if wwid in line]
    assert "no" in line.split()
    for output in ("json", "tsv"):
        assert wwid not in site.run("lun", "ls", "-o", output).stdout
        assert wwid in site.run("lun", "ls", "-o", output, "--all").stdout
    assert site.answer() == ("unknown", f"{wwid}: not configured for this node, so its map may be removed")


def test_a_guest_whose_io_fails_on_working_paths_is_not_healthy(site, monkeypatch):
    failing = finding(IO_FAILING, about=Subject.LUN, ids=[site.hosts.wwids["vm-01"]], nodes=["n1"])
    monkeypatch.setattr(AuditProblems, "__call__", lambda *_: Contribution([failing]))
    assert [guest["state"] for guest in site.cluster.get("/v1/guests")["guests"]] == ["failed", "healthy"]


def test_the_cause_of_a_total_outage_is_shown(site):
    site.hosts.fail("CT0", "CT1")
    site.change()
    for command in ("guest show 102", "check --lun vm-01"):
        assert "paths to array PURE FlashArray are down" in site.run(*command.split(), check=False).stdout


def test_a_mounted_local_disk_casts_doubt_on_the_guests_only_if_it_may_be_a_lun_of_a_sas_array():
    with running_night("mixed-hosts") as night:
        guest = night.json("guest", "show", "102")
        assert guest["state"] == "unknown" and "35000c500d1e20023" in str(guest["gaps"]) and raid_wwid("n2") not in str(guest["gaps"])
        with patch(
            "agent.demo.san.local_disk_lines", lambda node: [line.replace("scsi:sas", "scsi:ata") for line in local_disk_lines(node)]
        ):
            night.write()
        night.cluster.wait(3 * POLL_SECONDS)
        night.cluster.get("/v1/audit?refresh=1")
        guest = night.json("guest", "show", "102")
        assert (guest["state"], guest["healthy_on"], guest["gaps"]) == ("healthy", ["n1"], [])


def test_a_mounted_lun_outside_the_configuration_does_not_hide_the_state(site):
    site.change({"n1/vm-02": 'mount = "/images"'})
    site.run("lun", "rm", "vm-02")
    site.change()
    assert (site.cluster.get("/v1/guests/102")["state"], site.answer()[0]) == ("healthy", "unknown")


def test_the_volumes_of_a_guest_come_from_the_reports_of_storages(site, monkeypatch):
    assert site.cluster.get("/v1/guests/102")["volumes"] == []
    names, cells_of = ["vm-102-disk-0", "vm-1020-disk-0", "snap_vm-102-disk-0_old"], ClusterView.cells_of
    groups = {
        name: Cell(STORAGE, name, "healthy", (), VolumeGroupDetail(type="lvm", vg=name, names=names).to_plain())
        for name in ("data", "other")
    }
    monkeypatch.setattr(ClusterView, "cells_of", lambda view, node, kind: groups if kind == STORAGE else cells_of(view, node, kind))
    assert "volumes: data/vm-102-disk-0\n" in site.run("guest", "show", "102").stdout


def test_a_map_with_another_name_on_the_target_gives_no_yes_unless_lvm_finds_it(site, monkeypatch):
    monkeypatch.setattr(migration, "map_differences", lambda _: ((NAMES_DIFFER, {"n1": "mpatha", "n2": "mpathb"}),))
    assert site.answer() == ("yes", "")
    assert site.answer("300") == ("unknown", "vm-03: named mpatha there, so the guest must not refer to /dev/mapper/mpathb")

"""The audit's rules for NVMe namespaces that compare the nodes, or that apply after a boot."""

import shutil
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from agent.cluster.view.reported_cells import GivenCells
from agent.features.audit.acceptances.covers import Acceptances
from agent.features.audit.checks import boot_disks, mounts
from agent.features.audit.checks.core.results import run_check
from agent.features.audit.checks.failover.groups import checkable_groups
from agent.features.audit.checks.failover.one_path import one_path_luns
from agent.features.audit.checks.paths import _check_probes
from agent.features.audit.checks.peers.namespaces import UNMASK
from agent.features.audit.checks.peers.presence import fewer_paths, missing_luns
from agent.features.audit.facts.names import _absent_links
from agent.features.audit.facts.unmapped import UnmappedReader
from agent.features.audit.facts.usable import NATIVE_NVME, UsableReader
from agent.features.audit.layers.folding import layer_facts
from agent.features.audit.layers.model import Layer, returns
from agent.features.audit.model import steps
from agent.features.audit.model.check import NotChecked, Note, Warn
from agent.features.audit.model.namespaces import NodeNamespaces
from agent.features.audit.report import local
from agent.features.audit.report.layers import layers_json
from apply.cells.audit.facts import facts_cell
from apply.cells.audit.failover import FailoverFacts
from apply.cells.audit.layers import Kind
from apply.cells.audit.mounts import MountEntry, MountFacts, NeededLunFacts, ReturnFacts
from apply.cells.audit.names import NameFacts, UsedName
from apply.cells.audit.paths import PathFacts
from apply.cells.direct_disks import direct_disk_cells
from apply.cells.ports import ArrayPort, PortFacts
from apply.files.host_paths import HostPaths
from apply.health.identify_paths import identify_path
from apply.tasks.inspection.boot_files import Reference
from apply.volumes.boot.backing import Backings
from apply.volumes.direct.disks import HostDisks
from apply.volumes.inventory.reader import Inventory
from store.codes.audit.mounts import FILE_SYSTEM_COPIED, LUN_MISSING_AFTER_BOOT, MOUNT_MISSING_AFTER_BOOT
from store.health.cells import NODE_FACTS, STORAGE, Cell
from tests.agent.features.audit.cells import subsystem
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.audit.layers.nvme_host import LINK, NAMESPACE, NQN, SUBSYSTEM, add_namespace, controllers, subsystem_cell
from tests.agent.features.audit.name_reader import OWN_VM, reader_of
from tests.agent.features.audit.path_counts import host as one_path_host
from tests.agent.features.audit.path_counts import verdict_on
from tests.agent.features.audit.rebooting_host import RUNNING, host_with_fstab
from tests.agent.host.storage.namespace_host import NamespaceHost, guest

pytestmark = pytest.mark.anyio

BOTH = {NAMESPACE: "ab"}


@pytest.fixture
def host(tmp_path, monkeypatch):
    return host_with_fstab(tmp_path, monkeypatch)


def needs(link):
    return NameFacts(absent_links=[UsedName(link, ["VM 150"])])


def results(rule, *cells):
    peer = [subsystem(BOTH), MountFacts([MountEntry(source="UUID=u2", luns=[NAMESPACE])])]
    found = (result for result in rule(evidence_of(n1=peer, n2=list(cells))) if isinstance(result, Warn | Note | NotChecked))
    return [(type(result), result.node, *result.luns) for result in found]


@pytest.mark.parametrize(
    ("cells", "kind"),
    [
        ([subsystem({})], Note),
        ([subsystem({}), needs(LINK)], Warn),
        ([subsystem({}), needs(f"{LINK}-part2")], Warn),
        ([subsystem({}), needs("/dev/disk/by-uuid/u2")], Warn),
        ([subsystem({}), needs("/dev/disk/by-uuid/u3")], Note),
        ([subsystem({}), needs(f"{LINK}0")], Note),
        ([subsystem({}, namespace_count=99)], NotChecked),
        ([subsystem(BOTH)], None),
        ([subsystem({}), subsystem(BOTH, nqn="nqn.other")], None),
        ([subsystem({}, nqn="nqn.other")], None),
        ([subsystem({}, state="connecting")], None),
        ([], None),
    ],
)
def test_a_connected_node_that_lacks_a_namespace_is_named(cells, kind):
    assert results(missing_luns, *cells) == ([(kind, "n2", NAMESPACE)] if kind else [])


@pytest.mark.parametrize(
    ("cell", "warned"),
    [(subsystem(BOTH), None), (subsystem({NAMESPACE: "a"}), NAMESPACE), (subsystem({NAMESPACE: "a"}, "a"), NQN), (subsystem({}), None)],
)
def test_fewer_paths_are_one_warning_for_the_subsystem_or_the_namespace(cell, warned):
    assert results(fewer_paths, cell) == ([(Warn, "n2", warned)] if warned else [])


def test_a_reconnecting_controller_does_not_hide_a_namespace():
    cell = subsystem({NAMESPACE: "a"})
    cell.detail["path_list"][1]["state"] = "connecting"
    assert results(fewer_paths, cell) == []


def lost_storage(wwid):
    return Cell(STORAGE, "proxmox:vm", "missing", ("proxmox-lun-lost",), {"luns": [wwid]})


@pytest.mark.parametrize(
    ("rule", "cells", "words"),
    [
        (fewer_paths, [subsystem({NAMESPACE: "a"}, "a")], "nvme list-subsys"),
        (missing_luns, [subsystem({}), lost_storage(NAMESPACE)], "host NQN"),
        (missing_luns, [lost_storage("36a")], ""),
    ],
)
def test_a_namespace_does_not_get_the_cure_of_a_scsi_lun(rule, cells, words):
    [result] = [item for item in rule(evidence_of(n1=[subsystem(BOTH)], n2=cells)) if isinstance(item, Warn | Note)]
    assert words in result.cure and bool(words) == bool(result.cure)


@pytest.mark.parametrize(
    ("state", "more", "works"),
    [("live", {}, []), ("live", {"namespace_count": 99}, ["eui.omitted"]), ("connecting", {"namespace_count": 99}, [])],
)
def test_an_omitted_namespace_works_only_if_its_subsystem_does(state, more, works):
    cell = subsystem(BOTH, state=state, **more)
    cell.detail["namespaces"][0]["state"] = "failed"
    own = NodeNamespaces(GivenCells({"n1": [cell]}), "n1")
    assert list(filter(own.works, [NAMESPACE, "eui.omitted"])) == works
    assert own.may_have(NAMESPACE) and own.may_have("eui.omitted") == bool(more)


def test_a_lost_path_of_a_namespace_is_left_to_the_status():
    cell = subsystem({NAMESPACE: "a"})
    cell.detail["namespaces"][0]["missing_paths"] = ["b"]
    assert results(fewer_paths, cell) == []


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({OWN_VM: f"scsi0: {LINK}0"}, [f"{LINK}0"]),
        ({OWN_VM: f"scsi0: fabric:nvme-{NAMESPACE}0"}, [f"{LINK}0"]),
        ({"etc/fstab": "UUID=u3 /srv ext4 _netdev"}, ["/dev/disk/by-uuid/u3"]),
        ({"etc/fstab": "UUID=u3 /srv ext4 noauto"}, []),
        ({"etc/fstab": "/dev/mapper/absent /srv ext4 _netdev"}, []),
        ({OWN_VM: f"scsi0: {LINK}", "etc/fstab": "UUID=u2 /srv ext4"}, []),
    ],
)
async def test_a_node_reports_the_links_that_it_needs_and_lacks(host, files, expected):
    add_namespace(host)
    host.change(files)
    assert [link.name for link in (await reader_of(host).read(True)).absent_links or ()] == expected


def use_namespace(host):
    add_namespace(host)
    host.change({"etc/fstab": "UUID=u2 /srv ext4 _netdev"})
    host.mount({"/srv": "nvme0n1p1"})


@pytest.mark.parametrize("is_in_status", [False, True])
async def test_a_needed_namespace_that_stays_away_is_one_problem(host, is_in_status):
    use_namespace(host)
    assert await host.problems() == {}
    shutil.rmtree(host.root / "sys/block/nvme0n1")
    host.change({"dev/nvme0n1": None, "dev/nvme0n1p1": None})
    host.cells["n1"] = [subsystem({}, lost_namespaces=[{"wwid": NAMESPACE}])] if is_in_status else []
    await host.reboot()
    assert list(await host.problems()) == ([] if is_in_status else [LUN_MISSING_AFTER_BOOT])
    assert [(code, item.luns) for code, item in host.last if isinstance(item, Warn)] == [(LUN_MISSING_AFTER_BOOT, [NAMESPACE])]
    assert all("host NQN" in item.cure.text for _, item in host.last if isinstance(item, Warn))


@pytest.mark.parametrize(
    ("cells", "has_command"),
    [
        ([], True),
        ([subsystem(BOTH, namespace_users={NAMESPACE: {"used_by": []}})], True),
        ([subsystem(BOTH, namespace_users={NAMESPACE: {"used_by": ["mount:/srv"]}})], False),
        ([subsystem(BOTH)], False),
        ([subsystem({}, namespace_count=1)], False),
    ],
    ids=["absent", "unused", "used", "users-unknown", "unlisted"],
)
async def test_a_missing_mount_gets_no_command_if_a_peer_may_use_the_namespace(host, cells, has_command):
    use_namespace(host)
    await host.problems()
    await host.reboot()
    peer = facts_cell(NeededLunFacts.SUBJECT, NeededLunFacts(returned=ReturnFacts()))
    host.cells["n2"] = [RUNNING, peer, *direct_disk_cells([], 0), *cells]
    [(code, warning)] = (await host.problems()).items()
    assert (code, "`mount /srv`" in warning.cure) == (MOUNT_MISSING_AFTER_BOOT, has_command)


@pytest.mark.parametrize(("uuid", "expected"), [("u2", [FILE_SYSTEM_COPIED]), ("u3", [])])
async def test_a_snapshot_of_a_namespace_is_a_copy(host, uuid, expected):
    use_namespace(host)
    host.write("sys/block/nvme0n2", dev="259:2", wwid="uuid.3")
    host.change({"sys/block/nvme0n2/device": Path(SUBSYSTEM)})
    host.change({f"run/udev/data/b259:{minor}": f"E:ID_FS_TYPE=ext4\nE:ID_FS_UUID={own}" for minor, own in ((1, "u2"), (2, uuid))})
    assert list(await host.problems()) == expected


@pytest.mark.parametrize(("value", "devices", "expected"), [("N", 2, True), ("N", 1, False), ("Y", 2, False)])
async def test_several_devices_of_a_namespace_show_that_native_multipath_is_off(host, value, devices, expected):
    host.write("sys/module/nvme_core/parameters", multipath=value)
    for number in range(devices):
        host.write(f"sys/block/nvme{number}n1", dev=f"259:{number}", wwid=NAMESPACE)
        host.write(f"sys/block/nvme{number}n1/device", transport="tcp", address=f"traddr=10.0.{number}.10,trsvcid=4420")
    host.cells["n1"], host.access.paths = (
        [Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "not-installed"})],
        HostPaths(host.root, host.root),
    )
    audit_host = host.audit_host()
    audit_host.retired = set
    audit_host.access.disks = partial(HostDisks, identify=identify_path)
    [group] = (await UnmappedReader(audit_host).read(True)).groups
    assert group.native_is_off is expected


ONE_PATH = "nvme:tcp:10.0.1.11>10.0.1.10:4420"


@pytest.mark.parametrize(
    ("paths", "user", "expected"),
    [
        ([ONE_PATH], "mount:/srv", "warning"),
        ([ONE_PATH], "mount:/var/lib/kubelet/plugins/x", "exempt"),
        ([ONE_PATH, ONE_PATH.replace("0.1.", "0.2.")], "mount:/srv", "passed"),
    ],
)
def test_a_namespace_in_use_needs_two_paths_unless_a_plugin_has_attached_it(paths, user, expected):
    assert verdict_on(subsystem({NAMESPACE: paths}, paths, namespace_users={NAMESPACE: {"used_by": [user]}})) == expected


@pytest.mark.parametrize(("users", "is_scanned"), [({"used_by": [], "guests": {"running": [], "complete": True}}, True), ({}, False)])
def test_an_idle_namespace_with_one_path_needs_a_controller_and_not_more_rights(users, is_scanned):
    cell = subsystem({NAMESPACE: [ONE_PATH]}, [ONE_PATH], namespace_users={NAMESPACE: users})
    [doubt] = [item for item in one_path_luns(evidence_of(n1=one_path_host(cell))) if isinstance(item, NotChecked)]
    assert (doubt.settle == steps.SHOW_USERS) != is_scanned


@pytest.mark.parametrize("users", [{"used_by": ["mount:/srv"]}, {"used_by": [], "guests": {"running": [], "complete": True}}])
@pytest.mark.parametrize("count", [1, 2])
def test_a_namespace_that_one_of_two_live_controllers_presents_needs_a_mapping_and_no_controller(users, count):
    cell = subsystem({NAMESPACE: [ONE_PATH]}, [ONE_PATH, ONE_PATH.replace("0.1.", "0.2.")][:count], namespace_users={NAMESPACE: users})
    [result] = [item for item in one_path_luns(evidence_of(n1=one_path_host(cell))) if isinstance(item, NotChecked | Warn)]
    assert (UNMASK in (result.cure if isinstance(result, Warn) else result.settle)) == (count == 2)


@pytest.mark.parametrize(("controllers", "expected"), [("a", ("pv:vg",)), ("ab", None)])
async def test_a_local_audit_finds_the_users_of_a_namespace_with_one_path(tmp_path, monkeypatch, controllers, expected):
    monkeypatch.setattr(local, "_CONFIRM_SECONDS", 0.001)
    NamespaceHost(tmp_path).write(1, {1: guest(100)})
    access = SimpleNamespace(polled_root=tmp_path, has_tools=False)
    [cell] = await local._with_users([subsystem({"eui.1": controllers}, controllers)], access)
    assert cell.detail.get("namespace_users", {}).get("eui.1", {}).get("used_by") == expected


@pytest.mark.parametrize(("daemon", "expected"), [("not-installed", "returns"), ("down", "not-checked")])
def test_a_disk_needs_no_answer_from_a_multipathd_that_is_not_installed(daemon, expected):
    disk = layer_facts([Layer(Kind.DISK, NAMESPACE, returns("the kernel creates it"), lun=NAMESPACE)], "")
    evidence = evidence_of(n1=[disk, Cell(NODE_FACTS, "node", "healthy", (), {"daemon": daemon})])
    outcomes = [run_check(check, evidence, Acceptances({})) for check in boot_disks.CHECKS]
    assert [stack["result"] for stack in layers_json(outcomes, evidence)] == [expected]


def test_a_namespace_that_a_peer_is_removing_is_not_missing():
    evidence = evidence_of(n1=[subsystem({"": "ab"})], n2=[subsystem({})])
    assert not [result for result in missing_luns(evidence) if isinstance(result, Warn | Note)]


@pytest.mark.parametrize("cell", [replace(subsystem({NAMESPACE: "a"}), state="unknown"), subsystem({}, "", state="deleted")])
def test_a_subsystem_that_is_unknown_or_gone_is_not_compared(cell):
    assert results(fewer_paths, cell) == [(NotChecked, "n2", NQN)]


@pytest.mark.parametrize(("with_native", "unread"), [(True, [[NQN]]), (False, [])])
def test_a_subsystem_whose_timeouts_were_not_read_is_not_checked(with_native, unread):
    _, gaps = checkable_groups(evidence_of(n1=[subsystem(BOTH), FailoverFacts()]), with_native=with_native)
    assert [list(gap.luns) for gap in gaps] == unread


@pytest.mark.parametrize("has_namespace", [True, False])
async def test_the_checks_of_failing_io_say_that_they_do_not_cover_namespaces(host, has_namespace):
    if has_namespace:
        add_namespace(host)
    audit_host = host.audit_host()
    audit_host.trial = str
    audit_host.access = SimpleNamespace(is_real=True, has_tools=True, polled_root=host.root, scsi_devices=None, report_other_disk=None)
    facts = await UsableReader(audit_host).read(False)
    assert (NATIVE_NVME in facts.unchecked_io, NATIVE_NVME in facts.unchecked_file_systems) == (has_namespace, has_namespace)


@pytest.mark.parametrize(("transport", "expected"), [("tcp", True), ("pcie", False)])
def test_a_local_namespace_is_no_lun(host, transport, expected):
    add_namespace(host)
    host.change(controllers(transport=transport))
    assert ("nvme0n1" in {device.kernel for device in Backings(Inventory(host.root), identify_path).carriers}) is expected


@pytest.mark.parametrize(("state", "gaps"), [("healthy", 0), ("failed", 1)])
def test_an_entry_on_a_namespace_without_a_path_is_not_checked(state, gaps):
    evidence = evidence_of(n1=[subsystem_cell(state), MountFacts([MountEntry(target="/srv", source="UUID=u2", luns=[NAMESPACE])])])
    found = [result for check in mounts.CHECKS for result in check.run(evidence) if isinstance(result, NotChecked)]
    assert len({gap.settle for gap in found} & {steps.RESTORE_PATHS}) == gaps


@pytest.mark.parametrize(
    ("port", "simulated", "expected"), [("nvme:10.0.0.10:4420", False, True), ("nvme:10.0.0.10:4420", True, False), ("fc:1", False, False)]
)
def test_the_probes_say_that_they_leave_out_the_nvme_paths_of_a_real_host(port, simulated, expected):
    evidence = evidence_of(n1=[PathFacts(simulated=simulated)])
    evidence.cells.port_facts = lambda _node: PortFacts(array_ports=[ArrayPort(port)])
    assert any(isinstance(result, NotChecked) for result in _check_probes(evidence)) is expected


@pytest.mark.parametrize(("guest_name", "expected"), [("VM 150", [LINK]), ("", [])])
def test_a_guest_needs_its_namespace_even_if_it_does_not_start_at_boot(tmp_path, guest_name, expected):
    assert [link.name for link in _absent_links([Reference(LINK, "an entry", guest=guest_name, on_demand=True)], tmp_path)] == expected


def test_a_namespace_with_one_path_is_a_warning_if_a_running_guest_uses_it():
    users = {"used_by": ["pv:vg"], "guests": {"running": [{"kind": "vm", "id": 150}], "complete": True}}
    assert verdict_on(subsystem({NAMESPACE: [ONE_PATH]}, [ONE_PATH], namespace_users={NAMESPACE: users})) == "warning"

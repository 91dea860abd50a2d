"""The connects and the upkeep of an `nvmeof` storage on a fake host."""

import asyncio
import random

import pytest

from agent.cluster.view.exclusive_volumes import PeerVolumes
from agent.host.storage.logins import FIRST_LOGIN_SECONDS
from apply.cells.audit.current_mounts import CurrentMountFacts
from apply.cells.audit.facts import facts_cell
from apply.cells.connections import ConnectionFacts
from apply.config.login_portals import PortalPolicy
from apply.volumes import nvme_tcp
from store.health.cells import NODE_FACTS, Cell
from tests.agent.host.storage.nvme_rig import HOST_ID, HOST_NQN, NQN, ONE, OTHER, TWO, WWID, NvmeRig, peer_reports, thin_pool
from tests.agent.host.storage.rig import Rig
from tests.support.node_facts import node_facts_cell
from tests.support.waiting import until

pytestmark = pytest.mark.anyio

HEALTHY = ("healthy", set())
DEFAULTS, SET = ("600", "off"), ("off", "120")
FAILED = "Failed to write to /dev/nvme-fabrics: "


@pytest.fixture
async def cluster(memory_cluster):
    return memory_cluster("n1", "n2")


@pytest.fixture
async def rig(tmp_path, cluster):
    rig = NvmeRig(tmp_path, cluster["n1"].view)
    yield rig
    await rig.logins.stop()


async def test_all_portals_are_connected_once_with_their_timeouts_and_boot_entries(rig):
    rig.configure(portals=f"{ONE},{OTHER}")
    assert rig.poll().state == "pending"
    assert await rig.settle() == await rig.settle(1000) == HEALTHY
    assert rig.connects == [ONE, OTHER] and rig.timeouts(ONE) == rig.timeouts(OTHER) == SET
    assert rig.boot == {ONE: 120, OTHER: 120} and rig.detail.wait_seconds == 120 and rig.detail.connects
    rig.configure(portals=f"{ONE},{OTHER}", fast_io_fail_tmo="off")
    assert await rig.settle() == HEALTHY
    assert rig.timeouts(ONE) == ("off", "off") and rig.boot == {ONE: -1, OTHER: -1} and rig.detail.wait_seconds == -1


@pytest.mark.parametrize("is_monitor", [False, True])
async def test_a_storage_that_is_only_monitored_changes_nothing(rig, is_monitor):
    rig.restart(read_only=is_monitor)
    rig.configure(connect="yes" if is_monitor else "no")
    rig.controller(ONE)
    assert (await rig.settle())[0] == "degraded"
    assert (rig.detail.missing, rig.connects, rig.timeouts(ONE), rig.boot, rig.detail.wait_seconds) == ([TWO], [], DEFAULTS, {}, 600)


async def test_a_reconnecting_controller_is_not_healthy_and_gets_neither_a_twin_nor_a_limit_without_effect(rig):
    rig.controller(ONE, ",host_traddr=10.0.1.1", state="connecting")
    assert await rig.settle() == ("degraded", {"nvme-timeouts-differ"})
    assert rig.connects == [TWO] and rig.timeouts(ONE) == ("off", "off") and rig.detail.wait_seconds == -1


@pytest.mark.parametrize(
    ("options", "attributes", "has_entry"),
    [("", {}, True), (",host_iface=eth1", {}, False), ("", {"dhchap_secret": "DHHC-1:00:x"}, False), ("", {"hostnqn": "nqn.b"}, False)],
)
async def test_an_existing_controller_gets_an_entry_only_if_the_boot_would_make_the_same(rig, options, attributes, has_entry):
    rig.configure(portals=ONE)
    rig.controller(ONE, options, **attributes)
    assert await rig.settle() == HEALTHY
    assert (rig.connects, rig.timeouts(ONE), ONE in rig.boot) == ([], SET, has_entry)


async def test_a_controller_at_another_portal_is_reported_and_left_alone(rig):
    rig.controller(OTHER)
    assert await rig.settle() == ("healthy", {"nvme-timeouts-differ"})
    assert rig.timeouts(OTHER) == DEFAULTS and rig.detail.wait_seconds == 600 and OTHER not in rig.boot


@pytest.mark.parametrize("evidence", ["mount", "firmware", "unknown"])
async def test_no_controller_below_the_root_file_system_is_touched(rig, evidence):
    rig.controller(ONE)
    rig.controller(TWO)
    rig.namespace(WWID, "/" if evidence == "mount" else "")
    if evidence == "unknown":
        (rig.root / "proc/self/mountinfo").unlink()
    elif evidence == "firmware":
        rig.write("sys/firmware/acpi/tables/NBFT", "")
        (rig.root / "sys/firmware/acpi/tables/NBFT").write_bytes(bytes(10) + b"\xff\xff\x0a\x00\x01\x0a" + NQN.encode() + b"\0")
    await rig.settle()
    assert rig.timeouts(ONE) == rig.timeouts(TWO) == DEFAULTS
    assert evidence == "unknown" or (rig.boot == {} and not rig.detail.notes)


async def test_a_write_does_not_reach_another_controller_of_the_same_name(rig):
    rig.controller(ONE)
    [controller] = nvme_tcp.controllers_of(rig.root, NQN)
    rig.controller(ONE, address="traddr=10.9.9.9,trsvcid=4420")
    nvme_tcp.set_timeouts(rig.root, controller, 120)
    assert "120" not in rig.timeouts(ONE)


async def test_an_outage_of_a_revoked_pair_is_not_blamed_on_the_approval(rig):
    assert await rig.settle() == HEALTHY
    rig.allowed = PortalPolicy(decided={f"{NQN}@{ONE}": True, f"{NQN}@{TWO}": False})
    for portal in (ONE, TWO):
        rig.controller(portal, state="connecting", ctrl_loss_tmo="off", fast_io_fail_tmo=120)
    assert await rig.settle(1000) == ("missing", set())
    assert rig.cell.reasons == ("session-missing",) and rig.detail.missing == [ONE, TWO]
    rig.remove(TWO)
    assert await rig.settle() == ("missing", {"portal-not-allowed"})


async def test_a_reconnecting_controller_without_a_decision_keeps_its_note(rig):
    rig.allowed = PortalPolicy()
    rig.configure(portals=ONE)
    rig.controller(ONE, state="connecting")
    rig.controller(OTHER)
    await rig.settle()
    [note] = rig.detail.notes
    assert not rig.detail.errors and note.code == "portal-not-allowed" and OTHER not in note.message


async def test_each_pair_needs_its_own_approval(rig):
    rig.allowed = PortalPolicy(["10.0.0.0/8"], {ONE: True, f"nqn.other@{ONE}": True}, {f"{NQN}@{ONE}"})
    rig.controller(TWO)
    assert await rig.settle() == ("degraded", {"portal-not-allowed"})
    assert (rig.connects, rig.timeouts(TWO), rig.boot) == ([], DEFAULTS, {})
    assert f"`pathmesh storage allow {NQN}@{ONE}`" in rig.detail.errors[0].hint and TWO in rig.detail.notes[0].hint


@pytest.mark.parametrize(
    ("text", "code"),
    [
        (FAILED + "Connection refused", "portal-unreachable"),
        (FAILED + "Input/output error", "login-refused"),
        (FAILED + "Required key not available", "nvme-key-required"),
        ("could not add new controller: pre-shared TLS key is missing", "nvme-key-required"),
        ("", "login-failed"),
    ],
)
async def test_a_failed_connect_has_a_reason_and_backs_off_without_a_boot_entry(rig, text, code):
    rig.errors[ONE] = text
    assert await rig.settle() == await rig.settle(10) == await rig.settle(19) == ("degraded", {code})
    assert rig.connects == [ONE, TWO, ONE] and rig.boot == {TWO: 120}
    rig.errors.clear()
    assert await rig.settle(1) == HEALTHY


async def test_a_portal_that_hangs_is_left_alone_and_the_one_behind_it_is_not_blamed(rig):
    rig.gates[ONE] = asyncio.Event()
    rig.errors[ONE] = FAILED + "Connection timed out"
    rig.poll()
    await until("the connect hangs", lambda: rig.connects)
    rig.now += 61
    assert rig.now > FIRST_LOGIN_SECONDS and rig.poll().state == "missing" and not rig.detail.errors and rig.connects == [ONE]
    rig.gates[ONE].set()
    assert await rig.settle() == await rig.settle(299) == ("degraded", {"portal-unreachable"})
    assert rig.connects == [ONE, TWO] and TWO not in rig.detail.errors[0].message


@pytest.mark.parametrize("event", ["revoked", "connected by others"])
async def test_a_queued_connect_is_dropped_if_it_is_no_longer_needed(rig, event):
    rig.gates[ONE] = asyncio.Event()
    rig.poll()
    await until("the connect hangs", lambda: rig.connects)
    if event == "revoked":
        rig.allowed = PortalPolicy(decided={f"{NQN}@{ONE}": True, f"{NQN}@{TWO}": False})
        rig.poll()
    else:
        rig.controller(TWO)
    rig.gates[ONE].set()
    await asyncio.gather(*(entry.task for entry in rig.logins._logins.values()))
    assert rig.connects == [ONE]


async def test_a_first_connect_awaits_the_reports_of_the_peers_and_is_dropped_if_it_is_revoked_meanwhile(rig, monkeypatch):
    is_waiting = asyncio.Event()
    has_reports = asyncio.Event()

    async def await_reports(_):
        is_waiting.set()
        await has_reports.wait()

    monkeypatch.setattr(PeerVolumes, "await_reports", await_reports)
    rig.poll()
    await until("the check waits", lambda: is_waiting.is_set() or rig.connects)
    rig.allowed = PortalPolicy()
    rig.poll()
    has_reports.set()
    await rig.settle()
    assert not rig.connects


HOST_OBSTACLES = [
    ("etc/nvme/hostnqn", "", "nvme-host-name-unusable"),
    ("etc/nvme/hostid", "", "nvme-host-name-unusable"),
    ("sys/module/nvme_core/parameters/multipath", "N", "native-multipath-off"),
    ("etc/pve/storage.cfg", f"nvmeof: pve\n\tsubsysnqn {NQN}", "connected-by-other-software"),
    ("etc/pve/storage.cfg/unreadable", "", "connect-deferred"),
    ("etc/stas/stacd.conf", f"controller = transport=tcp;nqn={NQN}", "connected-by-other-software"),
    (
        "etc/nvme/config.json",
        f'[{{"subsystems": [{{"nqn": "{NQN}", "application": "csi", "ports": [{{}}]}}]}}]',
        "connected-by-other-software",
    ),
]


@pytest.mark.parametrize(("file", "text", "code"), HOST_OBSTACLES)
async def test_an_obstacle_on_the_host_stops_only_a_first_connect(rig, file, text, code):
    rig.configure(portals=ONE)
    assert await rig.settle() == HEALTHY
    rig.write(file, text)
    rig.remove(ONE)
    rig.restart()
    rig.configure()
    assert await rig.settle() == ("degraded", {code})
    assert rig.connects == [ONE, ONE]


@pytest.mark.parametrize("owner", ["proxmox", "plugin"])
async def test_the_controllers_of_other_software_are_not_taken_over(rig, owner):
    rig.controller(ONE)
    rig.controller(TWO)
    rig.namespace(WWID, "/var/lib/kubelet/plugins/kubernetes.io/csi/x/globalmount" if owner == "plugin" else "")
    rig.write("etc/pve/storage.cfg", f"nvmeof: pve\n\tsubsysnqn {NQN}" if owner == "proxmox" else "")
    assert await rig.settle() == ("healthy", {"connected-by-other-software"})
    rig.remove(ONE)
    await rig.settle()
    assert (rig.connects, rig.timeouts(TWO), rig.boot) == ([], DEFAULTS, {})


async def test_a_subsystem_that_is_connected_under_another_name_gets_no_controller(rig):
    rig.controller(ONE, hostnqn="nqn.of.a.container")
    assert await rig.settle() == ("degraded", {"connected-by-other-software"}) and not rig.connects


async def test_a_connect_waits_for_the_module_without_a_growing_pause(rig):
    (rig.root / "sys/class/misc/nvme-fabrics").rename(rig.root / "module")
    for _ in range(3):
        assert await rig.settle(10) == ("missing", {"connect-deferred"})
    (rig.root / "module").rename(rig.root / "sys/class/misc/nvme-fabrics")
    assert await rig.settle(10) == HEALTHY


@pytest.mark.parametrize(
    "clone",
    [
        facts_cell(ConnectionFacts.SUBJECT, ConnectionFacts(default_nvme_names=[HOST_ID])),
        facts_cell(ConnectionFacts.SUBJECT, ConnectionFacts(host_nqns=[HOST_NQN])),
        Cell(NODE_FACTS, "node", "healthy", (), {"initiators": [HOST_NQN]}),
    ],
)
async def test_a_clone_stops_a_first_connect_but_does_not_lock_the_original_out(rig, cluster, clone):
    rig.configure(portals=ONE)
    await rig.settle()
    await peer_reports(cluster, clone)
    rig.remove(ONE)
    rig.configure()
    assert await rig.settle(10) == ("degraded", {"nvme-host-name-unusable"}) and rig.connects == [ONE, ONE]


@pytest.mark.parametrize(
    ("volume_list", "waits"),
    [(None, True), ('["san"]', True), ('["san/thin"]', True), ('["@tag"]', True), ('["pve"]', False), ("[]", False)],
)
async def test_a_first_connect_waits_while_it_might_activate_the_thin_pool_of_another_node(rig, cluster, volume_list, waits):
    await peer_reports(cluster, *thin_pool())
    rig.volume_list = volume_list
    assert await rig.settle() == (("missing", {"connect-deferred"}) if waits else HEALTHY)
    assert bool(rig.connects) != waits


async def test_a_first_connect_goes_on_waiting_while_the_node_of_the_thin_pool_boots(rig, cluster):
    await peer_reports(cluster, *thin_pool())
    assert await rig.settle() == ("missing", {"connect-deferred"})
    no_pool = facts_cell(CurrentMountFacts.SUBJECT, CurrentMountFacts())
    for booting, expected in ((True, ("missing", {"connect-deferred"})), (False, HEALTHY)):
        cluster["n2"].runner.observe([no_pool, node_facts_cell(booting=booting)])
        view = cluster["n1"].view
        await until("the report", lambda: [node.tick() for node in cluster.nodes.values()] and view.node_facts("n2").booting is booting)  # noqa: B023
        assert not view.subsystems("n2") and await rig.settle(10) == expected


@pytest.mark.parametrize("is_present", [False, True])
async def test_a_thin_pool_on_another_subsystem_or_a_present_namespace_is_no_obstacle(rig, cluster, is_present):
    await peer_reports(cluster, *thin_pool(NQN if is_present else "nqn.other"))
    if is_present:
        rig.namespace(WWID)
    assert await rig.settle() == HEALTHY


async def test_a_boot_file_that_cannot_be_written_is_reported_until_it_can(rig):
    rig.write("etc/multipath", "not a directory")
    assert await rig.settle() == ("healthy", {"boot-entry-not-saved"})
    (rig.root / "etc/multipath").unlink()
    assert await rig.settle() == HEALTHY and rig.boot == {ONE: 120, TWO: 120}


@pytest.mark.parametrize("seed", range(4))
async def test_no_sequence_connects_an_unapproved_or_present_pair_or_removes_an_entry(rig, seed):
    chance = random.Random(seed)
    for _ in range(12):
        rig.configure(portals=",".join(chance.sample([ONE, TWO, OTHER], 2)), connect=chance.choice(["yes", "yes", "no"]))
        approved = {portal for portal in (ONE, TWO, OTHER) if chance.random() < 0.7}
        rig.allowed = PortalPolicy(decided={f"{NQN}@{portal}": True for portal in approved})
        for controller in nvme_tcp.controllers_of(rig.root, NQN):
            if chance.random() < 0.4:
                rig.remove(controller.portal)
        if chance.random() < 0.3:
            rig.restart()
        present = {controller.portal for controller in nvme_tcp.controllers_of(rig.root, NQN)}
        wanted = approved.intersection(rig.storage.options["portals"].split(",")) if rig.storage.options["connect"] == "yes" else set()
        entries = set(rig.boot)
        rig.connects.clear()
        await rig.settle(300)
        assert sorted(rig.connects) == sorted(wanted - present) and set(rig.boot) == entries | wanted


async def test_the_storage_loop_runs_the_connect_and_publishes_the_cell(tmp_path, monkeypatch, cluster):
    loop_rig = Rig(tmp_path, monkeypatch)
    host = NvmeRig(loop_rig.root, cluster["n1"].view)
    host.controller(TWO)
    host.write("etc/multipath/pathmesh-nvme", f"{NQN} 10.0.1.10 4420 120")
    loop_rig.allowed = host.allowed
    loop_rig.program("nvme", f"echo '{FAILED}No route to host' >&2; exit 1")
    loop_rig.configure({"storage/fabric": {"type": "nvmeof", **host.storage.options}})
    task = asyncio.create_task(loop_rig.loop.run())
    try:
        await until("the reason is reported", lambda: any("portal-unreachable" in cell.reasons for cell in loop_rig.cells().values()))
        await until("the other controller is taken over", lambda: TWO in host.boot)
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
    assert len(loop_rig.calls("nvme connect")) == 1

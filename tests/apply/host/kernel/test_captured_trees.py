"""The readers on the trees that a real kernel showed in each phase of a failure and a return."""

from pathlib import Path

import pytest

from agent.features.audit.facts.path_timeouts import TimeoutReader
from apply.cells.audit.failover import PathTimeouts
from apply.health.identify_paths import identify_path
from apply.host.kernel import fc, iscsi, nvme
from apply.host.kernel.attachment import attachment_of
from apply.host.kernel.local_disks import local_disk
from apply.host.kernel.nvme_subsystems import NvmeSysfs
from apply.host.path_facts import Bus
from apply.host.scsi.listing import list_disks
from apply.host.sysfs import Sysfs
from apply.multipathd.topology import parse_topology
from apply.volumes.direct.disks import HostDisks
from tests.apply.host.captures import write_capture

HOST_A, HOST_B = "0x2000525400000101", "0x2000525400000201"
C0A, C1A, C0B, C1B = (f"0x200002fc0000{port}" for port in ("c00a", "c10a", "c00b", "c10b"))
TARGET = "iqn.2001-05.com.example:lab"
IDENTITIES = {
    "fc": {f"fc:{HOST_A}>{C0A}", f"fc:{HOST_A}>{C1A}", f"fc:{HOST_B}>{C0B}", f"fc:{HOST_B}>{C1B}"},
    "iscsi": {f"iscsi:10.91.{net}.1>10.91.{net}.2:3260,1,{TARGET}" for net in (1, 2)},
}
NVME_ONE, NVME_TWO = "nvme:tcp:->127.0.1.1:4420", "nvme:tcp:->127.0.2.1:4420"


@pytest.mark.parametrize(
    ("phase", "down"),
    [
        ("working", {}),
        ("blocked", {C0A: "Blocked"}),
        ("failed", {C0A: "Blocked"}),
        ("removed", {C0A: "Not Present"}),
        ("scanned", {}),
        ("link-down", {HOST_B: "Linkdown", C0B: "Blocked", C1B: "Blocked"}),
        ("link-down-removed", {HOST_B: "Linkdown", C0B: "Not Present", C1B: "Not Present"}),
    ],
)
def test_fibre_channel_ports_keep_their_names_and_roles(tmp_path: Path, phase: str, down: dict[str, str]) -> None:
    sysfs = write_capture(tmp_path, "fc", phase) / "sys"
    hosts, targets = fc.host_ports(sysfs), [port for port in fc.remote_ports(sysfs) if port.is_target]
    names = {host.name: host.port_name for host in hosts}
    assert {f"fc:{names[port.scsi_host]}>{port.port_name}" for port in targets} == IDENTITIES["fc"]
    assert {port.port_name: port.state for port in hosts + targets if not port.works} == down
    assert all(port.works is not None for port in hosts + targets)
    # Software FCoE has no switch and no virtual ports.
    assert {(fc.fabric_name(sysfs, host), fc.physical_port(sysfs, host)) for host in names} == {("", None)}
    assert len({fc.card_of(sysfs, host) for host in names} - {""}) == 2


@pytest.mark.parametrize(("phase", "first"), [("working", True), ("blocked", False), ("failed", False), ("reconnected", True)])
def test_an_iscsi_session_keeps_its_portal_and_disks_without_a_connection(tmp_path: Path, phase: str, first: bool) -> None:
    sysfs = write_capture(tmp_path, "iscsi", phase) / "sys"
    one, two = sorted(iscsi.session_details(sysfs), key=lambda session: session.portal)
    assert (one.target, one.portal, one.portal_group, one.interface, one.driver) == (TARGET, "10.91.1.2:3260", "1", "default", "iscsi_tcp")
    assert (len(one.disks), one.logged_in, one.connection is not None) == (2, first, first)
    assert iscsi.session_works(iscsi.session_state(sysfs, f"session{one.number}")) is first
    assert two.connection[:3] == ("10.91.2.2", 3260, "10.91.2.1") and two.connection.local_port
    assert iscsi.host_addresses(sysfs) == ({"10.91.1.1", "10.91.2.1"} if first else {"10.91.2.1"})
    logged_in = {(session.portal, session.disks) for session in iscsi.logged_in_sessions(sysfs)}
    assert logged_in == {(session.portal, True) for session in ((one, two) if first else (two,))}


@pytest.mark.parametrize(
    ("phase", "works"),
    [
        ("working", {NVME_ONE: True, NVME_TWO: True}),
        ("blocked", {NVME_ONE: False, NVME_TWO: True}),
        ("removed", {NVME_TWO: True}),
        ("in-map", {NVME_ONE: True, NVME_TWO: True}),
    ],
)
def test_nvme_controllers_keep_their_identities_and_namespaces(tmp_path: Path, phase: str, works: dict[str, bool]) -> None:
    sysfs = write_capture(tmp_path, "nvme", phase) / "sys"
    [subsystem] = NvmeSysfs(sysfs).scan().subsystems
    states = {controller.id: nvme.controller_state(sysfs, controller.name) for controller in subsystem.controllers}
    assert {identity: nvme.controller_works(state) for identity, state in states.items()} == works
    assert (subsystem.nqn, subsystem.model, subsystem.iopolicy) == ("nqn.2001-05.com.example:lab", "Linux", "numa")
    # The number in a namespace's device name need not be its NSID.
    assert [(namespace.nsid, namespace.wwid[-1], namespace.size_bytes) for namespace in subsystem.namespaces] == [
        (1, "1", 64 << 20),
        (2, "2", 64 << 20),
    ]
    for namespace in subsystem.namespaces:
        assert namespace.ana == {controller.name: "optimized" for controller in subsystem.controllers}
    assert {source for _, source in nvme.chosen_sources(sysfs)} - {""} == {"127.0.0.1"}
    assert nvme.NativeSubsystems(sysfs).is_over_fabric("nvme0n1")
    assert not HostDisks(tmp_path, identify_path).possible_paths(), "a native namespace is no path of a map"


@pytest.mark.parametrize("phase", ["working", "in-map"])
@pytest.mark.parametrize(("transport", "bus"), [("fc", Bus.FC), ("iscsi", Bus.ISCSI)])
def test_sysfs_and_multipathd_agree_about_each_path(tmp_path: Path, transport: str, bus: Bus, phase: str) -> None:
    sysfs = Sysfs(write_capture(tmp_path, transport, phase) / "sys", tmp_path / "run/udev/data")
    host_disks, listed = HostDisks(tmp_path, identify_path), {disk.name: disk for disk in list_disks(tmp_path)}
    maps = parse_topology((tmp_path / "multipathd/maps.json").read_text()).maps
    assert len(maps) == 2
    for mpath in maps:
        identities = {path.dev: identify_path(path, sysfs).text() for _, path in mpath.paths()}
        assert set(identities.values()) == IDENTITIES[transport]
        for dev, identity in identities.items():
            assert host_disks.identity(dev) == identity
            assert attachment_of(sysfs.root, dev).bus is bus and local_disk(sysfs.root, dev) is None
            assert sysfs.attached_disks()[dev] == host_disks.fabric_wwid(dev) == listed[dev].wwid == mpath.uuid
            assert listed[dev].holders == (f"mpath-{mpath.uuid}",)
            assert listed[dev].target_port == (identity.partition(">")[2] if bus is Bus.FC else f"{TARGET},1")
            assert sysfs.map_sizes({mpath.uuid: mpath.sysfs}) == {mpath.uuid: listed[dev].size_bytes}


@pytest.mark.parametrize("phase", ["blocked", "failed"])
@pytest.mark.parametrize("transport", ["fc", "iscsi"])
def test_the_endpoints_that_are_down_are_those_of_the_devices_that_do_not_run(tmp_path: Path, transport: str, phase: str) -> None:
    sysfs = Sysfs(write_capture(tmp_path, transport, phase) / "sys")
    stopped = {disk.name for disk in list_disks(tmp_path) if disk.state != "running"}
    sysfs.attached_disks()
    assert sysfs.interrupted_disks() == dict.fromkeys(stopped, phase == "failed") and len(stopped) == 2


@pytest.mark.parametrize(
    ("transport", "expected"),
    [
        ("fc", PathTimeouts("fc", 25, 30, 25, "fast_io_fail_tmo")),
        ("iscsi", PathTimeouts("iscsi", 35, hold=25, setting="recovery_tmo")),
        ("nvme", PathTimeouts("nvme", 8, hold=25, setting="kato")),
    ],
)
def test_timeouts_are_readable_while_a_path_is_down(tmp_path: Path, transport: str, expected: PathTimeouts) -> None:
    reader = TimeoutReader(write_capture(tmp_path, transport, "failed") / "sys")
    if transport == "nvme":
        assert reader.of_controller("nvme0") == expected
    else:
        assert {reader.of_path(disk.name) for disk in list_disks(tmp_path)} == {expected}

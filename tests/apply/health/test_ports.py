"""The facts about ports: what is read from sysfs, what an unchanged poll reads, and what is remembered of lost ports."""

import shutil
import sys
from pathlib import Path

import msgspec
import pytest

from agent.cluster.san.nvme_sources import nvme_sources, with_sources
from agent.cluster.san.paths import InUse, PathState, Pattern, SanPath
from agent.cluster.san.ports import path_ends
from agent.host.hba_ports import port_sysfs
from apply.cells.ports import AMBIGUOUS, MAX_ARRAY_PORTS, MAX_LOCAL_LUNS, ArrayPort, HostPort, LocalLun, PortFacts
from apply.health.classify import PathClass
from apply.health.observation import MapView, PathView
from apply.health.ports import RESCAN_SECONDS, PortCollector, decode_ports
from apply.host.kernel import net
from apply.host.kernel.nvme_records import Controller, Subsystem
from apply.host.port_sysfs import PortSysfs
from apply.multipathd.topology import DaemonPath, Map
from apply.simulated.multipathd import SimulatedDaemon
from apply.simulated.tree.host import HostTree
from scripts.golden.host.ports import FACTS, port_files
from store.health.cells import Cell
from store.limits import limit
from tests.apply.health.port_host import PortHost
from tests.apply.host.iscsi_tree import IscsiTree

pytestmark = pytest.mark.anyio

GOLDEN = Path(__file__).parents[2] / "data" / "golden" / "ports-1"
FC_PATH = "fc:0x2100000e1e000101>0x524a937000bb0211"
HOST = HostPort("fc:2100000e1e000101", "0000:3b:00", "up", "100000051e000001")
ARRAY = ArrayPort("fc:524a937000bb0211", "PURE", "FlashArray", "524a937000bb0200", [7])


@pytest.fixture
def host(tmp_path: Path) -> PortHost:
    host = PortHost(tmp_path)
    host.write("class/fc_host/host3", Path("devices/pci0000:3a/0000:3a:02.0/0000:3b:00.1/host3/fc_host/host3"))
    for name, text in {"port_name": "0x2100000e1e000101", "port_state": "Online", "fabric_name": "0x100000051e000001"}.items():
        host.write(f"class/fc_host/host3/{name}", text)
    host.port_group("sda", 7)
    return host


def lun(*paths: tuple[str, str], vendor: str = "PURE", wwnn: str = "0x524a937000bb0200", cls: PathClass = PathClass.ACTIVE) -> MapView:
    views = tuple(PathView(name, cls, "", 1, DaemonPath(dev, target_wwnn=wwnn)) for dev, name in paths)
    return MapView(Map(vend=vendor, prod="FlashArray"), views, False)


async def test_each_port_is_described_once_for_all_luns(host: PortHost) -> None:
    maps = {"a": lun(("sda", FC_PATH)), "b": lun(("sdb", FC_PATH))}
    assert await host.poll(maps) == PortFacts([HOST], [ARRAY])
    host.port_group("sdc", 8)
    assert (await host.poll({**maps, "c": lun(("sdc", FC_PATH))})).array_ports[0].port_groups == [7, 8]


async def test_a_poll_without_new_devices_reads_only_the_link_state(host: PortHost) -> None:
    await host.poll({"a": lun(("sda", FC_PATH))})
    host.port_group("sda", 8)
    host.write("class/fc_host/host3/fabric_name", "0x100000051e000002")
    host.write("class/fc_host/host3/port_state", "Linkdown")
    failed = {"a": lun(("sda", FC_PATH), cls=PathClass.FAILED)}
    assert await host.poll(failed) == PortFacts([msgspec.structs.replace(HOST, link="down")], [ARRAY])
    assert host.writes == 1
    assert (await host.poll(failed, now=RESCAN_SECONDS)).host_ports[0].fabric_name == "100000051e000002"


async def test_the_ports_of_lost_paths_are_remembered_while_they_are_expected(host: PortHost) -> None:
    await host.poll({"a": lun(("sda", FC_PATH))}, [FC_PATH])
    host.write("class/fc_host/host3/fabric_name", "0xffffffffffffffff")
    host.write("class/fc_host/host3/port_state", "Linkdown")
    blocked = {"a": lun(("sdx", FC_PATH), vendor="##", wwnn="[undef]")}
    assert await host.poll(blocked, [FC_PATH]) == PortFacts([msgspec.structs.replace(HOST, link="down")], [ARRAY])
    shutil.rmtree(host.root / "class")
    host.restart()
    assert await host.poll({}, [FC_PATH]) == PortFacts([msgspec.structs.replace(HOST, link="")], [ARRAY])
    assert host.writes == 1
    assert await host.poll({}, now=RESCAN_SECONDS) == PortFacts([], [])


async def test_a_port_that_is_cabled_directly_to_the_array_leaves_its_fabric(host: PortHost) -> None:
    await host.poll({})
    host.write("class/fc_host/host3/fabric_name", "0x0")
    assert (await host.poll({}, now=RESCAN_SECONDS)).host_ports == [msgspec.structs.replace(HOST, fabric_name="")]


async def test_a_damaged_record_does_not_stop_the_report(host: PortHost) -> None:
    host.stored = {"node": b"\xc1"}
    maps = {"a": lun(("sda", FC_PATH))}
    assert (await host.poll(maps)).array_ports == [ARRAY]
    assert decode_ports(host.stored["node"]).array_ports[0].id == ARRAY.id


@pytest.mark.parametrize(("second_card", "adapter"), [("0000:5e:00.1", "0000:5e:00"), ("0000:af:00.0", "")])
async def test_an_iscsi_port_names_the_physical_interfaces_below_its_bridge(host: PortHost, second_card: str, adapter: str) -> None:
    for upper, lower in (("vmbr1", "bond0"), ("vmbr1", "tap100i0"), ("bond0", "ens1"), ("bond0", "ens2")):
        host.write(f"class/net/{upper}/lower_{lower}", Path("class/net", lower))
    host.write("class/net/ens1/device", Path("devices/pci0000:5d/0000:5e:00.0"))
    host.write("class/net/ens2/device", Path("devices/pci0000:5d", second_card))
    host.write("class/net/vmbr1/operstate", "up")
    host.addresses = [("10.0.1.11", "vmbr1"), ("10.9.9.9", "eth0")]
    maps = {name: lun((f"sd{name}", f"iscsi:10.0.1.11>10.0.1.1:3260,1,iqn.2020-01.lab:{name}")) for name in "xy"}
    facts = await host.poll(maps)
    assert facts.host_ports[1] == HostPort("iscsi:10.0.1.11", adapter, "up", interface="vmbr1", nics=["ens1", "ens2"])
    assert [(port.id, port.node_name) for port in facts.array_ports] == [("iscsi:10.0.1.1:3260", AMBIGUOUS)]


@pytest.mark.parametrize(
    ("route", "nics", "adapter", "physical"),
    [
        ("ens1", ["ens1"], "0000:5e:00", ""),
        ("lo", ["ens1"], "0000:5e:00", ""),
        ("ens2", ["ens1", "ens2"], "", ""),
        ("ovs0", ["ens1"], "", AMBIGUOUS),
    ],
)
async def test_an_iscsi_port_covers_the_interface_of_its_route(
    tmp_path: Path, route: str, nics: list[str], adapter: str, physical: str
) -> None:
    IscsiTree(tmp_path).session(1)
    host = PortHost(tmp_path / "sys")
    host.write("class/net/ens1/device", Path("devices/pci0000:5d/0000:5e:00.0"))
    host.write("class/net/ens2/device", Path("devices/pci0000:5d/0000:af:00.0"))
    host.collector = PortCollector(PortSysfs(host.root, lambda: [("10.0.1.11", "ens1")], lambda _: route), host, path_ends)
    assert (await host.poll({})).host_ports == [HostPort("iscsi:10.0.1.11", adapter, interface="ens1", nics=nics, physical=physical)]


async def test_an_nvme_connection_without_a_host_address_names_its_source(host: PortHost) -> None:
    host.write("class/nvme/nvme1/transport", "tcp")
    host.write("class/nvme/nvme1/address", "traddr=10.0.2.1,trsvcid=4420,src_addr=10.0.2.11")
    host.addresses = [("10.0.2.11", "eth2")]
    subsystem = Subsystem("nqn.x", "ONTAP", "", "", "", (Controller("nvme1", "nvme:tcp:->10.0.2.1:4420", "tcp", "live"),), ())
    facts = await host.poll({}, subsystems=[subsystem])
    source, target = path_ends("nvme:tcp:10.0.2.11>10.0.2.1:4420")
    assert facts.array_ports == [ArrayPort(target, "NVME", "ONTAP", "nqn.x", via=source)]
    assert facts.host_ports[1] == HostPort(source, interface="eth2")


@pytest.mark.parametrize(
    ("polls", "expected"),
    [
        ([("11", "")], "11"),
        ([("11", "11"), ("", "")], "11"),
        ([("11", "12")], None),
        ([("11", "12"), ("11", "")], None),
        ([("11", "12"), ("11", "11")], "11"),
    ],
)
async def test_a_reconnecting_nvme_controller_is_no_second_source(
    host: PortHost, polls: list[tuple[str, str]], expected: str | None
) -> None:
    for sources in polls:
        for number, source in enumerate(sources):
            host.write(f"class/nvme/nvme{number}/transport", "tcp")
            host.write(f"class/nvme/nvme{number}/address", "traddr=10.0.2.1,trsvcid=4420" + (source and f",src_addr=10.0.2.{source}"))
        host.collector.expire()
        [port] = (await host.poll({})).array_ports
    assert port.via == (path_ends(f"nvme:tcp:10.0.2.{expected}>10.0.2.1:4420")[0] if expected else AMBIGUOUS)


async def test_the_cell_of_a_host_with_too_many_ports_fits_into_a_message(host: PortHost) -> None:
    paths = [(f"sd{n}", f"iscsi:10.0.1.11>10.0.{n}.1:3260,1,iqn.{'x' * 219}") for n in range(200)]
    facts = await host.poll({"a": lun(*paths, vendor="v" * 256)})
    assert len(facts.array_ports) == MAX_ARRAY_PORTS and len(msgspec.msgpack.encode(facts)) < limit("cell_bytes")


def test_the_golden_files_are_read_and_written_unchanged() -> None:
    cell = msgspec.msgpack.decode((GOLDEN / "ports.cell").read_bytes(), type=Cell)
    assert cell.key == ("san.ports", "node") and msgspec.json.encode(cell.read(PortFacts)) == msgspec.json.encode(FACTS)
    assert decode_ports((GOLDEN / "ports.record").read_bytes()) == FACTS
    assert dict(port_files()) == {file.name: file.read_bytes() for file in GOLDEN.iterdir()}


async def test_nvme_connections_from_two_addresses_have_no_known_host_port(host: PortHost) -> None:
    pattern = Pattern((SanPath("", "nvme:10.0.2.1:4420", PathState.LOST),), InUse.YES, 1, True)
    controller = Controller("nvme1", "nvme:tcp:->10.0.2.1:4420", "tcp", "live")
    for number, host_port in ((1, "nvme:10.0.2.11"), (2, "")):
        host.write(f"class/nvme/nvme{number}/transport", "tcp")
        host.write(f"class/nvme/nvme{number}/address", f"traddr=10.0.2.1,trsvcid=4420,src_addr=10.0.2.1{number}")
        facts = await host.poll({}, now=number * RESCAN_SECONDS, subsystems=[Subsystem("nqn.x", "", "", "", "", (controller,), ())])
        assert with_sources(pattern, nvme_sources(facts)).paths[0].host_port == host_port


def simulate(directory: Path, lun_file: bytes) -> Path:
    """Write the tree of a simulated host, and return its root."""
    (directory / "luns.toml").write_bytes(lun_file)
    HostTree(directory / "host").update(SimulatedDaemon(directory, directory / "luns.toml", lambda: 0.0))
    return directory / "host"


def test_a_simulated_host_shows_its_network_ports(tmp_path: Path) -> None:
    port = b'host_port = [{address = "10.0.1.11", interface = "eth1", pci = "0000:5e:00.1", link = "down"}]'
    sysfs = port_sysfs(simulate(tmp_path, port))
    assert list(sysfs.addresses()) == [("10.0.1.11", "eth1")]
    assert (net.read_interface(sysfs.root, "eth1").adapter, net.has_link(sysfs.root, "eth1")) == ("0000:5e:00", False)


@pytest.mark.parametrize(("state", "link"), [("Error", "down"), ("Bypassed", "down"), ("Marginal", "up"), ("Unknown", "")])
async def test_the_port_states_of_lpfc(host: PortHost, state: str, link: str) -> None:
    host.write("class/fc_host/host3/port_state", state)
    assert (await host.poll({"a": lun(("sda", FC_PATH), cls=PathClass.FAILED)})).host_ports[0].link == link


async def test_nvme_does_not_replace_the_scsi_names_of_a_shared_port(host: PortHost) -> None:
    controller = Controller("nvme1", "nvme:fc:pn-0x2100000e1e000101>pn-0x524a937000bb0211", "fc", "live")
    subsystems = [Subsystem("nqn.x", "Pure Storage FlashArray", "", "", "", (controller,), ())]
    for maps in ({"a": lun(("sda", FC_PATH))}, {}):
        assert (await host.poll(maps, [FC_PATH], subsystems=subsystems)).array_ports == [ARRAY]


@pytest.mark.parametrize(
    ("parent", "driver", "port_type", "physical"),
    [
        ("pci0000:3a/0000:3a:02.0/0000:3b:00.1/host3/vport-3:0-0", "lpfc", "", HOST.id),
        ("pci0000:3a/0000:3a:02.0/0000:3b:00.0/host2/vport-2:0-0", "lpfc", "", AMBIGUOUS),
        ("css0/0.0.0010/0.0.1900", "zfcp", "NPIV VPORT", AMBIGUOUS),
        ("vio/30000003", "ibmvfc", "", AMBIGUOUS),
        ("VMBUS:01", "storvsc_host", "", AMBIGUOUS),
        ("css0/0.0.0010/0.0.1900", "zfcp", "NPort (fabric via point-to-point)", ""),
    ],
)
async def test_a_virtual_port_names_its_physical_port(host: PortHost, parent: str, driver: str, port_type: str, physical: str) -> None:
    host.write("class/fc_host/host7", Path("devices", parent, "host7/fc_host/host7"))
    host.write("class/fc_host/host7/port_name", "0xc05076ffe680a960")
    host.write("class/fc_host/host7/port_type", port_type)
    host.write("class/scsi_host/host7/proc_name", driver)
    assert [port.physical for port in (await host.poll({})).host_ports] == ["", physical]


async def test_a_simulated_host_shows_virtual_ports_and_local_adapters(tmp_path: Path) -> None:
    text = b"""
    host_port = [
        {wwpn = "0x2100000e1e000101", pci = "0000:3b:00.0"},
        {wwpn = "0x2100000e1e000102", physical = "0x2100000e1e000101"},
        {wwpn = "0x2100000e1e000103", physical = "0x2100000e1e000109"},
        {address = "10.0.1.1", interface = "pf", pci = "0000:5e:00.1"},
        {address = "10.0.1.2", pci = "0000:5e:02.0", physical = "pf"},
        {address = "10.0.1.3", physical = "hidden"},
    ]
    lun = [
        {wwid = "a", size_bytes = 512, path = [{dev = "sda", host_adapter = "0000:af:00.0", protocol = "scsi:sas"}]},
        {wwid = "b", size_bytes = 512, path = [{dev = "sdb", host_adapter = "0000:18:00.0", hcil = "8:2:0:0"}]},
    ]
    """
    root = simulate(tmp_path, text.replace(b"size_bytes", b'vendor = "v", product = "p", size_bytes'))
    host = PortHost(root / "sys")
    host.addresses = list(port_sysfs(root).addresses())
    facts = await host.poll({"b": lun(("sdb", "other:b"))}, [f"iscsi:10.0.1.{number}>iqn.x" for number in (1, 2, 3)])
    assert [(port.adapter, port.physical) for port in facts.host_ports] == [
        *(("0000:3b:00", ""), ("0000:3b:00", HOST.id), ("", AMBIGUOUS)),
        *(("0000:5e:00", ""), ("0000:5e:00", "pf"), ("", AMBIGUOUS)),
        ("0000:af:00", ""),
    ]
    assert facts.local_luns == [LocalLun("b", "0000:18:00", internal=True)]


@pytest.mark.parametrize(
    ("location", "driver", "identity", "internal"),
    [
        ("host8/target8:2:0/8:2:0:0", "megaraid_sas", "other:x", True),
        ("host8/target8:0:9/8:0:9:0", "megaraid_sas", "other:x", False),
        ("host8/target8:1:0/8:1:0:0", "hpsa", "other:x", True),
        ("host8/target8:2:0/8:2:0:1", "smartpqi", "other:x", False),
        ("ata1/host8/target8:0:0/8:0:0:0", "ahci", "sas:->ata-1.00", True),
        ("usb2/2-1/2-1:1.0/host8/target8:0:0/8:0:0:0", "uas", "sas:->2-1:1.0", True),
        ("host8/port-8:0/end_device-8:0/target8:0:0/8:0:0:0", "isci", "sas:->0x5000c500d1e2f301", False),
        ("virtio2/host8/target8:0:0/8:0:0:0", "virtio_scsi", "other:x", None),
        ("host8/target8:0:0/8:0:0:0", "ib_srp", "other:x", None),
        ("host8/target8:2:0/8:2:0:0", "", "other:x", None),
        ("host8/rport-8:0-1/target8:0:0/8:0:0:0", "", "sas:->0x524a937000bb0200", None),
        ("usb2/2-1/net/eth0/ctlr_0/host8/rport-8:0-1/target8:0:0/8:0:0:0", "fcoe", "other:x", None),
        ("host8/session1/target8:0:0/8:0:0:0", "", "other:x", None),
        ("ata1/host8/target8:0:0/8:0:0:0", "ahci", "fc:->-", None),
    ],
)
async def test_a_lun_is_local_only_with_proof(host: PortHost, location: str, driver: str, identity: str, internal: bool | None) -> None:
    host.write("block/sdy/device", Path("devices/pci0000:17/0000:18:00.0", location))
    host.write("class/scsi_host/host8/proc_name", driver)
    facts = await host.poll({"a": lun(("sdy", identity))}, [identity])
    assert facts.local_luns == (msgspec.UNSET if internal is None else [LocalLun("a", "0000:18:00", internal)])


async def test_every_path_of_a_local_lun_needs_proof(host: PortHost) -> None:
    host.write("block/nvme0n1/device/transport", "pcie")
    path = ("nvme0n1", "nvme:pcie:->0000:3d:00.0")
    facts = await host.poll({str(number): lun(path) for number in range(MAX_LOCAL_LUNS + 1)})
    assert len(facts.local_luns or ()) == MAX_LOCAL_LUNS
    assert not (await host.poll({"a": lun(path), "b": lun(path, ("-", "phantom")), "c": lun()}, [FC_PATH])).local_luns


async def test_two_sas_cards_behind_one_pcie_port_have_no_known_adapter(host: PortHost) -> None:
    bridge = Path("devices/pci0000:ae/0000:ae:00.0")
    host.write(f"{bridge}/driver", Path("bus/pci/drivers/pcieport"))
    host.write("class/sas_host/host0", bridge / "0000:af:00.0/host0/sas_host/host0")
    assert (await host.poll({})).host_ports[1:] == [HostPort("sas:0000:ae:00.0", "0000:af:00", former_ids=["sas:0000:af:00.0"])]
    host.write("class/sas_host/host1", bridge / "0000:af:01.0/host1/sas_host/host1")
    facts = await host.poll({}, now=RESCAN_SECONDS)
    assert facts.host_ports[1:] == [HostPort("sas:0000:ae:00.0", former_ids=["sas:0000:af:00.0", "sas:0000:af:01.0"])]


async def test_expired_facts_are_read_again(host):
    maps = {"a": lun(("sda", FC_PATH))}
    await host.poll(maps)
    host.write("class/fc_host/host3/fabric_name", "0x100000051e000002")
    assert (await host.poll(maps)).host_ports[0].fabric_name == HOST.fabric_name
    host.collector.expire()
    assert (await host.poll(maps)).host_ports[0].fabric_name == "100000051e000002"


@pytest.mark.parametrize(
    ("second_subnet", "setting", "nics"),
    [(1, "ens1/arp_ignore", ["ens1", "ens2"]), (1, "ens2/arp_ignore", ["ens1"]), (1, "all/arp_filter", ["ens1"]), (2, "x", ["ens1"])],
)
async def test_a_port_covers_the_interfaces_that_answer_for_its_address(tmp_path, second_subnet, setting, nics):
    def route(name, subnet):
        network, mask = (int.from_bytes(bytes(octets), sys.byteorder) for octets in ((10, 0, subnet, 0), (255, 255, 255, 0)))
        return f"{name} {network:08X} 00000000 0001 0 0 0 {mask:08X} 0 0 0"

    IscsiTree(tmp_path).session(1)
    host = PortHost(tmp_path / "sys")
    host.addresses = [("10.0.1.11", "ens1")]
    for name in ("ens1", "ens2"):
        host.write(f"class/net/{name}/device", Path("devices", name))
    host.write("../proc/net/route", "\n".join(["Iface Destination", route("ens1", 1), route("ens2", second_subnet)]))
    host.write(f"../proc/sys/net/ipv4/conf/{setting}", "1")
    assert (await host.poll({})).host_ports[0].nics == nics

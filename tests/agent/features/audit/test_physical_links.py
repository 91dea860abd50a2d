"""The checks that a LUN's paths do not all use one physical link. The iSCSI tests run the real readers on a host's files."""

import sys
from pathlib import Path

import msgspec
import pytest

from agent.cluster.san.graph import San
from agent.cluster.san.labels import independence_id
from agent.cluster.san.ports import path_ends
from agent.features.audit.acceptances.covers import Acceptances, Place, acceptance_value
from agent.features.audit.checks.failover.physical_links import single_interfaces, single_physical_ports
from agent.features.audit.model.check import Examined, NotChecked, Warn
from apply.cells.ports import AMBIGUOUS, Cabling, HostPort, PortFacts
from apply.health.ports import PortCollector, ports_cell
from apply.host.port_sysfs import PortSysfs
from scripts.golden.host.ports import CABLED_PORTS
from store.codes.audit.boot import SINGLE_INTERFACE
from store.document import ACCEPTED_PREFIX
from store.health.cells import NODE_FACTS, Cell
from store.kv import MemoryRecords
from tests.agent.features.audit.boot_host import WWID, BootHost
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.audit.path_counts import DAEMON, FC, config, lun, namespace, verdict
from tests.apply.host.iscsi_tree import TARGET

pytestmark = pytest.mark.anyio

BOND = {"bond/lower_eth1": "", "bond/lower_eth2": ""}
VLANS = {"vlan1/lower_bond": "", "vlan2/lower_bond": "", **BOND}
BRIDGES = {"br1/lower_eth1": "", "br2/lower_eth2": ""}
PATHS = [f"iscsi:10.0.{net}.11>10.0.{net}.10:3260,1,{TARGET}" for net in (1, 2)]


@pytest.fixture
def host(tmp_path):
    return BootHost(tmp_path)


async def results(host, interfaces="eth1 eth2", routes="", cell=None, settings=None):
    """Return the results for a host whose two addresses are on the `interfaces`. By default, the routes lead through these."""
    addresses = [(f"10.0.{net}.11", name) for net, name in enumerate(interfaces.split(), 1)]
    by_peer = {f"10.0.{net}.10": name for net, name in enumerate((routes or interfaces).split(), 1)}
    ports = PortCollector(PortSysfs(host.root / "sys", lambda: addresses, lambda to: by_peer.get(to.peer, "")), MemoryRecords(), path_ends)
    await ports.load()
    ports.scan({}, [], {}, 0)
    cells = [DAEMON, cell or lun(*PATHS[: len(host.disks)], wwid=WWID), *await ports.cells(0), *await host.facts()]
    return list(single_interfaces(evidence_of(settings, n1=cells)))


def warning_in(results):
    [warning] = [result for result in results if isinstance(result, Warn)]
    return warning


def share_subnet(host, names, setting=""):
    network, mask = (int.from_bytes(bytes(octets), sys.byteorder) for octets in ((10, 0, 0, 0), (255, 255, 0, 0)))
    host.change({"proc/net/route": "\n".join(f"{name} {network:08X} 00000000 0001 0 0 0 {mask:08X} 0 0 0" for name in names.split())})
    if setting:
        host.change({f"proc/sys/net/ipv4/conf/{setting}": "1"})


@pytest.mark.parametrize(
    ("interfaces", "routes", "files", "expected"),
    [
        ("eth1 eth2", "", {}, "passed"),
        ("eth1 eth2", "", {"eth2/operstate": "down"}, "passed"),
        ("eth1 eth2", "eth1 eth1", {}, "warning"),
        ("eth1 eth1:1", "eth1 eth1", {}, "warning"),
        ("eth1 vlan", "", {"vlan/lower_eth1": ""}, "warning"),
        ("eth1 vlan", "", {"vlan/lower_eth2": ""}, "passed"),
        ("bond bond", "", BOND, "passed"),
        ("vlan1 vlan2", "", VLANS, "passed"),
        ("vlan1 vlan2", "", VLANS | {"eth2/operstate": "down"}, "warning"),
        ("eth1 vf", "", {"vf/device/physfn/net/eth1": ""}, "warning"),
        ("eth1 vf", "", {"vf/device/physfn/net/eth2": ""}, "passed"),
        ("eth1 vf", "", {"vf/device/driver": Path("sys/bus/pci/drivers/iavf")}, "not checked"),
        ("eth1 ovs", "", {}, "not checked"),
        ("ovs ovs", "", {}, "not checked"),
        ("eth1 eth1", "eth1 ovs", {}, "not checked"),
        ("bond ovs", "", BOND, "passed"),
        ("eth1", "", {}, "not checked"),
    ],
)
async def test_the_hardware_below_the_addresses_and_routes_decides(host, interfaces, routes, files, expected):
    host.change({f"sys/class/net/{name}": text for name, text in files.items()})
    assert verdict(await results(host, interfaces, routes)) == expected


@pytest.mark.parametrize(
    ("interfaces", "files", "setting", "expected"),
    [
        ("eth1 eth2", {}, "", "warning"),
        ("br1 br2", BRIDGES, "", "warning"),
        ("eth1 eth2", {}, "eth1/arp_ignore", "warning"),
        ("eth1 eth2", {}, "all/arp_ignore", "passed"),
        ("br1 br2", BRIDGES, "all/arp_filter", "passed"),
        ("vlan1 vlan2", VLANS, "", "passed"),
    ],
)
async def test_interfaces_in_one_subnet_must_not_answer_for_each_other(host, interfaces, files, setting, expected):
    host.change({f"sys/class/net/{name}": text for name, text in files.items()})
    share_subnet(host, interfaces, setting)
    found = await results(host, interfaces)
    assert verdict(found) == expected
    assert expected == "passed" or "arp_ignore=1" in warning_in(found).cure


@pytest.mark.parametrize(("paths", "expected"), [(2, "passed"), (1, "warning")])
async def test_one_address_on_a_bond_needs_two_working_links(host, paths, expected):
    host.change({f"sys/class/net/{name}": "" for name in list(BOND)[:paths]})
    cell = lun(PATHS[0], PATHS[0].replace("10.0.1.10", "10.0.1.20"), wwid=WWID)
    assert verdict(await results(host, "bond", cell=cell)) == expected


def as_text(warning):
    return warning._replace(text=warning.evidence)


async def test_the_warnings_keep_their_form_so_that_stored_acceptances_still_apply(host):
    share_subnet(host, "eth1 eth2")
    old = Warn("n1", "all sessions leave through eth1", luns=[WWID], key="eth1")
    assert as_text(warning_in(await results(host, routes="eth1 eth1"))) == old
    accepted = Acceptances({ACCEPTED_PREFIX + "1": acceptance_value(SINGLE_INTERFACE, old, [Place(("n1",), (WWID,))], "lab")})
    assert [acceptance for _, acceptance in accepted.split(SINGLE_INTERFACE, warning_in(await results(host)))] == [None]

    share_subnet(host, "")
    host.change({f"sys/class/net/{name}": text for name, text in (BOND | {"eth2/operstate": "down"}).items()})
    assert as_text(warning_in(await results(host, "bond bond"))) == Warn(
        "n1", "all sessions leave through eth1, because there is no link on eth2", "Restore the link of eth2", [WWID], "eth1"
    )


async def test_maps_that_the_node_does_not_report_are_not_checked(host):
    omits = Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "running", "omitted_maps": 1})
    assert verdict(single_interfaces(evidence_of(n1=[omits, *await host.facts()]))) == "not checked"


@pytest.mark.parametrize(("route", "target", "rescans"), [("eth2", TARGET, True), ("eth1", TARGET, False), ("eth2", "iqn.other", False)])
async def test_a_rescan_is_the_cure_if_a_session_on_another_interface_lacks_the_lun(host, route, target, rescans):
    host.disks.pop()
    host.write("sys/class/iscsi_session/session2", targetname=target)
    assert ("--rescan" in warning_in(await results(host, routes=f"eth1 {route}")).cure) == rescans


async def test_a_single_session_is_no_warning_if_it_is_intended_or_volumes_come_and_go(host):
    host.disks.pop()
    assert verdict(await results(host)) == "warning"
    assert verdict(await results(host, settings=config(WWID, min_paths=1))) == "exempt"
    assert verdict(await results(host, cell=lun(PATHS[0], wwid=WWID, missing_paths=PATHS[1:]))) == "passed"
    host.change({"var/lib/kubelet/config.yaml": ""})
    assert verdict(await results(host)) == "not checked"


async def test_other_transports_and_targets_on_the_host_are_left_out(host):
    for path in (FC[0], f"iscsi:10.0.1.11>10.0.1.11:3260,1,{TARGET}"):
        assert verdict(await results(host, cell=lun(PATHS[0], path, wwid=WWID))) == "exempt"


def with_ports(cell, *ports, cabling=()):
    return evidence_of(n1=[DAEMON, cell, ports_cell(PortFacts(ports, cabling=cabling), 0)])


@pytest.mark.parametrize(
    ("physical", "expected"),
    [
        (("", ""), "passed"),
        (("fc:a", "fc:b"), "passed"),
        (("fc:a", "fc:a"), "warning"),
        (("", path_ends(FC[0])[0]), "warning"),
        ((AMBIGUOUS, AMBIGUOUS), "not checked"),
    ],
)
def test_virtual_fibre_channel_ports_count_as_their_physical_ports(physical, expected):
    ports = [HostPort(path_ends(path)[0], physical=carrier) for path, carrier in zip(FC, physical, strict=True)]
    assert verdict(single_physical_ports(with_ports(lun(*FC), *ports))) == expected


def test_a_statement_of_independence_settles_hidden_ports():
    ports = [HostPort(path_ends(path)[0], physical=AMBIGUOUS) for path in FC]
    evidence = with_ports(lun(*FC), *ports)
    first, second = ([f"n1/{port.id}"] for port in ports)
    vars(evidence)["san"] = San(evidence.san.nodes.values(), confirmed=[independence_id(first, second)])
    assert list(single_physical_ports(evidence)) == [Examined("n1", 1)]


def test_paths_that_are_not_listed_may_use_another_link():
    ports = [HostPort(path_ends(path)[0], physical="fc:a") for path in FC]
    [result] = single_physical_ports(with_ports(lun(*FC, counts={"visible": 999}), *ports))
    assert isinstance(result, NotChecked)


@pytest.mark.parametrize(("sole", "expected"), [(["eth1", "eth2"], "warning"), ([], "passed"), ([1], "not checked"), (None, "not checked")])
def test_nvme_over_tcp_has_the_same_rule(sole, expected):
    paths = [f"nvme:tcp:10.0.0.{number}>10.0.0.10{number}:4420" for number in (1, 2)]
    ports = [HostPort(path_ends(path)[0], nics=["eth1", "eth2"]) for path in paths]
    evidence = with_ports(namespace(*paths), *ports, cabling=[Cabling(port.id, sole) for port in ports])
    assert verdict(single_physical_ports(evidence)) == expected


@pytest.mark.parametrize(("state", "expected"), [("non-optimized", "passed"), ("inaccessible", "warning")])
def test_a_link_to_a_standby_gateway_is_no_alternative(state, expected):
    paths = [f"nvme:tcp:10.0.{net}.1>10.0.{net}.100:4420" for net in (1, 2, 3)]
    ports = [HostPort(path_ends(path)[0], nics=[nic]) for path, nic in zip(paths, ("eth1", "eth1", "eth2"), strict=True)]
    cell = namespace(*paths)
    cell.detail["has_standby_paths"] = True
    cell.detail["namespaces"][0]["paths"][paths[2]] = state
    evidence = with_ports(cell, *ports, cabling=[Cabling(port.id, port.nics) for port in ports])
    assert verdict(single_physical_ports(evidence)) == expected


def test_the_golden_cell_is_readable():
    cell = msgspec.msgpack.decode((Path(__file__).parents[3] / "data/golden/ports-1/cabled-ports.cell").read_bytes(), type=Cell)
    assert msgspec.json.encode(cell.read(PortFacts)) == msgspec.json.encode(CABLED_PORTS)

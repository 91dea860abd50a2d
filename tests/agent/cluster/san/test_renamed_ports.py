"""The one name of a SAS adapter, and the labels and part IDs that use its former name."""

from pathlib import Path

import pytest

from agent.cluster.san.graph import San
from agent.cluster.san.labels import PortLabel
from agent.cluster.san.paths import Group, InUse, PathState, Pattern, SanNode, SanPath
from apply.cells.ports import HostPort, PortFacts
from apply.health.identify_paths import identify_path
from apply.volumes.direct.disks import HostDisks
from tests.apply.health.port_host import PortHost

BRIDGE, CARD = "sas:0000:3a:00.0", "sas:0000:3b:00.0"


def node(name: str, port: str, *facts: HostPort) -> SanNode:
    pattern = Pattern((SanPath(port, "sas:500c0ff0aaaa0000", PathState.WORKING),), InUse.YES)
    return SanNode(name, (Group(pattern, frozenset({"lun"})),), ports=PortFacts(facts))


@pytest.mark.parametrize(("driver", "port"), [("pcieport", BRIDGE), ("other", CARD)])
def test_a_disk_without_a_map_names_its_adapter_as_multipathd_does(tmp_path: Path, driver: str, port: str) -> None:
    host, bridge = PortHost(tmp_path / "sys"), Path("devices/pci0000:3a/0000:3a:00.0")
    host.write(f"{bridge}/driver", Path("bus/pci/drivers", driver))
    host.write("block/sdc/device", bridge / "0000:3b:00.0/host0/port-0:0/end_device-0:0/target0:0:0/0:0:0:2")
    host.write("block/sdc/device/sas_address", "0x500c0ff0aaaa0000")
    assert HostDisks(tmp_path, identify_path).identity("sdc") == f"{port}>0x500c0ff0aaaa0000"


@pytest.mark.parametrize("own_name", ["", "slot1"])
def test_labels_and_part_ids_carry_over_while_another_node_has_the_former_name(own_name: str) -> None:
    nodes = [node("new", BRIDGE, HostPort(BRIDGE, former_ids=[CARD])), node("old", CARD)]
    san = San(nodes, {CARD: PortLabel("hba0"), BRIDGE: PortLabel(own_name)})
    assert san.by_id[f"new/{BRIDGE}"].name == (own_name or "hba0")
    for text in (CARD, "0000:3b:00.0", "hba0"):
        assert (san.resolve(f"new/{text}").port, san.resolve(f"old/{text}").port) == (BRIDGE, CARD)

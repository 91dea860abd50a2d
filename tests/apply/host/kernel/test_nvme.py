"""The readers of NVMe controllers and namespaces, on trees with a neighbour that they must not mistake for their subject."""

import shutil
from ipaddress import ip_address

import pytest

from apply.host.kernel import nvme_subsystems
from apply.host.kernel.nvme import chosen_sources, namespace_address
from apply.host.kernel.nvme_connections import (
    DISCOVERY_NQN,
    connected_subsystems,
    discovery_controllers,
    fabric_controllers,
    is_in_boot_table,
    namespace_devices,
    subsystem_of_map,
)
from apply.host.kernel.nvme_devices import fabric_namespaces, namespace_names
from apply.host.kernel.nvme_records import NvmeScan
from tests.apply.health.nvme.subsystems import NQN, SubsystemHost


@pytest.fixture
def host(tmp_path):
    return SubsystemHost(tmp_path)


def controller_with(host, **attributes):
    directory = host.controller(host.subsystem(), 0, 0)
    for name, text in attributes.items():
        host.write(f"{directory}/{name}", text)
    [controller] = fabric_controllers(host.root)
    return controller


@pytest.mark.parametrize(
    ("address", "listed", "nqn", "expected"),
    [
        ("10.0.0.10", "::ffff:10.0.0.10", NQN, True),
        ("fd00::10", "fd00::10", NQN, True),
        ("10.0.0.10", "fd00::10.0.0.10", NQN, False),
        ("10.0.0.10", "::ffff:10.0.0.10", "nqn.other", False),
        ("10.0.0.10", "::ffff:10.0.0.10", f"{NQN}0", False),
    ],
)
def test_the_firmware_connects_only_its_own_subsystem_at_an_address(host, address, listed, nqn, expected):
    controller = controller_with(host, address=f"traddr={address},trsvcid=4420")
    host.write("firmware/acpi/tables/NBFT", "")
    (host.root / "firmware/acpi/tables/NBFT").write_bytes(ip_address(listed).packed + nqn.encode() + b"\0")
    assert is_in_boot_table(host.root, controller) is expected


def test_a_given_host_address_is_known_while_the_controller_is_not_connected(host):
    assert controller_with(host, address="traddr=10.0.0.10,trsvcid=4420,host_traddr=10.0.0.5").source == "10.0.0.5"


def test_only_the_loss_timeout_is_unlimited_if_it_is_off(host):
    """The kernel shows `off` for both, but `nvme connect` fails with a negative delay."""
    assert controller_with(host, ctrl_loss_tmo="off", reconnect_delay="off").timeouts == {"ctrl-loss-tmo": -1}


def test_a_kernel_without_subsystem_types_shows_discovery_by_the_nqn(host):
    host.controller(host.subsystem(0, DISCOVERY_NQN, subsystype=""), 0, 0)
    assert not list(fabric_controllers(host.root))
    assert [controller.name for controller in discovery_controllers(host.root)] == ["nvme0"]


def test_the_kernel_chooses_the_source_only_for_tcp_without_a_host_address(host):
    controllers = [("tcp", "src_addr=10.0.0.5"), ("tcp", "host_traddr=10.0.1.5,src_addr=10.0.1.5"), ("rdma", "")]
    for number, (transport, source) in enumerate(controllers):
        host.write(f"class/nvme/nvme{number}/transport", transport)
        host.write(f"class/nvme/nvme{number}/address", f"traddr=10.0.{number}.10,trsvcid=4420,{source}")
    assert [(address.traddr, source) for address, source in chosen_sources(host.root)] == [("10.0.0.10", "10.0.0.5")]


def test_a_namespace_of_native_multipath_has_no_address(host):
    host.write("block/nvme0n1/device/subsysnqn", NQN)
    assert namespace_address(host.root, "nvme0n1") is None


def test_the_devices_of_a_subsystem_exclude_those_of_another(host):
    host.namespace(host.subsystem(), 0, 1, {0: None})
    host.namespace(host.subsystem(1, "nqn.other"), 1, 1, {})
    assert namespace_devices(host.root, NQN) == ["nvme0n1"]


def test_any_path_of_a_map_can_show_its_subsystem(host):
    for name, nqn in (("nvme0n1", ""), ("nvme1n1", NQN), ("nvme2n1", "")):
        host.write(f"block/dm-0/slaves/{name}", "")
        host.write(f"block/{name}/device/subsysnqn", nqn)
    assert subsystem_of_map(host.root, "dm-0") == NQN


def test_the_hidden_device_of_a_path_is_no_namespace(host):
    for name in ("nvme0n1", "nvme0c0n1"):
        host.write(f"block/{name}/size", "1")
    assert namespace_names(host.root) == ["nvme0n1"]


def test_a_namespace_that_is_being_removed_has_no_wwid_and_no_size(host):
    place = host.subsystem()
    host.namespace(place, 0, 1, {})
    for name in ("wwid", "size"):
        (host.root / place / "nvme0n1" / name).unlink()
    assert not list(fabric_namespaces(host.root))
    assert [namespace.size_bytes for namespace in host.sysfs.scan().subsystems[0].namespaces] == [None]


def test_a_subsystem_that_is_removed_during_the_scan_is_not_counted_as_unreadable(host, monkeypatch):
    place, read = host.subsystem(), nvme_subsystems.read_attribute
    host.controller(place, 0, 0)

    def read_after_removal(file):
        if file.name == "subsysnqn":
            shutil.rmtree(host.root / place)
        return read(file)

    monkeypatch.setattr(nvme_subsystems, "read_attribute", read_after_removal)
    assert host.sysfs.scan() == NvmeScan()


def test_a_subsystem_without_a_controller_is_not_connected(host):
    host.controller(host.subsystem(), 0, 0, state="connecting")
    host.subsystem(1, "nqn.other")
    assert connected_subsystems(host.root) == {NQN}


def test_a_subsystem_without_a_readable_nqn_is_counted_instead_of_listed(host):
    host.controller(host.subsystem(nqn=""), 0, 0)
    assert host.sysfs.scan() == NvmeScan(omitted=1)

"""The list of this host's ports, with or without a link, in the form that path identities use, and the source of their facts."""

from contextlib import suppress
from pathlib import Path

from apply.host.kernel.files import read_or_empty
from apply.host.network.routes import outgoing_interface
from apply.host.port_sysfs import PortSysfs
from store.errors import UsageError


def host_ports(simulated_root: Path | None) -> set[str]:
    """Return the WWPNs, IP addresses and PCI addresses of the real host, or of a simulated one.

    Raises UsageError if a port's name cannot be read, because that port might be the one that appears to be gone.
    """
    if simulated_root is None:
        sysfs, addresses = Path("/sys"), _real_addresses()
    else:
        root = simulated_root.with_suffix(".ports")
        sysfs, addresses = root / "sys", _simulated_addresses(root)
    ports = {address for address, _ in addresses}
    ports.update(device.name for device in sysfs.glob("bus/pci/devices/*"))
    for host in sysfs.glob("class/fc_host/*"):
        try:
            ports.add((host / "port_name").read_text(errors="replace").strip())
        except OSError as error:
            hint = "Try again after the adapter's driver has started"
            raise UsageError(f"{host}/port_name cannot be read: {error.strerror}", code="cell-unknown", hint=hint) from error
    for address in sysfs.glob("class/iscsi_host/*/ipaddress"):
        with suppress(OSError):  # software iSCSI has no address while it is not connected
            ports.add(address.read_text(errors="replace").strip())
    return ports


def port_sysfs(simulated_root: Path | None) -> PortSysfs:
    """Return the source of the facts about the ports of the real host, or of a simulated one (see `apply.simulated.tree.ports`)."""
    if simulated_root is None:
        return PortSysfs(Path("/sys"), _real_addresses, outgoing_interface)
    root = simulated_root.with_suffix(".ports")
    return PortSysfs(root / "sys", lambda: _simulated_addresses(root))


def _simulated_addresses(root: Path) -> list[tuple[str, str]]:
    return [line.partition(" ")[::2] for line in read_or_empty(root / "addresses").splitlines()]


def _real_addresses() -> list[tuple[str, str]]:
    from agent.base.settings.own_addresses import interface_addresses  # imported lazily, because it loads ctypes

    return [(str(local.ip), local.interface) for local in interface_addresses(include_down=True)]

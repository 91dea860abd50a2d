"""The list of this host's ports, with or without a link, in the form that path identities use, and the source of their facts."""

from pathlib import Path

from agent.base.settings.own_addresses import interface_addresses
from apply.host.kernel import fc, iscsi, pci
from apply.host.kernel.files import read_or_empty
from apply.host.network.routes import outgoing_interface
from apply.host.port_sysfs import PortSysfs
from store.errors import UsageError


def host_ports(simulated_root: Path | None) -> set[str]:
    """Return the WWPNs, IP addresses and PCI addresses of the real host, or of a simulated one.

    Raises UsageError if a port's name cannot be read, because that port might be the one that appears to be gone.
    """
    source = port_sysfs(simulated_root)
    ports = {*(address for address, _ in source.addresses()), *pci.all_functions(source.root), *iscsi.host_addresses(source.root)}
    for host in fc.host_ports(source.root):
        if not host.port_name:
            hint = "Try again after the adapter's driver has started"
            raise UsageError(f"{host.name}/port_name cannot be read in sysfs", code="cell-unknown", hint=hint)
        ports.add(host.port_name)
    return ports


def port_sysfs(simulated_root: Path | None) -> PortSysfs:
    """Return the source of the facts about the ports of the real host, or of a simulated one (see `apply.simulated.tree.ports`)."""
    if simulated_root is None:
        return PortSysfs(Path("/sys"), _real_addresses, outgoing_interface)
    return PortSysfs(simulated_root / "sys", lambda: _simulated_addresses(simulated_root))


def _simulated_addresses(root: Path) -> list[tuple[str, str]]:
    return [line.partition(" ")[::2] for line in read_or_empty(root / "run/addresses").splitlines()]


def _real_addresses() -> list[tuple[str, str]]:
    return [(str(local.ip), local.interface) for local in interface_addresses(include_down=True)]

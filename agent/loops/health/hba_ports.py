"""The ports that this host has, with or without a link, as the identities of paths name them."""

from contextlib import suppress
from pathlib import Path

from agent.settings.own_addresses import present
from store.errors import UsageError


def host_ports(sysfs: Path = Path("/sys")) -> set[str]:
    """WWPNs, IP addresses and PCI addresses. UsageError if a port does not tell its name: it might be the one that seems gone."""
    ports = {str(each.ip) for each in present(down_too=True)} | {each.name for each in sysfs.glob("bus/pci/devices/*")}
    for host in sysfs.glob("class/fc_host/*"):
        try:
            ports.add((host / "port_name").read_text(errors="replace").strip())
        except OSError as fault:
            hint = "try again when the adapter's driver has started"
            raise UsageError(f"{host}/port_name cannot be read: {fault.strerror}", code="cell-unknown", hint=hint) from fault
    for address in sysfs.glob("class/iscsi_host/*/ipaddress"):
        with suppress(OSError):  # software iSCSI without a connection has none of its own
            ports.add(address.read_text(errors="replace").strip())
    return ports

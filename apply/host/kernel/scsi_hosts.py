"""The SCSI hosts (`host3`) of all transports, and the addresses of their disks."""

from pathlib import Path

from apply.host.kernel.files import list_names, read_attribute


def driver_of(sysfs: Path, scsi_host: str) -> str:
    """Return the name of a SCSI host's driver."""
    driver = read_attribute(f"{sysfs}/class/scsi_host/{scsi_host}/proc_name")
    return "" if driver == "(null)" else driver


def in_slot(sysfs: Path, slot: str, unique_id: str | None) -> set[str]:
    """Return the SCSI hosts of the PCI function `slot` that have this number from their driver."""
    directory = sysfs / "class/scsi_host"
    hosts = (directory / name for name in list_names(directory))
    return {host.name for host in hosts if slot in host.resolve().parts and read_attribute(host / "unique_id") == unique_id}


def names(sysfs: Path) -> list[str]:
    """Return the names of all SCSI hosts."""
    return list_names(f"{sysfs}/class/scsi_host", "host")


def disk_addresses(sysfs: Path) -> dict[str, str]:
    """Return the address `host:channel:target:lun` of each SCSI block device, by name."""
    return {disk.name: disk.parents[2].name for disk in sorted(sysfs.glob("class/scsi_device/*/device/block/*"))}

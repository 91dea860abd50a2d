"""The devices that libvirt's domains name: directly, as volumes of a storage pool, or by their SCSI address."""

from collections.abc import Iterator
from pathlib import Path, PurePosixPath
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from apply.host.kernel import fc, scsi_hosts
from apply.tasks.inspection.boot_files import Reference, iscsi_links, words_of
from store.codes.host import PROGRAM_FAILED
from store.errors import UnavailableError


def libvirt_references(root: Path) -> list[Reference]:
    """Return the devices and the image files of all persistent domains. Raises UnavailableError. This call blocks."""
    references = []
    for driver in ("qemu", "lxc", "libxl"):
        place = root / "etc" / "libvirt" / driver
        try:
            files = sorted(file for file in place.iterdir() if file.suffix == ".xml") if place.exists() else []
            for place in files:
                guest = f"libvirt guest {place.stem}"
                for device in devices_of(ElementTree.parse(place).getroot(), root):
                    references.append(Reference(device, f"the configuration of {guest} ({device})", guest=guest))
        except (OSError, ElementTree.ParseError, ValueError, LookupError) as error:
            raise UnavailableError(f"{place}: {getattr(error, 'strerror', error)}", code=PROGRAM_FAILED) from None
    return references


def running_disks(root: Path) -> list[Reference]:
    """Return the disks that the running domains have now, without removable media. Raises UnavailableError. This call blocks."""
    references = []
    for file in sorted(root.glob("run/libvirt/qemu/*.xml")):
        guest = f"libvirt guest {file.stem}"
        try:
            for disk in ElementTree.parse(file).iterfind("domain/devices/disk"):
                source = disk.find("source")  # The sources further down are backing files, which libvirt finds by itself.
                if source is not None and disk.get("device", "disk") in ("disk", "lun"):
                    references += [Reference(device, guest, guest=guest) for device in devices_of(source, root)]
        except FileNotFoundError:
            continue  # The domain has just ended.
        except (OSError, ElementTree.ParseError, ValueError, LookupError) as error:
            raise UnavailableError(f"{file}: {getattr(error, 'strerror', error)}", code=PROGRAM_FAILED) from None
    return references


def devices_of(domain: Element, root: Path) -> Iterator[str]:
    """Yield the devices and the image files that a domain, or one of its elements, names."""
    for element in domain.iter():
        values = [*element.attrib.values(), (element.text or "") if element.tag == "block" else ""]
        yield from (word for value in values for word in words_of(value) if word.startswith("/dev/"))
        if element.tag == "source":
            yield from _indirect_devices(element, root)


def _indirect_devices(source: Element, root: Path) -> Iterator[str]:
    """Yield the devices of a `source` element that is not in /dev: a file, a pool's volume, an iSCSI LUN, or SCSI passthrough."""
    adapter, address = source.find("adapter"), source.find("address")
    if (path := source.get("file") or source.get("dev") or "").startswith("/") and not path.startswith("/dev/"):
        yield path
    elif "pool" in source.attrib:
        yield from _pool_devices(source.attrib["pool"], source.get("volume", ""), root)
    elif source.get("protocol") == "iscsi":
        target, _, lun = source.get("name", "").partition("/")
        yield from iscsi_links(f"{target}-lun-{lun or '0'}", root)
    elif adapter is not None and address is not None:
        yield from _scsi_devices(adapter, [address.get(name, "0") for name in ("bus", "target", "unit")], root)


def _pool_devices(name: str, volume: str, root: Path) -> Iterator[str]:
    """Yield the devices of a volume in a storage pool. Pools of LUNs name their volumes `unit:BUS:TARGET:LUN`."""
    file = root / "etc" / "libvirt" / "storage" / f"{name}.xml"
    if not file.exists():
        return
    pool = ElementTree.parse(file).getroot()
    kind, target, adapter = pool.get("type"), pool.find("source/device"), pool.find("source/adapter")
    if kind in ("iscsi", "iscsi-direct") and target is not None:
        yield from iscsi_links(f"{target.get('path', '')}-lun-{volume.rpartition(':')[2]}", root)
    elif kind == "scsi" and adapter is not None:
        yield from _scsi_devices(adapter, volume.split(":")[1:], root)
    elif kind == "logical":
        yield f"/dev/{pool.findtext('source/name') or name}/{volume}"
    elif kind in ("mpath", "disk"):
        # These volumes have the kernel's names, such as `dm-3` or `sdb1`. Only the partition of a map is named after the pool's device.
        disk = PurePosixPath(target.get("path", "") if kind == "disk" and target is not None else "")
        is_of_map = bool(disk.name) and volume.startswith(disk.name)
        yield str(disk.parent / volume) if is_of_map else f"/dev/{volume}"
    elif directory := pool.findtext("target/path"):
        yield f"{directory.rstrip('/')}/{volume}"


def _scsi_devices(adapter: Element, address: list[str], root: Path) -> Iterator[str]:
    """Yield the disks at an address (bus, target, LUN) behind an adapter.

    A virtual Fibre Channel adapter exists only while its pool is active. Without the adapter, any disk with that LUN number may be meant.
    """
    hosts = _scsi_hosts(adapter, root / "sys")
    for disk, scsi_address in scsi_hosts.disk_addresses(root / "sys").items():
        host, *disk_address = scsi_address.split(":")
        is_named = (f"host{host}" in hosts and disk_address == address) if hosts else disk_address[-1:] == address[-1:]
        if is_named:
            yield f"/dev/{disk}"


def _scsi_hosts(adapter: Element, sysfs: Path) -> set[str]:
    """Return the names of the SCSI hosts, such as `host5`, that match one of the three forms of an `adapter` element."""
    if wwpn := adapter.get("wwpn"):
        port_name = "0x" + wwpn.lower().removeprefix("0x").replace(":", "")
        return {host.name for host in fc.host_ports(sysfs) if host.port_name == port_name}
    parent, pci = adapter.find("parentaddr"), adapter.find("parentaddr/address")
    if parent is None or pci is None:
        name = adapter.get("name", "").removeprefix("scsi_").removeprefix("fc_")
        return {name}.intersection(scsi_hosts.names(sysfs))
    numbers = (int(pci.get(name, "0"), 0) for name in ("domain", "bus", "slot", "function"))
    slot = "{:04x}:{:02x}:{:02x}.{:x}".format(*numbers)
    return scsi_hosts.in_slot(sysfs, slot, parent.get("unique_id"))

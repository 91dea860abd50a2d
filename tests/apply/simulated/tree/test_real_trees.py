"""The simulated tree, compared with the trees of a real kernel in each phase (`tests/data/sysfs`).

Each comparison covers the first LUN's path that fails: all files below its SCSI host, the links to them, udev's record and multipathd's
listing. It uses none of the product's readers.
"""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from apply.simulated.commands import execute_command
from apply.simulated.multipathd import SimulatedDaemon
from apply.simulated.tree.host import HostTree
from tests.apply.host.captures import phases, write_capture

PHASES = {
    "working": "mapped",
    "in-map": "mapped",
    "reconnected": "mapped",
    "udev-rules": "scanned",
    "link-down": "blocked",
    "link-down-removed": "removed",
}
"""The simulated phases of the captures that have another name."""
NOT_SIMULATED_PHASE = "udev-programs"
"""The simulated udev writes its record in one step."""
NOT_SIMULATED = {
    # Counters, and the attributes that appear only with I/O or a fault of the device
    *("statistics", "stat", "iodone_cnt", "ioerr_cnt", "iotmo_cnt", "queue", "access_state"),
    # The timeouts that only the audit of a real host reads
    *("timeout", "abort_tmo", "recovery_tmo", "ping_tmo", "recv_tmo"),
    # Facts that a LUN file does not have
    *("driver", "inquiry", "vpd_pg80", "ro", "unique_id", "hwaddress", "netdev", "ifacename", "initiatorname", "local_port", "target_id"),
    "scsi_device",
}
OWN_VALUES = ("dev", "scsi_target_id", "fast_io_fail_tmo", "vpd_pg83")
"""The attributes whose values depend on the order of discovery, on the guest's settings or on the array."""


class Ends(NamedTuple):
    """A path of the guest: its LUN file, and the pattern and content of the file that identifies its remote port or session."""

    lun_file: str
    pattern: str
    name: str


def lun(wwid: str, product: str, mebibytes: int, path: str) -> str:
    return (
        f'[[lun]]\nwwid = "{wwid}"\nvendor = "LIO-ORG"\nproduct = "{product}"\nsize_bytes = {mebibytes << 20}\n'
        f'[[lun.path]]\ndev = "sdb"\nhcil = "2:0:0:0"\nport_group = 1\n{path}\n'
    )


def fibre_channel(host: str, target: str, link: str) -> Ends:
    port = f'[[host_port]]\nwwpn = "0x2000{host}"\nlink = "{link}"\n'
    path = f'host_wwpn = "0x2000{host}"\nhost_wwnn = "0x1000{host}"\ntarget_wwpn = "0x2000{target}"\ntarget_wwnn = "0x1000{target}"'
    return Ends(port + lun("36001405fc00000000000000000000000", "IBLOCK", 128, path), "fc_remote_ports/*/port_name", f"0x2000{target}")


def ends_of(transport: str, capture: str) -> Ends:
    if transport == "iscsi":
        path = 'host_adapter = "10.91.1.1"\nportal = "10.91.1.2:3260"\ntarget_wwnn = "iqn.2001-05.com.example:lab"'
        return Ends(lun("360014050000000100004000800000000", "FILEIO", 64, path), "iscsi_connection/*/persistent_address", "10.91.1.2")
    if capture.startswith("link-down"):
        return fibre_channel("525400000201", "02fc0000c10b", "down")
    return fibre_channel("525400000101", "02fc0000c00a", "up")


def without_numbers(name: str) -> str:
    return re.sub(r"(?<![0-9])(?<!pg)[0-9]+", "N", re.sub(r"\bsd[a-z]+$|\bsd[a-z]+(?=/)", "sdX", name))


def entries_below(directory: Path, endpoint: Path) -> Iterator[Path]:
    """Yield the files and links below a SCSI host, except those of its other remote ports and LUNs."""
    for entry in directory.iterdir():
        is_other_port = re.fullmatch(r"rport-.*", entry.name) and entry.name != endpoint.name
        if is_other_port or re.fullmatch(r"([0-9]+:){3}[1-9]", entry.name) or entry.name in NOT_SIMULATED:
            continue
        if entry.is_symlink() or entry.is_file():
            yield entry
        else:
            yield from entries_below(entry, endpoint)


def describe(root: Path, ends: Ends, listing: str) -> dict[str, str]:
    """Return what a tree and multipathd's `listing` show about the path, without the numbers that the kernel assigns."""
    file = next((file for file in (root / "sys/class").glob(ends.pattern) if file.read_text().strip() == ends.name), None)
    if file is None:
        return {}
    place = file.resolve()
    host = next(parent for parent in reversed(place.parents) if re.fullmatch(r"host[0-9]+", parent.name))
    facts = {}
    for entry in entries_below(host, host / place.relative_to(host).parts[0]):
        name = without_numbers(str(entry.relative_to(host)))
        if entry.is_symlink():
            facts[name] = f"link to {without_numbers(entry.resolve(strict=True).name)}"
        else:
            facts[name] = "" if entry.name in OWN_VALUES else entry.read_text().strip().removesuffix(", FCP Initiator")
        if entry.name == "device":  # each such directory is a member of its class
            kind = entry.parent.parent.name
            member = root / "sys" / (kind if kind == "block" else f"class/{kind}") / entry.parent.name
            assert member.resolve() == entry.parent, name
        if entry.name == "dev":
            facts |= describe_disk(root, entry.parent.name, entry.read_text().strip(), listing)
    return facts


def describe_disk(root: Path, dev: str, number: str, listing: str) -> dict[str, str]:
    record = root / f"run/udev/data/b{number}"
    lines = record.read_text().splitlines() if record.exists() else []
    maps = [slave.parent.parent for slave in root.glob(f"sys/block/dm-*/slaves/{dev}") if slave.samefile(root / "sys/block" / dev)]
    return {
        "udev": " ".join(sorted(line for line in lines if line.startswith(("E:ID_SERIAL=", "E:DM_MULTIPATH_DEVICE_PATH=")))),
        "map": "".join((dm / name).read_text() for dm in maps for name in ("dm/uuid", "dm/name", "size")),
        "multipathd": "".join(row.removeprefix(dev) for row in listing.splitlines() if row.startswith(f"{dev}|")),
    }


def simulate(directory: Path, ends: Ends, phase: str) -> dict[str, str]:
    """Describe the path on a simulated host. A second path keeps the map, as in the guest."""
    directory.mkdir()
    (directory / "multipath.conf").write_text("defaults {\nfind_multipaths greedy\n}\n")
    (directory / "luns.toml").write_text(f'{ends.lun_file}phase = "{phase}"\n[[lun.path]]\ndev = "sda"\n')
    daemon = SimulatedDaemon(directory, directory / "luns.toml", lambda: 0.0)
    HostTree(directory / "root").update(daemon)
    return describe(directory / "root", ends, execute_command(daemon, 'show paths raw format "%d|%t|%T|%o"', root=True))


@pytest.mark.parametrize(
    ("transport", "capture"), [(name, phase) for name in ("fc", "iscsi") for phase in phases(name) if phase != NOT_SIMULATED_PHASE]
)
def test_the_simulated_tree_equals_the_real_one(tmp_path: Path, transport: str, capture: str) -> None:
    ends, root = ends_of(transport, capture), write_capture(tmp_path / "real", transport, capture)
    real = describe(root, ends, (root / "multipathd/states").read_text())
    assert len(real) > 10 or (transport, capture) == ("iscsi", "removed")
    assert simulate(tmp_path / "simulated", ends, PHASES.get(capture, capture)) == real

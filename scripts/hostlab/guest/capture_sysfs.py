"""A program that prints the part of sysfs and of udev's database that Pathmesh reads, in the format of `tests/data/sysfs`.

Attributes are read only by name, because some contain secrets and others send a command to the adapter. The standard input is a JSON
object with further files to include, by path.
"""

import errno
import json
import os
import sys
from collections import defaultdict
from pathlib import Path

_FPIN = "statistics/fpin_li statistics/fpin_dn statistics/fpin_cn statistics/fpin_cn_clear"
ATTRIBUTES = {
    "block": "dev size ro stat dm/name dm/uuid dm/suspended queue/max_sectors_kb queue/max_hw_sectors_kb wwid nsid ana_state",
    "fc_host": f"port_name node_name fabric_name port_state port_type {_FPIN}",
    "fc_remote_ports": f"port_name node_name port_state roles scsi_target_id fast_io_fail_tmo dev_loss_tmo {_FPIN}",
    "iscsi_connection": "persistent_address persistent_port address port local_port recv_tmo ping_tmo state header_digest data_digest",
    "iscsi_host": "ipaddress hwaddress netdev",
    "iscsi_session": "state targetname tpgt ifacename initiatorname target_id recovery_tmo abort_tmo username username_in",
    "net": "address ifindex flags operstate mtu carrier_changes statistics/rx_crc_errors",
    "nvme": "state transport address kato fast_io_fail_tmo ctrl_loss_tmo cntrltype subsysnqn",
    "nvme-subsystem": "subsysnqn subsystype model serial firmware_rev iopolicy",
    "scsi_device": "",
    "scsi_host": "proc_name unique_id",
}
"""The attributes of each class of devices."""
SCSI_ATTRIBUTES = "state access_state vendor model wwid timeout inquiry vpd_pg80 vpd_pg83 iodone_cnt ioerr_cnt iotmo_cnt"
OTHER_FILES = (
    "/proc/diskstats",
    "/proc/uptime",
    "/sys/module/nvme_core/parameters/multipath",
    "/sys/module/nvme_core/parameters/io_timeout",
)
LINKS = ("device", "holders/*", "slaves/*", "nvme[0-9]*")


class Capture:
    """The lines of a capture, by directory."""

    def __init__(self) -> None:
        self._directories: defaultdict[Path, dict[str, str]] = defaultdict(dict)

    def add_class(self, name: str) -> None:
        """Add all devices of a class."""
        if Path("/sys/class", name).is_dir():
            self._directories.setdefault(Path("/sys/class", name), {})
        for link in sorted(Path("/sys/class", name).glob("*")):
            self.add_link(link)
            device = link.resolve()
            self.add_attributes(device, ATTRIBUTES[name])
            for pattern in LINKS:
                for path in device.glob(pattern):
                    self.add_link(path)
            for parent in device.parents:
                self.add_link(parent / "driver")
            if name == "scsi_device":
                self.add_attributes((device / "device").resolve(), SCSI_ATTRIBUTES)
            if name == "block":
                self._add_block_device(device)

    def _add_block_device(self, device: Path) -> None:
        self.add_link(Path("/sys/block", device.name))
        for name in ("holders", "slaves", "multipath"):
            if (device / name).is_dir():
                self._directories.setdefault(device / name, {})
        if (device / "dev").exists():  # The paths of an NVMe namespace have no number.
            number = (device / "dev").read_text().strip()
            self.add_link(Path("/sys/dev/block", number))
            self.add_file(Path("/run/udev/data", f"b{number}"))

    def add_attributes(self, directory: Path, names: str) -> None:
        """Add those of the named attributes that exist."""
        for name in names.split():
            self.add_file(directory / name)

    def add_link(self, path: Path) -> None:
        """Add a symbolic link and the directory that it leads to. Any other path is ignored."""
        if path.is_symlink():
            self._directories[path.parent][path.name] = f"-> {path.readlink()}"
            self._directories.setdefault(path.resolve(), {})

    def add_file(self, path: Path) -> None:
        """Add a file if it exists."""
        try:
            self.add_content(path, path.read_bytes())
        except FileNotFoundError:
            pass
        except OSError as error:
            self._directories[path.parent][path.name] = f"! {errno.errorcode[error.errno or 0]}"

    def add_content(self, path: Path, content: bytes) -> None:
        """Add a file with this content."""
        lines = content.splitlines(keepends=True)
        if len(lines) > 1 and content.isascii() and b"\0" not in content and content.endswith(b"\n"):
            value = "|" + "".join(f"\n  |{line.decode()[:-1]}" for line in lines)
        else:
            value = f"= {repr(content)[1:]}"
        self._directories[path.parent][path.name] = value

    def text(self) -> str:
        """Return the capture."""
        lines = []
        for directory, entries in sorted(self._directories.items()):
            lines.append(f"[{os.path.relpath(directory, '/')}]")
            lines += [f"{name} {value}" for name, value in sorted(entries.items())]
        return "\n".join(lines)


def main() -> None:
    """Print the capture."""
    capture = Capture()
    for name in ATTRIBUTES:
        capture.add_class(name)
    for name in OTHER_FILES:
        capture.add_file(Path(name))
    for name, text in json.load(sys.stdin).items():
        capture.add_content(Path(name), text.encode())
    print(capture.text())


if __name__ == "__main__":
    main()

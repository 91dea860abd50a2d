"""The files of a host with iSCSI sessions."""

from pathlib import Path

TARGET = "iqn.2001-05.com.example:a"
INITIATOR = "iqn.1993-08.org.debian:01:n1"


class IscsiTree:
    def __init__(self, root: Path) -> None:
        self.root = root

    def write(self, directory: str, **files: str) -> Path:
        path = self.root / directory
        path.mkdir(parents=True, exist_ok=True)
        for name, text in files.items():
            (path / name).write_text(text + "\n")
        return path

    def session(self, number: int, *disks: str, **host: str) -> None:
        """Add a session from 10.0.NUMBER.11 to 10.0.NUMBER.10. `host` overrides attributes of its iSCSI host."""
        peer, device = f"10.0.{number}.10", f"sys/devices/platform/host{number}/session{number}"
        session = self.write(f"sys/class/iscsi_session/session{number}", state="LOGGED_IN", targetname=TARGET, initiatorname=INITIATOR)
        (session / "device").symlink_to(self.write(device))
        for lun, disk in enumerate(disks):
            self.write(f"{device}/target{number}:0:0/{number}:0:0:{lun}/block/{disk}")
        connection = f"sys/class/iscsi_connection/connection{number}:0"
        self.write(connection, persistent_address=peer, persistent_port="3260", address=peer, port="3260", local_port=str(40000 + number))
        self.write(f"sys/class/iscsi_host/host{number}", **{"ipaddress": f"10.0.{number}.11", "netdev": "(null)", **host})
        self.write(f"sys/class/scsi_host/host{number}", proc_name="iscsi_tcp")

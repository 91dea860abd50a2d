"""The SCSI hosts that a scan for new LUNs covers, and the ports that it misses. These functions block, but only read files.

The kernel reports success for the scan of a port that is down. It also does not know open-iscsi's `node.session.scan = manual`, with
which programs such as OpenStack keep the LUNs of other hosts away.
"""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from apply.host.iscsi.records import ISCSI_RECORD_DIRS, session_records
from apply.host.kernel.files import read_or_empty
from apply.host.scsi.listing import sysfs_location
from apply.options.portals import DEFAULT_INTERFACE

ALL_TARGETS = "- - -"
_LOCAL_BUS = re.compile(r"/(?:ata|usb)[0-9]")
_MANUAL_SCAN = re.compile(rb"^[ \t]*node\.session\.scan[ \t]*=[ \t]*manual[ \t\r]*$", re.MULTILINE)
_WORKING_PORT_STATES = ("Online", "Marginal")
_UNREPORTED_PORT_STATES = ("", "Unknown")


class ScanScope(NamedTuple):
    """The extent of a scan."""

    requests: list[tuple[str, str]]
    """The name of a SCSI host, and the `channel target lun` to write to its `scan` attribute."""
    excluded: list[str]
    """A message for each iSCSI session that must not be scanned."""


def scan_scope(root: Path) -> ScanScope:
    """Return the scans that can lead to an array. A scan of a SATA port would reset the link of a local disk."""
    exclusions = {session: _exclusion(root, session) for session in _sessions(root)}
    locations = {session: sysfs_location(root, session / "device") for session in exclusions}
    requests = []
    for host in sorted((root / "sys/class/scsi_host").glob("host*")):
        if _LOCAL_BUS.search(sysfs_location(root, host)):
            continue
        sessions = [session for session, location in locations.items() if f"/{host.name}/" in location]
        if not any(exclusions[session] for session in sessions):
            requests.append((host.name, ALL_TARGETS))
            continue
        # An adapter with iSCSI offload has one SCSI host for all its sessions.
        for session in (session for session in sessions if not exclusions[session]):
            target = read_or_empty(session / "target_id")
            if target.isdecimal():
                requests.append((host.name, f"- {target} -"))
            else:
                exclusions[session] = "it shares its adapter with a session that must not be scanned"
    return ScanScope(requests, [_session_message(session, reason) for session, reason in exclusions.items() if reason])


def unreachable_ports(root: Path) -> list[str]:
    """Return a message for each iSCSI session and Fibre Channel port through which a scan finds nothing at present."""
    logged_out = [session for session in _sessions(root) if read_or_empty(session / "state") != "LOGGED_IN"]
    return [*(_session_message(session, "it is not logged in") for session in logged_out), *_fibre_channel_messages(root)]


def _fibre_channel_messages(root: Path) -> Iterator[str]:
    ports = [("Fibre Channel port", port) for port in sorted((root / "sys/class/fc_host").glob("host*"))]
    ports += [("array port", port) for port in sorted((root / "sys/class/fc_remote_ports").glob("rport-*")) if _is_target(port)]
    for title, port in ports:
        state = read_or_empty(port / "port_state")
        if state not in (*_WORKING_PORT_STATES, *_UNREPORTED_PORT_STATES):
            yield f"{title} {read_or_empty(port / 'port_name')} ({port.name}) was not scanned, because its state is {state}"


def _is_target(port: Path) -> bool:
    """Return whether a remote port belongs to an array. After `dev_loss_tmo` it loses its role, but keeps its target number."""
    return "FCP Target" in read_or_empty(port / "roles") or read_or_empty(port / "scsi_target_id").isdecimal()


def _exclusion(root: Path, session: Path) -> str:
    """Return why a session must not be scanned, or an empty string."""
    target, interface = read_or_empty(session / "targetname"), read_or_empty(session / "ifacename") or DEFAULT_INTERFACE
    records: list[Path] = []
    try:
        for connection in (root / "sys/class/iscsi_connection").glob(f"connection{session.name.removeprefix('session')}:*"):
            portal = f"{read_or_empty(connection / 'persistent_address')}:{read_or_empty(connection / 'persistent_port')}"
            records += session_records(root, target, portal, interface)
        # A record can name its portal by a host name, which sysfs does not show.
        files = records or _target_records(root, target) or root.glob("etc/iscsi/iscsid.conf")
        is_manual = any(_MANUAL_SCAN.search(file.read_bytes()) for file in files)
    except OSError as error:
        return f"its setting node.session.scan cannot be read ({error.strerror})"
    return "it has node.session.scan = manual" if is_manual else ""


def _target_records(root: Path, target: str) -> list[Path]:
    paths = (path for base in ISCSI_RECORD_DIRS for path in (root / base / "nodes" / target).rglob("*"))
    return [path for path in paths if path.is_file()]


def _sessions(root: Path) -> list[Path]:
    return sorted((root / "sys/class/iscsi_session").glob("session*"))


def _session_message(session: Path, reason: str) -> str:
    return f"iSCSI {session.name} to {read_or_empty(session / 'targetname')} was not scanned, because {reason}"

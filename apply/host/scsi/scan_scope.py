"""The SCSI hosts that a scan for new LUNs covers, and the ports that it misses. These functions block, but only read files.

The kernel reports success for the scan of a port that is down. It also does not know open-iscsi's `node.session.scan = manual`, with
which programs such as OpenStack keep the LUNs of other hosts away.
"""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from apply.host.iscsi.records import ISCSI_RECORD_DIRS, session_records
from apply.host.kernel import fc, iscsi, scsi_hosts
from apply.host.kernel.attachment import attachment_of_host
from apply.host.path_facts import Bus

ALL_TARGETS = "- - -"
_MANUAL_SCAN = re.compile(rb"^[ \t]*node\.session\.scan[ \t]*=[ \t]*manual[ \t\r]*$", re.MULTILINE)


class ScanScope(NamedTuple):
    """The extent of a scan."""

    requests: list[tuple[str, str]]
    """The name of a SCSI host, and the `channel target lun` to write to its `scan` attribute."""
    excluded: list[str]
    """A message for each iSCSI session that must not be scanned."""


def scan_scope(root: Path) -> ScanScope:
    """Return the scans that can lead to an array. A scan of a SATA port would reset the link of a local disk."""
    sysfs = root / "sys"
    exclusions = {session: _exclusion(root, session) for session in iscsi.session_names(sysfs)}
    host_of = {session: iscsi.scsi_host_of(sysfs, session) for session in exclusions}
    requests = []
    for host in scsi_hosts.names(sysfs):
        if attachment_of_host(sysfs, host).bus is Bus.LOCAL:
            continue
        sessions = [session for session in exclusions if host_of[session] == host]
        if not any(exclusions[session] for session in sessions):
            requests.append((host, ALL_TARGETS))
            continue
        # An adapter with iSCSI offload has one SCSI host for all its sessions.
        for session in (session for session in sessions if not exclusions[session]):
            if (target := iscsi.target_id(sysfs, session)) is not None:
                requests.append((host, f"- {target} -"))
            else:
                exclusions[session] = "it shares its adapter with a session that must not be scanned"
    return ScanScope(requests, [_session_message(sysfs, session, reason) for session, reason in exclusions.items() if reason])


def unreachable_ports(root: Path) -> list[str]:
    """Return a message for each iSCSI session and Fibre Channel port through which a scan finds nothing at present."""
    sysfs = root / "sys"
    logged_out = [session for session in iscsi.session_names(sysfs) if not iscsi.session_works(iscsi.session_state(sysfs, session))]
    return [*(_session_message(sysfs, session, "it is not logged in") for session in logged_out), *_fibre_channel_messages(sysfs)]


def _fibre_channel_messages(sysfs: Path) -> Iterator[str]:
    ports = [("Fibre Channel port", port) for port in fc.host_ports(sysfs)]
    ports += [("array port", port) for port in fc.remote_ports(sysfs) if port.is_target]
    for title, port in ports:
        if port.works is False:
            yield f"{title} {port.port_name} ({port.name}) was not scanned, because its state is {port.state}"


def _exclusion(root: Path, session: str) -> str:
    """Return why a session must not be scanned, or an empty string."""
    sysfs = root / "sys"
    target, interface = iscsi.target_name(sysfs, session), iscsi.interface_name(sysfs, session)
    portal = iscsi.session_portal(sysfs, session)
    try:
        records = session_records(root, target, f"{portal.address}:{portal.port}", interface) if portal is not None else []
        # A record can name its portal by a host name, which sysfs does not show.
        files = records or _target_records(root, target) or root.glob("etc/iscsi/iscsid.conf")
        is_manual = any(_MANUAL_SCAN.search(file.read_bytes()) for file in files)
    except OSError as error:
        return f"its setting node.session.scan cannot be read ({error.strerror})"
    return "it has node.session.scan = manual" if is_manual else ""


def _target_records(root: Path, target: str) -> list[Path]:
    paths = (path for base in ISCSI_RECORD_DIRS for path in (root / base / "nodes" / target).rglob("*"))
    return [path for path in paths if path.is_file()]


def _session_message(sysfs: Path, session: str, reason: str) -> str:
    return f"iSCSI {session} to {iscsi.target_name(sysfs, session)} was not scanned, because {reason}"

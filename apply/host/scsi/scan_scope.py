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


class ExpectedLinks(NamedTuple):
    """The links over which this node has or expects paths. The default knows nothing, so that no port counts as given up."""

    links: frozenset[tuple[str, str]] = frozenset()
    """The host port and the array port, each as the digits of a WWPN, an address or a portal. An unknown port is empty."""
    is_learned: bool = False
    """Whether the node has learned paths, which remain in `links` when they are lost."""
    has_accepted: bool = False
    """Whether an admin has accepted paths of this node, as `pathmesh san forget` does."""

    def includes(self, host_port: str, array_port: str) -> bool:
        """Return whether a link may join these ports. An empty port stands for any."""
        for near, far in self.links:
            ends = [(known, asked) for known, asked in ((near, host_port), (far, array_port)) if known and asked]
            if ends and all(known == asked for known, asked in ends):
                return True
        return False

    def has_given_up(self, host_port: str, array_port: str, *, is_removed: bool = False) -> bool:
        """Return whether a link that the kernel still knows is no longer needed.

        A link without expected paths may also lead to an array whose first LUN the admin is looking for. It is therefore given up
        only after an acceptance, or if the kernel has removed the array port too.
        """
        if not array_port or self.includes(host_port, array_port):
            return False
        return self.has_accepted or (is_removed and self.is_learned)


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


def unreachable_ports(root: Path, expected: ExpectedLinks) -> list[str]:
    """Return a message for each iSCSI session and Fibre Channel port that should carry paths, but is down."""
    sysfs = root / "sys"
    return [*_session_messages(sysfs, expected), *_fibre_channel_messages(sysfs, expected)]


def _session_messages(sysfs: Path, expected: ExpectedLinks) -> Iterator[str]:
    for session in iscsi.session_names(sysfs):
        if iscsi.session_works(iscsi.session_state(sysfs, session)):
            continue
        portal = iscsi.session_portal(sysfs, session)
        if portal is None or not expected.has_given_up("", iscsi.portal_text(portal.address, str(portal.port))):
            yield _session_message(sysfs, session, "it is not logged in")


def _fibre_channel_messages(sysfs: Path, expected: ExpectedLinks) -> Iterator[str]:
    hosts = {port.name: port for port in fc.host_ports(sysfs)}
    targets = []
    for port in fc.remote_ports(sysfs):
        host_wwpn = hosts[port.scsi_host].wwpn if port.scsi_host in hosts else ""
        if port.is_target and not expected.has_given_up(host_wwpn, port.wwpn, is_removed=port.is_removed):
            targets.append(port)
    # A host port that has never been cabled has seen no array, and no path is expected through it.
    cabled = {port.scsi_host for port in targets}
    wanted = [host for host in hosts.values() if host.name in cabled or expected.includes(host.wwpn, "")]
    for title, ports in (("Fibre Channel port", wanted), ("array port", targets)):
        for port in ports:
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

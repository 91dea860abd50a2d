"""The lowest layers of storage: the iSCSI session, the NVMe controller or the adapter through which a disk is attached.

A session returns if its record scans, and has the session's CHAP user names, initiator name, transport and interface. Its pings must pass
the rule of `slow-failover`. A portal's host name must be in /etc/hosts, or have been resolved at the last boot.

An adapter returns if it is hardware and its module is not blacklisted. FCoE, zfcp and SRP need the evidence of the last boot. NPIV ports
are not checked.
"""

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cache, cached_property, partial

from agent.features.audit.layers.controllers import Controllers
from agent.features.audit.layers.model import Layer, any_objection, fails, not_checked, returns, unreadable, with_objection
from agent.features.audit.layers.next_boot import NextBoot
from agent.features.audit.layers.starters import program_starters
from apply.cells.audit.boot import FIRMWARE, LIBVIRT, PROXMOX, BootFacts, Login, Logins, RecordFault
from apply.cells.audit.layers import Kind, Verdict, session_name
from apply.host.iscsi.records import ISCSI_RECORD_DIRS
from apply.host.kernel import disks, scsi_hosts
from apply.host.kernel.attachment import attachment_of
from apply.host.kernel.iscsi import FIRMWARE_DRIVER, SessionDetail, session_dated
from apply.host.path_facts import Attachment, Bus
from apply.multipathd.topology import sanitize
from apply.volumes.boot import record_values as names
from apply.volumes.boot.host_names import HOSTS, as_address, listed_addresses
from apply.volumes.boot.logins import logs_in, waits_for_logins
from store.codes.audit.boot import SERVICE_NOT_ENABLED
from store.shell import shell_command

RESTORE_CHAP = (
    f"Restore {names.METHOD} = CHAP, {names.USER} and {names.PASSWORD} in the record, and those of mutual CHAP. "
    "Until the reboot, the session's directory in /sys/class/iscsi_session has them. A discovery without `-o new` removes them again"
)
_RECORD_FAULTS: Mapping[str, tuple[str, str | Mapping[str, str]]] = {
    RecordFault.CHAP: ("lacks the CHAP credentials that the session uses", RESTORE_CHAP),
    RecordFault.SCAN: (f"has {names.SCAN} = manual, so the login finds no disk", {names.SCAN: "auto"}),
    RecordFault.PINGS: ("has no pings or slow ones, so a failover stalls I/O for too long", dict.fromkeys(names.PINGS, "5")),
    RecordFault.SESSION_COUNT: ("makes fewer sessions than it has now", f"Set {names.SESSION_COUNT} in the record"),
    RecordFault.LOGIN_TIMEOUT: ("allows no time for the login", {names.LOGIN_TIMEOUT: "15"}),
    RecordFault.DIGEST: ("requires a digest that the session does not use", dict.fromkeys(names.DIGESTS, "None")),
    RecordFault.INITIATOR: ("has another initiator name than the session", f"Correct {names.INITIATOR}"),
    RecordFault.INTERFACE: (
        "has another transport or network interface than the session",
        f"Correct {names.TRANSPORT}, {names.DEVICE} and {names.HARDWARE_ADDRESS} in the record and in its interface record",
    ),
}
"""Each fault as the rest of a sentence about the record, and its cure as a text or as the values to set."""
_OWNERS = {FIRMWARE: "the firmware logs in", PROXMOX: "a storage of Proxmox VE logs in", LIBVIRT: "a pool of libvirt logs in"}
_SET_UP_BY_SOFTWARE = {"fcoe": "/etc/fcoe", "bnx2fc": "/etc/fcoe", "zfcp": "/etc/udev/rules.d", "ib_srp": "/etc/srp_daemon.conf"}
"""The drivers that find disks only after a program has configured them, each with that program's files."""
_NO_LOGIN_FAILED = (0, 15, 21)
"""iscsiadm's exit statuses for success, an existing session, and no records."""
_WITHOUT_HARDWARE = re.compile(r"/devices/(?:pseudo|virtual|tcm_loop)|/vport-")


class Wires:
    """The layers below the disks of one host. `network` has those below each session. All methods block."""

    def __init__(
        self,
        boot: NextBoot,
        sessions: Sequence[SessionDetail],
        facts: BootFacts,
        network: Mapping[int | str, Sequence[Layer]],
        controllers: Controllers,
    ) -> None:
        self.controllers = controllers
        self._boot = boot
        self._sysfs = boot.root / "sys"
        self._driver_of = cache(partial(scsi_hosts.driver_of, self._sysfs))
        self._facts = facts
        self._network = network
        self._details = sessions
        self._logins = {(target, item.portal, item.interface): item for item in facts.logins if item.has_session for target in item.targets}
        self.sessions = [(session, self._session(session)) for session in sessions]
        self._by_disk = {disk: layer for session, layer in self.sessions for disk in session.disks}
        self._adapters: dict[object, Layer] = {}

    def of_disk(self, disk: str) -> list[Layer]:
        """Return the layers directly below a path device, or below a namespace of native NVMe multipath."""
        if disk in self._by_disk:
            return [self._by_disk[disk]]
        if controllers := self.controllers.of_disk(disk):
            return controllers
        attachment = attachment_of(self._sysfs, disk)
        driver = sanitize(self._driver_of(attachment.scsi_host)) or attachment.bus.name.lower()
        verdict = self._adapter_verdict(disk, attachment, driver)
        return [self._adapters.setdefault((driver, verdict), Layer(Kind.ADAPTER, driver, verdict))]

    def daemon(self, unit: str, socket: str) -> Layer:
        """Return the layer of multipathd or iscsid, which can also be started on demand or turned off by a kernel option."""
        state = next((daemon for daemon in self._facts.daemons if daemon.unit == unit), None)
        return self._boot.service(unit, socket, code=SERVICE_NOT_ENABLED, state=state)

    def _adapter_verdict(self, disk: str, attachment: Attachment, driver: str) -> Verdict:
        boot = self._boot
        if attachment.bus in (Bus.UNKNOWN, Bus.ISCSI, Bus.NVME_FABRIC):
            return unreadable("the kernel does not show how a path is attached", "Repeat the audit when the paths have settled")
        if driver in _SET_UP_BY_SOFTWARE:
            is_proven = boot.came_up(disks.number(self._sysfs, disk), [_SET_UP_BY_SOFTWARE[driver]])
            if is_proven and (driver not in ("fcoe", "bnx2fc") or boot.units.starts("fcoe.service")):
                return returns("its disks appeared during the last boot, and its files have not changed since")
        elif not _WITHOUT_HARDWARE.search(attachment.location):
            return boot.module_obstacle([driver]) or returns("the driver logs in and finds the disks by itself")
        return not_checked("needs-program", "a program must set this adapter up", "Check that an enabled service does that at boot")

    def _session(self, session: SessionDetail) -> Layer:
        facts, key = self._facts, (sanitize(session.target), sanitize(session.portal), sanitize(session.interface))
        name, logins, network = session_name(*key), self._logins.get(key), self._network.get(session.number, ())
        if logins is None:
            verdict = unreadable(facts.iscsi_unknown or "the session has just appeared")
            if facts.platform:
                verdict = returns(f"{facts.platform} logs in when it attaches a volume")
                network = [*program_starters(self._boot, facts.platform), *self._software(session), *network]
            return Layer(Kind.SESSION, name, verdict, network)
        keys = [session.initiator] if session.initiator in facts.other_initiators else []
        below, unit, doubt = [*self._software(session), *self._portal_name(session), *network], "", None
        if logins.state is Login.MANAGED:
            evidence = _OWNERS.get(logins.owner, "a program logs in")
            below += program_starters(self._boot, logins.owner)
        elif logins.state is Login.AUTOMATIC and not facts.login_service.stays_stopped:
            evidence = "an automatic record logs in and scans, with the session's user name, interface and pings"
            if self._boot.units.exists(facts.login_service.unit):
                below, unit = [self._login_service, *below], facts.login_service.unit
                doubt = self._login_doubt(session, unit)
        else:
            # Only the cluster's configuration shows whether that is true. Otherwise `session-not-persistent` has one of these keys.
            evidence = "the Pathmesh agent logs in"
            keys += [logins.interface, facts.login_service.unit, "pathmesh.service"]
        verdict = any_objection(_record_verdict(logins, key[0]), doubt) or returns(evidence)
        ends_early = bool(unit) and not waits_for_logins(self._boot.units, unit)
        return Layer(Kind.SESSION, name, verdict, below, keys=keys, unit=unit, ends_early=ends_early)

    def _login_doubt(self, session: SessionDetail, unit: str) -> Verdict | None:
        """Return the verdict on a session that the login service has tried in vain, while it made others."""
        boot = self._boot
        has_ignored_failure = boot.starts.exit_status(unit) not in _NO_LOGIN_FAILED and not boot.starts.has_failed(unit)
        if not (self._has_logged_in_partly or has_ignored_failure) or boot.starts.brought_up(unit, self._seen_at(session), or_earlier=True):
            return None
        records = [f"/{directory}/nodes/{session.target}" for directory in ISCSI_RECORD_DIRS]
        if boot.last.changed(path for path in records if os.path.lexists(boot.root / path[1:])):
            return None  # the boot did not have this record
        return boot.starts.failure(unit, "the session did not come up during it")

    @cached_property
    def _has_logged_in_partly(self) -> bool:
        """Whether the login service has failed, but has made a session. One dead portal is enough for that."""
        starts, unit = self._boot.starts, self._facts.login_service.unit
        return starts.has_failed(unit) and any(starts.brought_up(unit, self._seen_at(session)) for session in self._details)

    def _seen_at(self, session: SessionDetail) -> Iterator[float | None]:
        """Yield uptimes at which a session existed. iscsid looks up a new session's directory immediately, which dates it."""
        if (dated := session_dated(self._sysfs, f"session{session.number}")) is not None:
            yield dated - self._boot.last.started
        yield from (self._boot.appeared_at(disks.number(self._sysfs, disk)) for disk in session.disks)

    @cached_property
    def _login_service(self) -> Layer:
        boot, unit = self._boot, self._facts.login_service.unit
        layer = boot.service(unit, "iscsi-starter.service", code=SERVICE_NOT_ENABLED, may_fail_in_part=self._has_logged_in_partly)
        if boot.last.has_systemd and not logs_in(boot.units, unit, "automatic"):
            verdict = not_checked(
                "unknown-commands", "none of its commands is known to log in to the automatic records", "Check that its commands do that"
            )
            return Layer(Kind.SERVICE, unit, with_objection(layer.verdict, verdict))
        return layer

    def _portal_name(self, session: SessionDetail) -> Iterator[Layer]:
        """Yield the layer of the host name in a session's portal, if it has one. No name server is asked."""
        boot, name = self._boot, session.portal.rpartition(":")[0]
        if not name or as_address(name) or session.driver == FIRMWARE_DRIVER:
            return
        appeared = min(filter(None, (boot.appeared_at(disks.number(self._sysfs, disk)) for disk in session.disks)), default=0.0)
        if session.connection is not None and listed_addresses(boot.root, name) == {session.connection.peer}:
            verdict = returns(f"{HOSTS} gives the portal's name the address that the session uses")
        elif boot.last.includes(appeared) and not boot.last.changed([HOSTS, "/etc/nsswitch.conf"], after=appeared):
            verdict = returns(f"the last boot has resolved the portal's name, and {HOSTS} has not changed since")
        else:
            settle = f"Add the name to {HOSTS}, or check that a name server knows it and is reachable before the login"
            verdict = not_checked(
                "unresolved-name", f"{HOSTS} does not give this name of a portal the address that the session uses", settle
            )
        yield Layer(Kind.ADDRESS, sanitize(name), verdict)

    def _software(self, session: SessionDetail) -> Iterator[Layer]:
        if session.driver == FIRMWARE_DRIVER:
            return
        yield self.daemon("iscsid.service", "iscsid.socket")
        # Debian's check before the start of iscsid fails without this file.
        is_checked = any(program.endswith("/startup-checks.sh") for program in self._boot.units.programs("iscsid.service"))
        files = ["/etc/iscsi/iscsid.conf"] if is_checked else []
        yield from self._boot.software("open-iscsi", programs=["iscsiadm"], modules=[session.driver], files=files)


def _record_verdict(logins: Logins, target: str) -> Verdict | None:
    problems, cures = [], []
    for problem, cure in (_RECORD_FAULTS[fault] for fault in logins.faults):
        problems.append(problem)
        if isinstance(cure, str):
            cures.append(cure)
            continue
        updates = [word for name, value in cure.items() for word in ("-n", name, "-v", value)]
        record = ("-T", target, "-p", logins.portal, "-I", logins.interface)
        cures.append(f"Run `{shell_command('iscsiadm', '-m', 'node', *record, '-o', 'update', *updates)}`")
    faults = " ".join(f"record-{fault}" for fault in logins.faults)
    return fails(faults, f"its record {', and '.join(problems)}", ". ".join(cures)) if problems else None

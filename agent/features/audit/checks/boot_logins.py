"""The checks that a host's services start, and its iSCSI sessions are logged in, after a reboot.

No cure ends a session or restarts a daemon, so each is safe while I/O is running.
"""

from collections.abc import Iterator, Sequence

from agent.features.audit.checks.examined import examined
from agent.features.audit.layers.next_boot import OTHER_INIT, describe_stop
from agent.features.audit.layers.wires import RESTORE_CHAP
from agent.features.audit.model import steps
from agent.features.audit.model.check import NotChecked, Note, Result, Statement, Warn, about, extended, stating
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.boot import FIRMWARE, LIBVIRT, OTHER_LOGINS, PROXMOX, BootFacts, Login, Logins, RecordFault, Service, Start
from apply.cells.audit.layers import session_name
from apply.cells.audit.mounts import MountFacts
from apply.config.expected_portals import is_enabled_on, target_of
from apply.options.portals import TARGET_NAME
from apply.volumes.boot.iscsi_settings import DEVICE_SETTING, STARTUP_SETTINGS
from store.codes.advice import text_of
from store.shell import shell_command

_NAME_FILE = "/etc/iscsi/initiatorname.iscsi"
_SHOW_ISCSI = f"{steps.AS_ROOT}. If open-iscsi runs in a container, check that its platform logs in at boot"
_OWNERS = {PROXMOX: "Proxmox VE", LIBVIRT: "libvirt"}


def services(evidence: AuditEvidence) -> Iterator[Result]:
    """Report the needed daemons that would not start."""
    for node, facts in evidence.facts(BootFacts).items():
        checked = 0
        for daemon in facts.daemons:
            if daemon.start is Start.UNKNOWN:
                yield NotChecked(
                    node,
                    about("the host has no systemd unit {unit}", unit=daemon.unit),
                    layer=daemon.unit,
                    settle=OTHER_INIT,
                    can_accept=True,
                    faults="other-init",
                )
                continue
            if daemon.start is Start.DISABLED and daemon.unit == "iscsid.service" and facts.iscsi_unknown:
                yield NotChecked(node, facts.iscsi_unknown, settle=_SHOW_ISCSI)
                continue
            checked += 1
            if daemon.start is Start.ON_DEMAND:
                yield Note(node, f"{daemon.unit} is disabled, but iscsiadm starts it through iscsid.startup in iscsid.conf")
            elif daemon.stays_stopped:
                yield service_warning(node, daemon)
        yield from examined(node, checked)
    for node, mounts in evidence.facts(MountFacts).items():
        if mounts.starter.stays_stopped:
            yield service_warning(node, mounts.starter, ", which mounts the file systems with the option _netdev,")


def service_warning(node: str, service: Service, role: str = "") -> Warn:
    """Return the warning of a service that stays stopped. `role` follows its name."""
    problem, cure = describe_stop(service)
    return Warn(
        node, about("{unit}" + role + " {state}", unit=service.unit, state=problem), cure, key=service.unit, faults=service.start.value
    )


def sessions(evidence: AuditEvidence) -> Iterator[Result]:
    """Report the sessions that nothing would log in again."""
    for node, facts in evidence.facts(BootFacts).items():
        if facts.iscsi_unknown:
            yield NotChecked(node, facts.iscsi_unknown, settle=_SHOW_ISCSI)
        if facts.platform:
            yield Note(node, f"{facts.platform} is assumed to log in again, except for file systems that the host itself has mounted")
        logins = _NodeLogins(evidence, node, facts)
        verdicts = [list(logins.examine(entry, target)) for entry, target in _each_target(facts) if entry.has_session]
        yield from dict.fromkeys(result for verdict in verdicts for result in verdict)
        yield from examined(node, sum(not any(isinstance(result, NotChecked) for result in verdict) for verdict in verdicts))


class _NodeLogins:
    """The programs that log in on one node."""

    def __init__(self, evidence: AuditEvidence, node: str, facts: BootFacts) -> None:
        self._node = node
        self._facts = facts
        self._configured = _pathmesh_logins(evidence, node)
        self._configured_targets = {key[0] for key in self._configured}
        self._unknown, self._step = facts.owner_unknown, ""
        if evidence.config is None and facts.agent is not None:
            self._unknown = "the Pathmesh agent may log in, which only `pathmesh audit` without `--local` can check"
            self._step = steps.USE_CLUSTER

    def examine(self, logins: Logins, target: str) -> Iterator[Result]:
        """Yield the results of one session. There are none if it returns in time."""
        node, facts = self._node, self._facts
        is_configured = (target.lower(), logins.portal, logins.interface) in self._configured
        if logins.state is Login.AUTOMATIC and facts.login_service.start is Start.ENABLED:
            return
        if logins.state is Login.MANAGED:
            if facts.fstab_unknown and logins.owner != FIRMWARE:
                yield NotChecked(node, facts.fstab_unknown)
            elif logins.guests:
                yield _late_for_guests(node, logins, target, facts)
            elif logins.owner == LIBVIRT and not is_configured and target.lower() in self._configured_targets:
                name = _describe(logins, target)
                problem = about("libvirt does not log in to {session} if Pathmesh has logged in at another portal first", session=name)
                yield Warn(node, problem, f"Run `{_make_automatic(logins, target)}`", key=name, faults="second-portal")
        elif logins.state is Login.NO_DEVICE:
            show = shell_command("iscsiadm", "-m", "iface", "-I", logins.interface)
            problem = about("the interface record {record} is bound to a network interface that does not exist", record=logins.interface)
            yield Warn(node, problem, f"Show the record with `{show}`, and correct its `{DEVICE_SETTING}`", key=logins.interface)
        elif is_configured:
            yield self._agent_login(logins, target)
        elif self._unknown:
            reason = stating("open-iscsi does not log in to all sessions at boot, and {reason}", reason=self._unknown)
            if self._unknown in OTHER_LOGINS:
                yield self._doubt("other-login", reason, logins, target)
            else:
                yield NotChecked(node, reason, settle=self._step)
        else:
            yield from self._obstacles(logins, target)
            if facts.login_service.start is Start.UNKNOWN:
                yield self._doubt("other-init", "the host has no systemd unit that logs in to the automatic records", logins, target)

    def _doubt(self, fault: str, reason: Statement | str, logins: Logins, target: str) -> NotChecked:
        settle = "Check that the session came up by itself at the last boot"
        return NotChecked(self._node, reason, layer=_describe(logins, target), settle=settle, can_accept=True, faults=fault)

    def _agent_login(self, logins: Logins, target: str) -> Result:
        """Return the result of a session that only the agent logs in. No unit waits for that login."""
        node, facts, name = self._node, self._facts, _describe(logins, target)
        if facts.agent is not None and facts.agent.stays_stopped:
            return service_warning(node, facts.agent, ", which logs in to the configured storages,")
        cures = [text_of(warning.cure) for warning in self._obstacles(logins, target)]
        cure = ". ".join(cures) or "Enable a service that logs in to open-iscsi's automatic records"
        if guests := ", ".join(logins.guests):
            problem = about(
                "only Pathmesh logs in to {session}, which can be too late for the start of {guests}", session=name, guests=guests
            )
            return Warn(
                node, problem, cure, key=f"{name} guests", consequence="After a reboot, these guests may not start", faults="agent-is-late"
            )
        if facts.guests_unknown:
            return NotChecked(node, facts.guests_unknown)
        return Note(node, f"only Pathmesh logs in to {name}, and remote-fs.target waits for that only if fstab needs its LUN", step=cure)

    def _obstacles(self, logins: Logins, target: str) -> Iterator[Warn]:
        """Yield the reasons why open-iscsi does not log in a session at boot."""
        if logins.state is not Login.AUTOMATIC:
            yield _with_owner(_manual_session(self._node, logins, target), logins, target, self._facts.logins)
        if self._facts.login_service.stays_stopped:
            yield service_warning(self._node, self._facts.login_service, ", which logs in to the automatic records,")


def _late_for_guests(node: str, logins: Logins, target: str, facts: BootFacts) -> Warn:
    name = _describe(logins, target)
    template = "only the status daemon of Proxmox VE logs in to {session}, which is too late for the start of {guests}"
    problem = about(template, session=name, guests=", ".join(logins.guests))
    cure = f"Run `{_make_automatic(logins, target)}`, and set node.startup to automatic in /etc/iscsi/iscsid.conf for later discoveries"
    if facts.login_service.stays_stopped:
        cure += f". {describe_stop(facts.login_service)[1]}"
    cure += ". A guest also starts if its `lvm` storage has the LUN as its `base`"
    return Warn(
        node, problem, cure, key=f"{name} guests", consequence="After a reboot, these guests do not start", faults="proxmox-is-late"
    )


def _with_owner(warning: Warn, logins: Logins, target: str, all_logins: Sequence[Logins]) -> Warn:
    """Add why the hypervisor's login is not enough, and the steps that keep the hypervisor from undoing the cure."""
    if logins.owner not in _OWNERS:
        return warning
    why, cure = "libvirt's pool logs in to one portal, and only if the target has no session yet", text_of(warning.cure)
    if logins.in_fstab:
        why = f"/etc/fstab needs its LUN before {_OWNERS[logins.owner]} logs in"
    if logins.owner == PROXMOX:
        cure += ". A discovery by Proxmox VE resets the record, so also set node.startup to automatic in /etc/iscsi/iscsid.conf"
    for other in all_logins:
        if other.owner == LIBVIRT and other.state is Login.MANAGED and target in other.targets:
            cure += f". The pool then no longer logs in, so also run `{_make_automatic(other, target)}`"
    return warning._replace(text=extended(warning.text, f", and {why}"), cure=cure)


def _make_automatic(logins: Logins, target: str) -> str:
    return _iscsiadm(logins, target, "-o", "update", "-n", "node.startup", "-v", "automatic")


def _pathmesh_logins(evidence: AuditEvidence, node: str) -> set[tuple[str, str, str]]:
    """Return the lower-case target, the portal and the interface of each session that the node's agent logs in."""
    keys: set[tuple[str, str, str]] = set()
    if evidence.config is None:
        return keys
    for storage in evidence.config.for_node(node).model.storages.values():
        target = target_of(storage)
        if target is not None and storage.options.get("login") == "yes" and is_enabled_on(storage, node):
            keys.update((target.name.lower(), portal, interface) for portal, interface in target.portal_interfaces)
    return set() if keys and evidence.cells.node_facts(node).monitor_only else keys


def _manual_session(node: str, logins: Logins, target: str) -> Warn:
    name = _describe(logins, target)
    if logins.state is Login.LEADING:
        cure = f"Run `{_iscsiadm(logins, target, '-o', 'update', '-n', 'node.leading_login', '-v', 'No')}`"
        return Warn(
            node,
            about("the session to {session} has node.leading_login = Yes, so open-iscsi may skip it at boot", session=name),
            cure,
            key=name,
            faults="leading-login",
        )
    update = _make_automatic(logins, target)
    if logins.state is Login.NO_RECORD:
        cure = f"Run `{_iscsiadm(logins, target, '-o', 'new')}` and `{update}`. If the target requires CHAP, add the credentials too"
        return Warn(node, about("the session to {session} has no record", session=name), cure, key=name, faults="no-record")
    cure = f"{RESTORE_CHAP}. Then run `{update}`" if RecordFault.CHAP in logins.faults else f"Run `{update}`"
    problem = about("the session to {session} has node.startup = {startup}", session=name, startup=logins.state.value)
    return Warn(node, problem, cure, key=name, faults="manual-record")


def records(evidence: AuditEvidence) -> Iterator[Result]:
    """Report the records without a session that start automatically, or that would add a path which other nodes have."""
    by_node = evidence.facts(BootFacts)
    connected: set[tuple[str, str]] = set()
    for facts in by_node.values():
        connected.update((target.lower(), logins.portal) for logins, target in _each_target(facts) if logins.has_session)
    for node, facts in by_node.items():
        if facts.iscsi_unknown:
            yield NotChecked(node, facts.iscsi_unknown, settle=_SHOW_ISCSI)
        yield from examined(node, sum(len(logins.targets) for logins in facts.logins))
        # A discovery also leaves manual records of the targets that only other hosts use.
        used = {target.lower() for logins, target in _each_target(facts) if logins.has_session}
        for logins, target in _each_target(facts):
            if logins.state is Login.IDLE_AUTOMATIC:
                although = "it starts automatically"
                values = [word for setting in STARTUP_SETTINGS for word in ("-n", setting, "-v", "manual")]
                otherwise = f"run `{_iscsiadm(logins, target, '-o', 'update', *values)}`"
            elif logins.state is Login.IDLE_MANUAL and target.lower() in used and (target.lower(), logins.portal) in connected:
                although, otherwise = "other nodes have one", "accept this warning"
            else:
                continue
            name = _describe(logins, target)
            cure = f"If the host should use this portal, run `{_iscsiadm(logins, target, '--login')}`. Otherwise, {otherwise}"
            problem = about("the record of {session} has no session, although " + although, session=name)
            yield Warn(node, problem, cure, key=name, faults=logins.state.value)


def initiator_names(evidence: AuditEvidence) -> Iterator[Result]:
    """Report the hosts that would log in under another name."""
    for node, facts in evidence.facts(BootFacts).items():
        if facts.iscsi_unknown:
            yield NotChecked(node, facts.iscsi_unknown, settle=_SHOW_ISCSI)
        yield from examined(node, sum(len(logins.targets) for logins in facts.logins if logins.has_session))
        for name in facts.other_initiators:
            cure = ""
            if facts.initiator and TARGET_NAME.fullmatch(name):  # any other text could be a command for sed
                restore = shell_command("sed", "-i.bak", f"s/InitiatorName *=.*/InitiatorName={name}/", _NAME_FILE)
                cure = f"If the new name is intended, allow it on the array before you reboot. Otherwise, run `{restore}`"
            problem = about(
                "sessions use {name}, but {file} contains {other}", name=name, file=_NAME_FILE, other=facts.initiator or "no name"
            )
            yield Warn(node, problem, cure, key=f"{name} {facts.initiator}")


def _each_target(facts: BootFacts) -> Iterator[tuple[Logins, str]]:
    return ((logins, target) for logins in facts.logins for target in logins.targets)


def _describe(logins: Logins, target: str) -> str:
    return session_name(target, logins.portal, logins.interface)


def _iscsiadm(logins: Logins, target: str, *arguments: str) -> str:
    # Without the portal group, a new record would replace that of another interface.
    portal = f"{logins.portal},{logins.portal_group}" if logins.portal_group else logins.portal
    return shell_command("iscsiadm", "-m", "node", "-T", target, "-p", portal, "-I", logins.interface, *arguments)

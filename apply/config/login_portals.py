"""The policy that decides which portals a node may log in to as root, and the resulting problems for edits.

The server behind a portal presents disks to the host, and a disk with the WWID of a LUN becomes a path of that LUN's map. An
editor's change alone therefore does not authorize a portal.

An iSCSI portal is approved for all its targets. An NVMe/TCP portal is approved for one subsystem, under the name `NQN@PORTAL`, and only by
a stored decision. Below, "portal" stands for both kinds of name.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from ipaddress import ip_address, ip_network

from apply.config.expected_portals import IscsiTarget, is_enabled_on, target_of
from apply.config.message_aliases import section_finding
from apply.config.model import Model, Storage, build_model
from apply.config.nvme_targets import NvmeTarget, nvme_target_of
from apply.options.nvme_boot_entries import remove_entry_command
from apply.options.option import Scope
from apply.options.portals import PAIR_SEPARATOR
from store.codes.advice import steps_json
from store.codes.entry import Severity
from store.codes.finding import Finding
from store.codes.finding_json import NoticeJson
from store.codes.storages import PORTAL_NOT_ALLOWED, REVOCATION_MAY_MISS, SESSIONS_STAY
from store.document import STORAGE_PREFIX, Changes, Document
from store.errors import abbreviate_list
from store.shell import shell_command

PORTAL_PREFIX = "cluster/portal/"
"""The key prefix for an admin's decision on a portal (the option `login`, yes or no). Only admins can write below `cluster/`."""
PORTAL_RECORD_KIND = "iscsi.portals"
"""The kind of a node's own records. It has one empty record per portal, and the two markers below."""
IMPORT_STARTED = "started"
IMPORT_COMPLETE = "whole"
"""The markers of the two imports in `agent.host.storage.allowed_portals`. A new database starts with both, and so imports nothing."""
_MAX_LISTED = 8


@dataclass(frozen=True, slots=True)
class PortalPolicy:
    """The portals that one node may log in to.

    In order of precedence: the `networks` in the node's own settings, the portals on which admins have `decided`, and the portals
    that the node has `noted` from admins' edits or from before an upgrade.
    """

    networks: Collection[str] = ()
    decided: Mapping[str, bool] = field(default_factory=dict)
    noted: Collection[str] = ()

    def __contains__(self, portal: str) -> bool:
        if PAIR_SEPARATOR in portal:
            return self.decided.get(portal, False)
        address = ip_address(portal.rpartition(":")[0].strip("[]"))
        return any(address in ip_network(network) for network in self.networks) or self.decided.get(portal, portal in self.noted)


def login_target_of(storage: Storage) -> IscsiTarget | NvmeTarget | None:
    """Return the target or the subsystem of a storage, or None if it has none."""
    return target_of(storage) or nvme_target_of(storage)


def logs_in_automatically(storage: Storage) -> bool:
    """Return whether a storage has `login yes` or `connect yes`."""
    return storage.options.get("connect" if storage.type == Scope.NVMEOF else "login") == "yes"


def login_portals(storages: Iterable[Storage]) -> frozenset[str]:
    """Return the portals of the storages that log in automatically."""
    targets = (login_target_of(storage) for storage in storages if logs_in_automatically(storage))
    return frozenset(target.approval(portal) for target in targets if target is not None for portal in target.portals)


def newly_named_portals(before: Document, changes: Changes) -> set[str]:
    """Return the login portals that the changes add to enabled storages. A portal that a storage merely keeps is not included."""
    written = {key: value for key, value in changes.items() if key.startswith(STORAGE_PREFIX) and value and "portals" in value}
    if not written:
        return set()
    previous = build_model({key: before[key] for key in written if key in before}, {}).storages
    portals: set[str] = set()
    for storage in build_model(written, {}).storages.values():
        kept = login_portals([previous[storage.id]] if storage.id in previous else [])
        if storage.enabled:
            portals |= login_portals([storage]) - kept
    return portals


def allow_portals_hint(portals: Iterable[str]) -> str:
    """Return the hint for portals that await approval."""
    command = shell_command("pathmesh", "storage", "allow", *sorted(portals))
    return f"If this is your array, run `{command}` on an admin node"


def check_unapproved_portals(
    before: Model, written: Iterable[Storage], members: Collection[str], allowed: PortalPolicy, *, admin: bool
) -> Iterator[Finding]:
    """Report the portals of the `written` storages that are not allowed, as far as the writing node knows.

    An admin's edit allows every portal that it names. It is therefore rejected if it merely carries over an unapproved portal,
    which may never have been reviewed.
    """
    if not admin:
        allowed = replace(allowed, networks=())  # this node's networks do not apply to the other nodes
    for storage in written:
        key, old = STORAGE_PREFIX + storage.id, before.storages.get(storage.id)
        portals = {portal for portal in login_portals([storage]) if storage.enabled and portal not in allowed}
        if admin:
            if carried := portals.intersection(login_portals([old] if old else [])).difference(allowed.decided):
                message = "this change would implicitly allow logins to {portals}, which no admin has allowed"
                hint = f"{allow_portals_hint(carried)}. Otherwise, remove the portal from `portals`"
                yield section_finding(PORTAL_NOT_ALLOWED, key, message, "portals", hint, Severity.ERROR, portals=_listed(carried))
            portals.intersection_update(allowed.decided)
        if portals:
            nodes = _listed(node for node in members if is_enabled_on(storage, node)) or "its nodes"
            message = "{nodes} will not log in to {portals} until an admin allows it"
            if storage.type == Scope.ISCSI:
                message += ", unless the node's own multipath.iscsi_portals setting allows it"
            hint = allow_portals_hint(portals)
            yield section_finding(PORTAL_NOT_ALLOWED, key, message, "portals", hint, nodes=nodes, portals=_listed(portals))


def revocation_warnings(revoked: Collection[str], before: PortalPolicy) -> Iterator[NoticeJson]:
    """Yield a warning for each revoked portal that is probably not the one that the admin means."""
    pairs = [name for name in before.decided if PAIR_SEPARATOR in name and name in before and name not in revoked]
    for portal in sorted(revoked):
        was_known = portal in before or portal in before.decided
        if was_known and PAIR_SEPARATOR in portal:
            continue
        clauses = [] if was_known else [f"{portal} was not allowed"]
        hint = "Check the address and the port, and for NVMe/TCP the subsystem"
        if remaining := sorted(pair for pair in pairs if _address(pair) == _address(portal)):
            clauses.append(f"NVMe/TCP connects remain allowed for {_listed(remaining)}")
            hint = f"To revoke them, run `{shell_command('pathmesh', 'storage', 'allow', '--revoke', *remaining)}`"
        if clauses:
            message = ", and ".join(clauses)
            yield {"code": REVOCATION_MAY_MISS, "severity": Severity.WARNING, "message": message, "hint": hint, "steps": steps_json(hint)}


def _address(portal: str) -> str:
    return portal.rpartition(PAIR_SEPARATOR)[2].rpartition(":")[0]


def check_leftover_sessions(before: Model, after: Model, members: Collection[str]) -> Iterator[Finding]:
    """Report the sessions and open-iscsi records that remain on hosts although no storage uses their target and portal any more."""
    yield from _leftover_controllers(before, after, members)
    in_use = {(target.name, portal) for target in map(target_of, after.storages.values()) if target for portal in target.portals}
    for storage in before.storages.values():
        target = target_of(storage)
        if target is None or not (removed := [portal for portal in target.portals if (target.name, portal) not in in_use]):
            continue
        message = "the sessions and open-iscsi records for {target} at {portals} remain on {nodes}"
        command = shell_command("iscsiadm", "-m", "node", "-T", target.name, "-p", removed[0])
        hint = f"When their paths are no longer in use, run `{command} --logout` and then `{command} -o delete` on each node"
        hint += ". Do the same for the other portals" if len(removed) > 1 else ""
        yield _leftover(storage, message, hint, members, target=target.name, portals=", ".join(removed))


def _leftover_controllers(before: Model, after: Model, members: Collection[str]) -> Iterator[Finding]:
    """Report the controllers and the boot's entries that remain on hosts although no storage names or connects them any more."""
    remaining = [target for target in map(nvme_target_of, after.storages.values()) if target is not None]
    for storage in before.storages.values():
        target = nvme_target_of(storage)
        if target is None:
            continue
        # A storage that is only monitored does not maintain the boot's entries.
        successors = [other for other in remaining if other.connects or not target.connects]
        kept = {portal for other in successors if other.name == target.name for portal in other.portals}
        removed = [portal for portal in target.portals if portal not in kept]
        if not removed:
            continue
        message = "the controllers and any boot entries for {target} at {portals} remain on {nodes}"
        forget = " && ".join(remove_entry_command(target.name, portal) for portal in removed)
        if kept:
            hint = (
                f"When the other portals work, run `{forget}` on each node. Then find the controller with `nvme list-subsys`, "
                "and pass its name to `nvme disconnect --device CONTROLLER`"
            )
        else:
            disconnect = shell_command("nvme", "disconnect", "--nqn", target.name)
            hint = f"When no mount, volume or guest needs its namespaces, run `{forget}` and then `{disconnect}` on each node"
        yield _leftover(storage, message, hint, members, target=target.name, portals=", ".join(removed))


def _leftover(storage: Storage, message: str, hint: str, members: Collection[str], **parameters: str) -> Finding:
    nodes = _listed(node for node in members if storage.nodes is None or node in storage.nodes) or "its nodes"
    return section_finding(SESSIONS_STAY, STORAGE_PREFIX + storage.id, message, "portals", hint, Severity.INFO, nodes=nodes, **parameters)


def _listed(names: Iterable[str]) -> str:
    return abbreviate_list(sorted(names), _MAX_LISTED)

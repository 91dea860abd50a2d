"""The one reader of the stored acceptances of all kinds, and their revocation."""

import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import cache, partial
from typing import NamedTuple

from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.cluster.san.labels import CONFIRMED_PREFIX
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.display_names import display_names
from agent.cluster.view.time_format import format_timestamp
from agent.features.audit.acceptances.covers import CHECK_OPTION, covered_luns
from agent.features.audit.acceptances.in_effect import accepted_in_effect, expiry_of
from agent.features.audit.acceptances.remainders import MOUNT_OPTION
from agent.features.audit.san.weaknesses import Weakness, identify
from agent.responses.acceptances import StoredAcceptanceJson
from apply.health.collect import parse_acceptance
from apply.health.maps.disk_risks import DISK_PREFIX, SIZE_PREFIX
from apply.health.nvme.namespaces import ACCEPTANCE_PREFIX
from apply.health.nvme.standby import STANDBY_PREFIX, standby_subsystems
from store.document import ACCEPTED_PREFIX
from store.errors import UsageError, abbreviate_list, list_nodes, quote_for_message
from store.health.cells import MULTIPATH_MAP
from store.replica.audit_user import audit_user_of
from store.replica.replica import Replica

_REPORT_SECONDS = 30
"""How long a node may take to report a new acceptance of paths."""
_IRREVOCABLE = {
    "paths": ("the nodes have already stopped expecting these paths", "Restore the paths, and the nodes learn them again"),
    "namespaces": ("the nodes have already stopped expecting these namespaces", "Restore the namespaces, and the nodes learn them again"),
    "size": ("the nodes have already replaced the size that they remember", "Grow the LUN, and they learn the larger size"),
}
"""By kind, why an acceptance cannot be revoked, and what to do instead."""
_SUBJECTS = {
    "paths": "the paths of {}",
    "namespaces": "the lost namespaces of {}",
    "standby": "the standby paths of {}",
    "disk": "{} is one disk",
    "size": "the smaller size of {}",
}


class StoredAcceptance(NamedTuple):
    """One acceptance, which may consist of the `keys` of many LUNs and nodes. `ids` are LUNs or subsystems. `expires` is 0 for never."""

    id: str
    kind: str
    keys: Sequence[str]
    ids: Sequence[str] = ()
    nodes: Sequence[str] = ()
    expires: float = 0.0


def stored_acceptances(view: ClusterView) -> list[StoredAcceptance]:
    """Return the acceptances that have not expired or ended. Those of LUNs and nodes that no longer exist are left out."""
    config, luns = view.config, view.matrix.rows(MULTIPATH_MAP)
    acceptances = list(_accepted_paths(view))
    for key in config.acks:
        for kind, prefix in (("disk", DISK_PREFIX), ("size", SIZE_PREFIX)):
            if key.startswith(prefix) and key.removeprefix(prefix) in luns:
                acceptances.append(StoredAcceptance(identify(key, ()), kind, [key], [key.removeprefix(prefix)]))
    for name in sorted(standby_subsystems(config.acks)):
        acceptances.append(StoredAcceptance(identify(STANDBY_PREFIX + name, ()), "standby", [STANDBY_PREFIX + name], [name]))
    for key, options in accepted_in_effect(view).items():
        kind, nodes = ("audit", sorted(covered_luns(options))) if CHECK_OPTION in options else ("san", [])
        if MOUNT_OPTION in options:
            kind = "mount"
            nodes = [options[MOUNT_OPTION]]
        acceptances.append(StoredAcceptance(key.removeprefix(ACCEPTED_PREFIX), kind, [key], nodes=nodes, expires=expiry_of(view, key)))
    for key in config.san:
        if key.startswith(CONFIRMED_PREFIX):
            acceptances.append(StoredAcceptance(key.removeprefix(CONFIRMED_PREFIX), "confirmation", [key]))
    return acceptances


def _accepted_paths(view: ClusterView) -> Iterator[StoredAcceptance]:
    """Yield one acceptance for the keys `ack/<node>/<name>` that one edit has written."""
    config, now = view.config, time.time()
    known = {name for kind in KINDS_WITH_PATHS for name in view.matrix.rows(kind)}
    by_edit = defaultdict(list)
    without_acceptance = cache(partial(_without_acceptance, view))
    written_expiry: dict[str, float] = {}  # an edit may have thousands of keys, which all expire together
    for key, (edit, options) in config.acks.items():
        node, _, name = key.removeprefix("ack/").partition("/")
        kind = "namespaces" if name.startswith(ACCEPTANCE_PREFIX) else "paths"
        name = name.removeprefix(ACCEPTANCE_PREFIX)
        if node not in config.members or name not in known:
            continue
        if kind == "paths" and name in without_acceptance(node) and view.seconds_since_change(key) > _REPORT_SECONDS:
            continue
        if (written := options.get("expires", "")) not in written_expiry:
            written_expiry[written] = parse_acceptance(options, edit).expires
        # A node has timers only for its own acceptances. Those of other nodes count as their author wrote them.
        period = view.expiry_timers.local_period(key, options) if node == view.own_name else None
        expires = written_expiry[written] if period is None else period.expires
        if not expires or now < expires:
            by_edit[kind, edit].append((key, name, node, expires or 0.0))
    for (kind, edit), entries in by_edit.items():
        keys, names, nodes, expiries = zip(*entries, strict=True)
        yield StoredAcceptance(identify(kind, [edit]), kind, keys, sorted(set(names)), sorted(set(nodes)), max(expiries))


def _without_acceptance(view: ClusterView, node: str) -> set[str]:
    """Return the LUNs and subsystems for which a node reports that no acceptance of paths is in effect."""
    names: set[str] = set()
    for situation, ids in view.situations(node) if node in view.fresh_nodes() else ():
        if situation.detail.acked is None and situation.detail.baseline:
            names.update(ids)
    return names


def acceptance_json(view: ClusterView, replica: Replica, acceptance: StoredAcceptance) -> StoredAcceptanceJson:
    """Return an acceptance with the author and the time of its edit."""
    winner = replica.registers.winner(acceptance.keys[0])
    assert winner is not None  # the view was made from these registers
    options, nodes = winner.value or {}, list(acceptance.nodes)
    message = options.get("message", "")
    if acceptance.kind in _SUBJECTS:
        names = abbreviate_list(sorted(map(display_names(view).short, acceptance.ids)), 3)
        message = _SUBJECTS[acceptance.kind].format(names)
    elif acceptance.kind == "audit":
        message = f"{message} ({options[CHECK_OPTION]})"
    return {
        "id": acceptance.id,
        "kind": acceptance.kind,
        "message": f"{message} on {list_nodes(nodes, len(view.node_names()), 3)}" if nodes else message,
        "nodes": nodes,
        "ids": list(acceptance.ids),
        "by": winner.author,
        "person": audit_user_of(replica.signed(winner.dot)),
        "reason": options.get("reason") or winner.reason,
        "since": format_timestamp(winner.wall),
        "expires": format_timestamp(acceptance.expires) if acceptance.expires else None,
        "irrevocable": ". ".join(_IRREVOCABLE.get(acceptance.kind, ())) or None,
    }


def find_revocable(view: ClusterView, weaknesses: Sequence[Weakness], ids: Sequence[str]) -> list[StoredAcceptance]:
    """Return the acceptances with these IDs. Raises UsageError `not-found` or `cannot-revoke`.

    An earlier version may have stored a weakness under another ID than the audit shows now. Either ID revokes both.
    """
    stored, found = stored_acceptances(view), {}
    for name in ids:
        keys = {key for weakness in weaknesses if ACCEPTED_PREFIX + name in weakness.keys for key in weakness.keys}
        matches = [item for item in stored if item.id == name or item.keys[0] in keys]
        if not matches:
            hint = "Run `pathmesh accept --list` to list the IDs"
            raise UsageError(f"no acceptance has the ID {quote_for_message(name)}", code="not-found", hint=hint)
        for item in matches:
            if item.kind in _IRREVOCABLE:
                why, hint = _IRREVOCABLE[item.kind]
                expiry = f". The acceptance expires at {format_timestamp(item.expires)}" if item.expires else ""
                raise UsageError(f"acceptance {item.id} cannot be revoked, because {why}", code="cannot-revoke", hint=hint + expiry)
            found[item.keys[0]] = item
    return list(found.values())

"""The wording of affected guests and storages, for every text that names them. It takes the JSON forms of `collect`.

The command line uses this module too, so it must stay cheap to import. Names come from peers, and callers escape them for their medium.
"""

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from store.errors import abbreviate_list

if TYPE_CHECKING:
    from agent.responses.cells import GuestJson, GuestsJson, ImpactJson

ALL_GUESTS = 100
"""A limit that exceeds the number of guests that the agent lists."""
_TYPE_LABELS = {"vm": "VM", "ct": "CT", "libvirt": "VM"}


def describe_impact(impact: "Sequence[ImpactJson]", max_listed: int = 3) -> str:
    """Return a text such as `affects VM 104 (db1) and CT 220 on pve2; storage vmdata on pve2; guests unknown on pve3`.

    Each list has at most `max_listed` items. The text is empty if there is no storage and no node has reported on its guests.
    """
    storages = list(dict.fromkeys(storage for entry in impact for storage in entry["storages"]))
    if not storages and all(entry["guests"] is None for entry in impact):
        return ""
    with_guests = [entry for entry in impact if entry["guests"] and (entry["guests"]["running"] or entry["guests"]["omitted"])]
    parts = [f"{describe_guests(entry['guests'], max_listed)} on {_place(entry)}" for entry in with_guests[:max_listed]]
    if further := [entry["node"] for entry in with_guests[max_listed:]]:
        parts.append(f"guests on {abbreviate_list(further, max_listed)}")
    if storages:
        parts.append(f"storage{'s' if len(storages) > 1 else ''} {abbreviate_list(storages, max_listed)}")
    without_guests = [entry for entry in impact if entry not in with_guests]
    unknown = [entry["node"] for entry in without_guests if not (entry["guests"] and entry["guests"]["complete"])]
    if not with_guests and (idle := [entry["node"] for entry in without_guests if entry["node"] not in unknown]):
        parts.append(f"no running guest on {abbreviate_list(idle, max_listed)}")
    affected = [f"affects {'; '.join(parts)}"] if parts else []
    return "; ".join([*affected, *([f"guests unknown on {abbreviate_list(unknown, max_listed)}"] if unknown else [])])


def _place(entry: "ImpactJson") -> str:
    return f"{entry['node']} (last reported)" if entry.get("last_reported") else entry["node"]


def running_guest_lines(by_node: "Mapping[str, GuestsJson | None]") -> list[str]:
    """Return lines such as `running guests on pve2: VM 104 (db1)`. Nodes with the same text share a line."""
    nodes_by_text: dict[str, list[str]] = {}
    for node, guests in sorted(by_node.items()):
        nodes_by_text.setdefault(describe_guests(guests, ALL_GUESTS), []).append(node)
    return [f"running guests on {', '.join(nodes)}: {text}" for text, nodes in nodes_by_text.items()]


def describe_guests(guests: "GuestsJson | None", max_listed: int = 3) -> str:
    """Return the guests of one node as a text such as `VM 104 (db1), CT 220 and 3 more`, `none` or `unknown`."""
    if guests is None:
        return "unknown"
    names = [guest_label(guest) for guest in guests["running"][:max_listed]]
    if more := len(guests["running"]) - len(names) + guests["omitted"]:
        names.append(f"{more} more" if guests["complete"] else f"at least {more} more")
    elif not names:
        return "none" if guests["complete"] else "unknown"
    elif not guests["complete"]:
        names.append("possibly other guests")
    return f"{', '.join(names[:-1])} and {names[-1]}" if len(names) > 1 else names[0]


def with_mounts(guests: str, mounts: Sequence[str], max_listed: int = 3) -> str:
    """Return a description of guests, followed by the mount points if there are any: `none; mounted at /srv/db`."""
    return f"{guests}; mounted at {abbreviate_list(list(mounts), max_listed)}" if mounts else guests


def guest_label(guest: "GuestJson") -> str:
    """Return a guest's name for display: `VM 104 (db1)`, `CT 220`, or `VM web` for libvirt."""
    kind = _TYPE_LABELS.get(guest["type"], "guest")
    if guest["id"] is None:
        return f"{kind} {guest['name'] or '?'}"
    return f"{kind} {guest['id']} ({guest['name']})" if guest["name"] else f"{kind} {guest['id']}"

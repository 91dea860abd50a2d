"""The rules that follow a guest which an I/O error has paused, because libvirt forgets that reason in a save or a migration.

    state       event                                                          next state
    (none)      the state file gives an I/O error as the reason                halted
    (none)      a new process is paused, and any node has its UUID as          halted
                halted or departed
    halted      the process stays paused, for any reason                       halted
    halted      the process runs                                               (none)
    halted      the process ends, and libvirt has a managed save of it         halted, without volumes
    halted      the process ends otherwise, or that image is removed           departed
    departed    any node reports a guest with its UUID                         (none)

Only `halted` is an error. No file tells a stop from a migration or from `virsh save`, so `departed` stands for all three.
"""

from collections.abc import Collection, Iterable, Sequence
from pathlib import Path

from msgspec.structs import replace

from agent.features.audit.model.rival_mounts import Peers
from apply.cells.audit.current_mounts import CurrentMount
from apply.tasks.inspection.domains import has_managed_save
from store.limits import limit


def halted_uuids(own: Iterable[CurrentMount], peers: Peers) -> set[str]:
    """Return the UUIDs of the halted and departed guests of all nodes. `own` has this node's."""
    guests = [*own]
    for node, report in peers.reports.items():
        if node != peers.own_name:
            guests += [*report.halted, *report.ended]
    return {guest.guest_uuid for guest in guests if guest.halted_on and guest.guest_uuid}


def saved_guests(root: Path, before: Iterable[CurrentMount], present: Collection[str]) -> list[CurrentMount]:
    """Return the halted guests that are no longer `present`, by name, and that their next start restores. This call blocks."""
    gone = [guest for guest in before if guest.halted_on and guest.target not in present]
    return [replace(guest, volumes=(), rivals=()) for guest in gone if has_managed_save(root, guest.target)]


def departed_guests(before: Iterable[CurrentMount], now: Iterable[CurrentMount], peers: Peers) -> Sequence[CurrentMount]:
    """Return the halted or departed guests of `before` that no node reports `now`, as many of the last ones as the limit allows."""
    arrived = {guest.guest_uuid for guest in now}
    for node, report in peers.reports.items():
        if node != peers.own_name and node in peers.fresh:
            arrived.update(guest.guest_uuid for guest in report.by_token.values())
    departed = [
        CurrentMount(token=guest.token, guest_uuid=guest.guest_uuid, halted_on=guest.halted_on)
        for guest in before
        if guest.halted_on and guest.guest_uuid not in arrived
    ]
    return departed[-limit("departed_guests") :]

"""The LUNs that a node had, and that have disappeared while its agent could not see it, as in a reboot. This module does no I/O.

| the LUN was | and now | it becomes |
|--|--|--|
| anything | has a map or a namespace | present |
| present | is gone, and this report and the one before it are complete | forgotten: it was detached, or its loss is a problem |
| present | is gone otherwise | absent |
| absent | has a new acceptance on this node, or is on no other node, as after a retirement | forgotten |
"""

from collections.abc import Callable, Mapping, Set

from msgspec import Struct


class KnownLuns(Struct, frozen=True, omit_defaults=True):
    """The stored state. Each absent LUN has the edit of the acceptance that it had when it was missed, or an empty string."""

    present: tuple[str, ...] = ()
    absent: Mapping[str, str] = {}


def updated_luns(
    before: KnownLuns, present: Set[str], *, is_watched: bool, acceptance_of: Callable[[str], str], may_return: Callable[[str], bool]
) -> KnownLuns:
    """Return the state after a report with the `present` LUNs. `is_watched` means that the report before it was complete too."""
    absent = dict(before.absent)
    if not is_watched:
        absent |= {lun: acceptance_of(lun) for lun in before.present if lun not in present}
    remaining = {}
    for lun, acceptance in absent.items():
        is_accepted = acceptance_of(lun) not in ("", acceptance)
        if lun not in present and not is_accepted and may_return(lun):
            remaining[lun] = acceptance
    return KnownLuns(tuple(sorted(present)), remaining)

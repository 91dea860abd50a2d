"""What endings have felled and no admin has looked at yet: until one has, hosts keep what they have for those keys. Pure."""

from collections.abc import Mapping

from store.document import in_document
from store.replica.auth.authorization import Authors
from store.replica.auth.members import Role
from store.replica.auth.revocation import End
from store.replica.clocks import Dot, Vector, covers
from store.replica.edits import Edit, decode_edit
from store.replica.log import EditLog

CONFIRMED_KEY = "cluster/fallen"
CONFIRMED = {"confirmed": "yes"}
"""An edit that writes this confirms all that fell as far as it has seen. One value for ever, so that two of them are no conflict."""


def unconfirmed(log: EditLog, authors: Authors, fallen: Mapping[Dot, End], floor: Vector) -> dict[Dot, tuple[str, ...]]:
    """The fallen edits that a host may have in effect, each with its keys that no admin has confirmed or written since."""
    wanted: dict[Dot, list[str]] = {}
    for dot, end in fallen.items():
        entry = log.entry(dot)
        collected = covers(floor, dot) and covers(floor, end.deed.dot)  # no floor passes what is not confirmed
        if entry is not None and end.cuts and not collected and not covers(decode_edit(entry.raw).edit.context, end.deed.dot):
            wanted[dot] = [key for key in entry.keys if in_document(key)]
    if not wanted:
        return {}
    written: dict[str, list[Edit]] = {key: [] for keys in (*wanted.values(), [CONFIRMED_KEY]) for key in keys}
    for entry in log.after(floor):
        if entry.dot not in fallen and (keys := written.keys() & entry.keys):
            edit = decode_edit(entry.raw).edit
            if (author := authors.of(edit)) is not None and author.role is Role.ADMIN:
                for key in keys:
                    written[key].append(edit)

    def settles(key: str, dot: Dot) -> bool:
        return any(covers(edit.context, dot) and covers(edit.context, fallen[dot].deed.dot) for edit in written[key])

    left = {dot: tuple(key for key in keys if not settles(key, dot)) for dot, keys in wanted.items() if not settles(CONFIRMED_KEY, dot)}
    return {dot: keys for dot, keys in left.items() if keys}

"""The rule that a LUN must be nobody else's disk, on any node. This module does no I/O."""

from collections.abc import Collection, Mapping, Sequence

from msgspec.structs import replace

from apply.cells.tasks import LISTED_IN, DiskUsers, LunInspection
from store.codes.storages import USERS_UNKNOWN
from store.errors import UnavailableError, UsageError, abbreviate_list
from store.shell import shell_command

GUEST_DISK_HINT = "When all maps have the new size, grow the disk in the hypervisor, and run pvresize in the guest"
_MAX_NAMED = 4


class LunInUse(UsageError):
    """The LUN has a user that forbids the write. `by_guest` means that it is a guest's disk."""

    def __init__(self, message: str, *, code: str, hint: str, by_guest: bool) -> None:
        super().__init__(message, code=code, hint=hint)
        self.by_guest = by_guest


def disk_users(answer: LunInspection | str) -> DiskUsers:
    """Return the users of the LUN as a whole, which forbid every write. Those of its logical volumes are left out."""
    if isinstance(answer, str):
        return DiskUsers(unknown=[answer])
    return answer.disk_users or DiskUsers(unknown=answer.unknown)


def all_users(answer: LunInspection | str) -> DiskUsers:
    """Return everything that uses or names the LUN or its contents, which forbids the creation of a volume group."""
    users = disk_users(answer)
    if isinstance(answer, str):
        return users
    groups = [f"it belongs to volume group {answer.volume_group}"] if answer.volume_group else []
    return replace(users, others=[*answer.users, *answer.boot, *(f"{LISTED_IN}{entry}" for entry in answer.listed_in), *groups])


def is_guest_disk(users: Collection[DiskUsers]) -> bool | None:
    """Return whether the nodes' answers show a guest that has the LUN as its disk, or None if they cannot rule that out."""
    if any(item.guests for item in users):
        return True
    return False if users and all(item.known for item in users) else None


def pvresize_command(wwid: str) -> tuple[str, ...]:
    """Return the command that grows a LUN and its physical volume."""
    return ("pathmesh", "lun", "resize", wwid, "--pvresize")


def check_users(
    users: Mapping[str, DiskUsers],
    *,
    lun: str,
    writer: str,
    ignored: Collection[str],
    awaited: Collection[str] = (),
    command: Sequence[str] = (),
) -> None:
    """Raise LunInUse or UnavailableError unless no node has a user. `lun` is the LUN's name for people.

    An `ignored` node is excused only from an unknown answer. The `writer` is never excused. For a preview, `awaited` lists the
    unreachable nodes that will be asked when they return. `command` is the request, if a step can repeat it in full.
    """
    nodes = sorted(users, key=lambda node: (node != writer, node))
    for by_guest in (True, False):
        for node in nodes:
            if descriptions := users[node].guests if by_guest else users[node].others:
                # Every node of Proxmox VE reads the configurations of all guests, so the reporting node need not have the guest.
                entries = users[node].guest_nodes.items()
                owners = {text: next((owner for entry, owner in entries if text.endswith(entry)), node) for text in descriptions}
                owner = owners[descriptions[0]]
                of_owner = [text for text in descriptions if owners[text] == owner]
                raise _in_use(lun, owner, of_owner, is_local=owner == writer, by_guest=by_guest)
    unknown = {node: _reasons(users[node]) for node in nodes if not users[node].known and node not in awaited}
    if writer in unknown:
        message = f"cannot verify that LUN {lun} is unused on {writer}: {unknown[writer]}"
        raise UnavailableError(message, code=USERS_UNKNOWN, hint="Fix the cause and repeat the command. The writing node cannot be ignored")
    if missing := [node for node in unknown if node not in ignored]:
        reasons = abbreviate_list([f"{node}: {unknown[node]}" for node in missing], _MAX_NAMED)
        options = [word for node in sorted({*missing, *ignored}) for word in ("--ignore-node", node)]
        retry = f"run `{shell_command(*command, *options)}`" if command else f"repeat the command with `{shell_command(*options)}`"
        hint = f"Fix the cause on these nodes. Alternatively, verify that they do not use the LUN, and {retry}"
        raise UnavailableError(f"cannot verify that no other node uses LUN {lun}: {reasons}", code=USERS_UNKNOWN, hint=hint)


def unchecked_users(users: Mapping[str, DiskUsers]) -> list[str]:
    """Return a warning for each part of the question that is still open after `check_users` has passed."""
    warnings = []
    for node, found in sorted(users.items()):
        if not found.known:
            warnings.append(f"{node} is ignored, so its users of the LUN were not checked: {_reasons(found)}")
        elif found.unknown:
            warnings.append(f"the guests on {node} were not fully checked, because {_reasons(found)}")
    return warnings


def _in_use(lun: str, node: str, descriptions: Sequence[str], *, is_local: bool, by_guest: bool) -> LunInUse:
    state = "a guest's disk" if by_guest else "in use"
    message = f"LUN {lun} is {state} on {node}: {'; '.join(descriptions[:_MAX_NAMED])}"
    action = "remove the disk from the guest" if by_guest else f"stop using this LUN on {node}"
    code = "in-use" if is_local else "in-use-elsewhere"
    return LunInUse(message, code=code, hint=f"Choose another LUN, or {action} first", by_guest=by_guest)


def _reasons(users: DiskUsers) -> str:
    return "; ".join(users.unknown[:_MAX_NAMED]) or "no reason given"

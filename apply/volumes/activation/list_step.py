"""The instruction to set a list from `apply.volumes.activation.volume_list` on a host. This module does no I/O."""

from collections.abc import Collection

from apply.cells.storage import VolumeList
from apply.volumes.lvm_settings import AUTOMATIC_LIST
from store.errors import abbreviate_list
from store.shell import in_sentence, shell_command

SETTING = f"activation/{AUTOMATIC_LIST}"
_LOCAL_FILE = "/etc/lvm/lvmlocal.conf"
_MAX_NAMED = 8


def list_step(node: str, volume_list: VolumeList | None, groups: Collection[str]) -> str:
    """Return the instruction to set the list on a node. It begins with "On", and has no final full stop.

    Without a `volume_list`, it says in words that the list must leave out these `groups`.
    """
    if volume_list is None:
        return (
            f"On {node}, set {SETTING} in {_LOCAL_FILE} to all volume groups that the host needs, including those of its own "
            f"file systems, but not {abbreviate_list(sorted(groups), _MAX_NAMED)}"
        )
    quoted = ", ".join(f'"{entry}"' for entry in volume_list.entries)
    line = f"{AUTOMATIC_LIST} = [{quoted}]"
    if volume_list.replaces:
        # At the end of the sentence, the full stop would look like a part of the line.
        return f"On {node}, write {in_sentence(line)} in place of the present list in {_LOCAL_FILE} or lvm.conf"
    # A second list in the file would be ignored, so the command adds none.
    check = shell_command("lvmconfig", SETTING)
    write = shell_command("printf", r"\n%s\n", f"activation {{ {line} }}")
    command = f"{check} 2>/dev/null || {write} >> {_LOCAL_FILE}"
    return f"On {node}, run `{command}`. It keeps the host's other volumes, but you must add future ones to that list"

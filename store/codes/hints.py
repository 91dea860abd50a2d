"""Completion of hints, so that the commands in them can be pasted.

A hint in the code table is a template. Its commands are in backticks, and a word in capitals inside a command is a placeholder, as in
`multipathd resize map MAP`. Outside commands only NODE is a placeholder, because words such as LUN are ordinary text there.

Two marks say where a command runs, and are shown as their words. The affected nodes replace `<place:on that node>` once they are known.
`<fixed:on each node>` stays, and keeps the affected nodes out of the hint.
"""

import re
from collections.abc import Mapping, Sequence

from store.shell import shell_command

NODE = "NODE"
_COMMAND_OR_NODE = re.compile(rf"`[^`]*`|\b{NODE}\b")
_PLACEHOLDER = re.compile(r""" "'" | '[^']*' | (?<![\w'.-])([A-Z]+)(?![\w'.-]) """, re.VERBOSE)
"""Group 1 is a placeholder. The other alternatives skip quoted text, where an inserted value would lose its own quotes."""
_HOST_COMMAND = re.compile(
    r"`(?:apt|dmsetup|iscsiadm|iscsi-iname|journalctl|lvmdevices|modprobe|mpathpersist|multipathd?|nvme|pvesm status|pvs|systemctl|udevadm"
    r"|dnf|dracut|mpathconf|pacman|zypper|update-initramfs|vgchange --activate|vgs|e2fsck|ping|sed|umount"
    r"|pathmesh (?:alerts test|apply|doctor|lun accept-adapter|render|settings check|storage (?:de)?activate))(?: [^`]*)?`"
)
"""Commands whose effect or answer depends on the host that runs them. The other `pathmesh` commands work on every node."""
_HOST_COMMAND_AND_PLACE = re.compile(rf"({_HOST_COMMAND.pattern})(?: <place:[^<>]*>)?")
_MARK = re.compile(r"<(place|fixed):([^<>`]*)>")

Marks = tuple[tuple[int, str], ...]
"""The marks of a template with their positions in it. Cells carry them beside the text."""


def placeholders(hint: str) -> set[str]:
    """Return the placeholders that a hint contains."""
    return {name for part in _COMMAND_OR_NODE.findall(hint) for name in _PLACEHOLDER.findall(part) if name}


def commands_in(hint: str) -> list[str]:
    """Return the commands of a hint."""
    return hint.split("`")[1:-1:2]


def fill_placeholders(hint: str, values: Mapping[str, str], hosts: str = "") -> str:
    """Return the hint with these values in place of their placeholders. Values inside commands are quoted for the shell.

    Outside commands, `hosts` takes precedence over the value of NODE.
    """

    def replace_word(word: re.Match[str]) -> str:
        if word[1] not in values:
            return word[0]
        value = values[word[1]]
        # The name of a foreign map can begin with a dash. The placeholder stays, because the program would read an option.
        looks_like_option = value.startswith("-") and word.string[word.start() - 1] == " "
        return word[0] if looks_like_option else shell_command(value)

    def replace_part(part: re.Match[str]) -> str:
        if part[0] == NODE:
            return (hosts or values[NODE]) if NODE in values else NODE
        return _PLACEHOLDER.sub(replace_word, part[0])

    return _COMMAND_OR_NODE.sub(replace_part, hint)


def fill_if_unique(hint: str, placeholder: str, candidates: Sequence[str]) -> str:
    """Return the hint with the only candidate in place of the placeholder. Among several candidates, the reader chooses."""
    if len(set(candidates)) != 1:
        return hint
    return fill_placeholders(hint, {placeholder: candidates[0]})


def fill_place(hint: str, hosts: str) -> str:
    """Return the hint with these hosts, if there are any, in its marked places."""
    return _MARK.sub(lambda mark: f"on {hosts}" if hosts and mark[1] == "place" else mark[0], hint)


def without_marks(hint: str) -> str:
    """Return the hint as it is shown."""
    return _MARK.sub(r"\2", hint) if "<" in hint else hint


def marks_in(hint: str) -> Marks:
    """Return the marks that `without_marks` removes."""
    return tuple((mark.start(), mark[0]) for mark in _MARK.finditer(hint))


def with_marks(text: str, marks: Marks) -> str:
    """Undo `without_marks`."""
    for start, mark in marks:
        text = text[:start] + mark + text[start + len(without_marks(mark)) :]
    return text


def fill_problem_ids(hint: str, ids: Sequence[str]) -> str:
    """Return the hint with these IDs in place of the placeholder ID."""

    def replace_word(word: re.Match[str]) -> str:
        return " ".join(ids) if word[1] == "ID" else word[0]

    return _COMMAND_OR_NODE.sub(lambda part: _PLACEHOLDER.sub(replace_word, part[0]), hint)


def fill_alternatives(hint: str, placeholder: str, values: Sequence[str]) -> str:
    """Return the hint with each command that has this placeholder repeated for all values, as a choice."""

    def replace_part(part: re.Match[str]) -> str:
        if placeholder not in placeholders(part[0]):
            return part[0]
        return " or ".join(fill_placeholders(part[0], {placeholder: value}) for value in values)

    return _COMMAND_OR_NODE.sub(replace_part, hint)


def has_fixed_place(hint: str) -> bool:
    """Return whether a hint has a command for other nodes than the affected ones."""
    return "<fixed:" in hint


def names_host(hint: str, name: str) -> bool:
    """Return whether the name of a node, or NODE, occurs outside the commands of a hint."""
    return re.search(rf"(?<![\w./-]){re.escape(name)}(?![\w-])", " ".join(hint.split("`")[::2])) is not None


def runs_on_host(hint: str) -> bool:
    """Return whether a hint has a command whose effect or answer depends on the host that runs it."""
    return any(_HOST_COMMAND.match(f"`{command}`") for command in commands_in(hint))


def name_host(hint: str, hosts: str) -> str:
    """Return a step's hint with the hosts named after its first host-specific command, instead of a marked place."""
    return _HOST_COMMAND_AND_PLACE.sub(lambda command: f"{command[1]} (on {hosts})", hint, count=1)

"""Generator of `docs/reference/options.md`, the reference of the options in each configuration section."""

from collections.abc import Iterable, Iterator
from itertools import groupby

from apply.options.lookup import OptionDescription, describe_options
from apply.options.tables import REFUSED_PER_LUN, STORAGE_TYPE_INFO
from scripts.reference.markdown import escape_cell
from store.section_config import format_document

_HEAD = """\
# Options

This page lists the [options](../getting-started/concepts.md#options-and-settings) of the defaults, of a LUN, and of each type of storage.

- An option that has the same name as one in multipath.conf(5) has the same meaning.
- Options marked *Pathmesh only* are never written to multipath's files.
- You can write `_` instead of `-` in a name. Names are stored with `-`, and values are stored in the spelling shown here.
- *Since* is the first release of multipath-tools that supports the option. A node with an older release omits the option and reports this.
- If no default is listed, the option is unset by default, or its default depends on other factors.

To set a multipath option that is not listed here, use the [overrides](../how-to/configuration.md#add-a-device-section).

`pathmesh config export` prints the configuration as text. `pathmesh config edit` and `pathmesh config apply FILE` read the same format,
which is that of Proxmox VE's `storage.cfg` (SectionConfig). Each section consists of a line `kind: name`, one indented line `option value`
for each option, and an empty line. Lines that begin with `#` are comments and are discarded.

The value of `comment` appears as you wrote it, with two exceptions. Line breaks and other characters that could not be read back are
percent-encoded as UTF-8 bytes. A `%` that would look like the start of such a code is written as `%25`.

A file can be UTF-8, UTF-16 with a byte order mark, or Windows-1252, with the line endings of any system. This also applies to standard
input, the settings file and text from your editor. Use one encoding for the whole file. Arguments and URLs are UTF-8.

For example:

```
"""

_LUN = "3624a9370e92ace0b12e941bf000cb4d5"
_EXAMPLE = {
    "defaults": {"no-path-retry": "12"},
    f"wwid/{_LUN}": {"alias": "vmpool-a"},
    "storage/san": {"type": "multipath"},
    "storage/vmdata": {"type": "lvm", "vgname": "vmdata", "base": f"san:{_LUN}", "nodes": "n1,n2"},
}

_DEFAULTS = """\
## defaults

Set these options with `pathmesh defaults set OPTION=VALUE`. They apply to all configured LUNs, with
[some exceptions](../how-to/configuration.md#which-option-wins).
"""
_WWID = """\
## wwid

These options apply to one LUN and take precedence over `defaults`. Set them with `pathmesh lun set WWID OPTION=VALUE`.
"""


def reference() -> str:
    """Return the text of `docs/reference/options.md`."""
    example = f"{_HEAD}{format_document(_EXAMPLE).rstrip()}\n```\n"
    return "\n".join((example, *_defaults(), *_lun(), *_rejected(), *_storages()))


def _defaults() -> Iterator[str]:
    yield _DEFAULTS
    for group, options in groupby(_accepted("defaults"), key=lambda option: option.group):
        assert group is not None
        yield f"### {group.heading}\n"
        yield _table(map(_row, options))


def _lun() -> Iterator[str]:
    default_rows = set(map(_row, _accepted("defaults")))
    options = _accepted("wwid")
    yield _WWID
    yield _table(row for row in map(_row, options) if row not in default_rows)
    same = [option.name for option in options if _row(option) in default_rows]
    yield f"A LUN also accepts these options of [defaults](#defaults): {_names(same)}.\n"
    per_device = [name for name, refusal in REFUSED_PER_LUN.items() if "devices {" in refusal.hint]
    yield f"You cannot set the other defaults for one LUN. A device section of the overrides can set these: {_names(per_device)}.\n"


def _rejected() -> Iterator[str]:
    by_reason: dict[str, list[str]] = {}
    for option in describe_options():
        if option.scope == "defaults" and option.refused:
            by_reason.setdefault(option.refused, []).append(option.name)
    yield "## Rejected options\n\nNeither the defaults nor a LUN accept these options.\n\n| options | reason |\n|--|--|"
    for reason, names in by_reason.items():
        yield f"| {_names(names)} | {escape_cell(reason)} |"
    yield ""


def _storages() -> Iterator[str]:
    described_in: dict[str, str] = {}
    for scope, kind in STORAGE_TYPE_INFO.items():
        new_rows = []
        repeated: dict[str, list[str]] = {}
        for option in _accepted(scope.value):
            row = _row(option)
            first_type = described_in.setdefault(row, scope.value)
            if first_type == scope.value:
                new_rows.append(row)
            else:
                repeated.setdefault(first_type, []).append(option.name)
        yield f"## {scope.value} storage\n\n{kind.description}\n"
        if new_rows:
            yield _table(new_rows)
        for first_type, names in repeated.items():
            yield f"As for the [{first_type} storage](#{first_type}-storage), you can also set {_names(names)}.\n"


def _accepted(scope: str) -> list[OptionDescription]:
    return [option for option in describe_options() if option.scope == scope and not option.refused]


def _row(option: OptionDescription) -> str:
    default = f"`{escape_cell(option.default)}`" if option.default else ""
    origin = "Pathmesh only" if option.scope in ("defaults", "wwid") and not option.rendered else ""
    note = "; ".join(filter(None, ("required" if option.required else "", origin, option.note)))
    return f"| `{option.name}` | {escape_cell(option.type)} | {default} | {option.since} | {escape_cell(note)} |"


def _table(rows: Iterable[str]) -> str:
    return "\n".join(("| option | values | default | since | note |", "|--|--|--|--|--|", *rows, ""))


def _names(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)

"""Generator of `docs/reference/options.md`, the reference of the options in each configuration section."""

from collections.abc import Iterator
from itertools import groupby

from apply.options.lookup import STORAGE_TYPES, describe_options
from apply.options.tables import STORAGE_TYPE_INFO
from scripts.reference.markdown import escape_cell
from store.section_config import format_document

_HEAD = """\
# Options

Options are part of the configuration that all nodes share. This page lists the options for each kind of section: the defaults, a LUN, and
each type of storage. For the settings of a single node, see [Settings](settings.md).

- An option that has the same name as one in multipath.conf(5) has the same meaning.
- Options marked *Pathmesh only* are never written to multipath's files.
- You can write `_` instead of `-` in a name. Names are stored with `-`, and values are stored in the spelling shown here.
- *Since* is the first release of multipath-tools that supports the option. A node with an older release omits the option and reports this.
- If no default is listed, the option is unset by default, or its default depends on other factors.

To set a multipath option that is not listed here, use the overrides. See `pathmesh overrides --help`.

`pathmesh config export` prints the configuration as text. `pathmesh config edit` and `pathmesh config apply FILE` read the same format,
which is that of Proxmox VE's `storage.cfg` (SectionConfig). Each section consists of a line `kind: name`, one indented line `option value`
for each option, and an empty line. Lines that begin with `#` are comments and are discarded.

The value of `comment` appears as you wrote it, with two exceptions. Line breaks and other characters that could not be read back are
percent-encoded as UTF-8 bytes. A `%` that would look like the start of such a code is written as `%25`.

Input can be UTF-8 or UTF-16, with or without a byte order mark, and with the line endings of any system. This applies to files, standard
input, the settings file and text from your editor. Comments and reasons can also be Windows-1252. Any other byte that is not valid UTF-8
causes an error that shows its line and column.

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

_SCOPES = {
    "defaults": (
        "These options apply to all LUNs. Set them with `pathmesh defaults set OPTION=VALUE`. If several sections set the same\n"
        "option, see [the order of precedence](apply.md)."
    ),
    "wwid": "These options apply to one LUN and take precedence over `defaults`. Set them with `pathmesh lun set WWID OPTION=VALUE`.",
    **{scope.value: kind.description for scope, kind in STORAGE_TYPE_INFO.items()},
}


def reference() -> str:
    """Return the text of `docs/reference/options.md`."""
    return "\n".join(_tables())


def _tables() -> Iterator[str]:
    rows = describe_options()
    yield f"{_HEAD}{format_document(_EXAMPLE).rstrip()}\n```\n"
    for scope, about in _SCOPES.items():
        title = f"{scope} storage" if scope in STORAGE_TYPES else scope
        yield f"## {title}\n\n{about}\n"
        for group, options in groupby((row for row in rows if row.scope == scope and row.group), key=lambda row: row.group):
            if scope not in STORAGE_TYPES:
                yield f"### {group.heading}\n"
            yield "| option | values | default | since | note |"
            yield "|--|--|--|--|--|"
            for row in options:
                default = f"`{escape_cell(row.default)}`" if row.default else ""
                origin = "" if row.rendered or scope in STORAGE_TYPES else "Pathmesh only"
                remarks = ("required" if row.required else "", origin, row.note)
                note = "; ".join(filter(None, remarks))
                yield f"| `{row.name}` | {escape_cell(row.type)} | {default} | {row.since} | {escape_cell(note)} |"
            yield ""
        refused = [row for row in rows if row.scope == scope and row.refused]
        if refused:
            yield "### Options that are rejected in this section\n\n| option | reason |\n|--|--|"
            yield from (f"| `{row.name}` | {escape_cell(row.refused)} |" for row in refused)
            yield ""

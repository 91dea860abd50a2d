"""Generator of `docs/reference/options.md`, the reference of the options in each configuration section."""

from collections.abc import Iterator
from itertools import groupby

from apply.options.lookup import STORAGE_TYPES, describe_options
from apply.options.tables import STORAGE_TYPE_INFO
from scripts.reference.markdown import escape_cell
from store.section_config import format_document

_HEAD = """\
# Options

This page lists the options for each kind of configuration entry. You can write `_` for `-` in a name. Names are stored with `-`.
A value is kept in the spelling shown here. Options with the name of one of multipath.conf(5) mean the same there; *own* options
mean something to Pathmesh only and are never rendered. *Since* is the first release of multipath-tools that knows an option: on a
node with an older release, the option is omitted and a note is shown. If no default is listed, it depends on other factors or is unset.

For what is not here there are the overrides: `pathmesh overrides --help`.

`pathmesh config export` prints all entries as text; `config edit` and `config apply FILE` take it. It has the form of Proxmox VE's
`storage.cfg` (SectionConfig): a line `kind: name`, an indented `option value` for each option, and an empty line. Lines that begin with
`#` are comments and are discarded. The value of `comment` appears as it was written. A line end or another character that would not
be read back is written as its UTF-8 bytes in `%` codes, and a `%` that would begin such a code as `%25`.

Files, standard input, settings and the editor's text may be UTF-8 or UTF-16, with or without a byte order mark, with the line ends of any
system. Comments and reasons may be Windows-1252 too. Any other byte that is not UTF-8 is refused, with its line and column.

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
        "The one entry for all LUNs: `pathmesh defaults set OPTION=VALUE`. If several entries set the same option, see\n"
        "[the order of precedence](operations.md#which-setting-holds)."
    ),
    "wwid": "An entry for each allow-listed LUN: `pathmesh lun set WWID OPTION=VALUE`. Its options take precedence over `defaults`.",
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
                remarks = ("required" if row.required else "", "" if row.rendered or scope in STORAGE_TYPES else "own", row.note)
                note = "; ".join(filter(None, remarks))
                yield f"| `{row.name}` | {escape_cell(row.type)} | {default} | {row.since} | {escape_cell(note)} |"
            yield ""
        refused = [row for row in rows if row.scope == scope and row.refused]
        if refused:
            yield "### Not taken here\n\n| option | why |\n|--|--|"
            yield from (f"| `{row.name}` | {escape_cell(row.refused)} |" for row in refused)
            yield ""

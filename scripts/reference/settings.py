"""Generator of `docs/reference/settings.md` and the example settings file, from the table of settings."""

import textwrap
from collections.abc import Iterator
from dataclasses import Field, fields
from typing import Any

from agent.base.settings.schema import SETTINGS_TABLES, value_type_of

_HEAD = """\
# Settings

Each node reads its own [settings](../getting-started/concepts.md#options-and-settings) from `/etc/pathmesh/pathmesh.toml`. To use another
file, specify `--config FILE` or set `PATHMESH_CONFIG`. Every setting has a default, so the file is optional.

The agent reads the file at startup. After you edit the file, run `pathmesh settings check` to list all errors, and then restart the agent.
An unknown name or an invalid value causes an error that shows the file, the setting and the expected value.
"""


def reference() -> str:
    """Return the text of `docs/reference/settings.md`."""
    parts = [_HEAD]
    for name, table in SETTINGS_TABLES.items():
        parts.append(f"\n## [{name}]\n\n{table.__doc__}\n\n| setting | default | accepts | meaning |\n|--|--|--|--|\n")
        for row in fields(table):
            kind = value_type_of(row)
            shown = row.metadata["default_text"] or f"`{kind.show(row.default)}`"
            parts.append(f"| `{name}.{row.name}` | {shown} | {kind.expected} | {row.metadata['doc']} |\n")
    return "".join(parts)


_EXAMPLE_HEAD = """\
# Settings of one Pathmesh node. Install as /etc/pathmesh/pathmesh.toml. Every setting has a default, so this file is optional.
# The commented-out values are the defaults, unless marked as examples. Check the file with: pathmesh settings check
# The agent reads this file at startup. For the configuration that the whole cluster shares, see `pathmesh config`.
"""


def example() -> str:
    """Return the text of `packaging/pathmesh.toml.example`."""
    return "".join((_EXAMPLE_HEAD, *_tables()))


def _tables() -> Iterator[str]:
    for name, table in SETTINGS_TABLES.items():
        yield f"\n[{name}]\n"
        yield "\n".join(_entry(row) for row in fields(table))


def _entry(row: "Field[Any]") -> str:
    """Format one setting as a description followed by a commented-out assignment."""
    metadata, kind = row.metadata, value_type_of(row)
    shown = f" Default: {metadata['default_text']}. For example:" if metadata["example"] else ""
    description = textwrap.fill(metadata["doc"] + shown, 120, initial_indent="# ", subsequent_indent="# ")
    return f"{description}\n#{row.name} = {kind.show(metadata['example'] or row.default)}\n"

"""Generator of `docs/reference/limits.md`, the reference of all limits."""

from store.limits import LIMITS

_HEAD = """\
# Limits

Every queue, table, message and loop of Pathmesh has a bound. The bounds are constants of `store/limits.py`; none is a setting,
because nodes of one cluster must agree on most of them. Where a counter is named, `pathmesh dump` shows how often the bound was met.

| limit | value | unit | why | at the limit | counter |
|--|--|--|--|--|--|
"""


def reference() -> str:
    """Return the text of `docs/reference/limits.md`."""
    rows = (f"| `{name}` | {row.value:,} | {row.unit} | {row.reason} | {row.effect} | {row.counter} |\n" for name, row in LIMITS.items())
    return "".join((_HEAD, *rows))

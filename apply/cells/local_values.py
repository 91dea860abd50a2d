"""The values from a host's own multipath files that apply because the configuration does not set their options."""

from collections.abc import Iterable, Iterator

from store.codes.finding import Finding, finding
from store.codes.host import LOCAL_VALUE
from store.errors import abbreviate_list
from store.health.detail import Detail

_MAX_LISTED = 12


class LocalValue(Detail, frozen=True, omit_defaults=True):
    """One value. It is part of an apply's outcome, which is stored and reported."""

    file: str = ""
    keyword: str = ""
    value: str = ""
    """Empty for a reservation key, which must not leave its host."""
    wwids: tuple[str, ...] = ()
    """The configured LUNs that get the value. If this is empty, they are all those without a value of their own."""


def local_value_findings(values: Iterable[LocalValue]) -> Iterator[Finding]:
    """Yield one note for each file."""
    settings: dict[str, set[str]] = {}
    for value in values:
        settings.setdefault(value.file, set()).add(f"{value.keyword} {value.value or '(not shown)'}")
    for file, texts in sorted(settings.items()):
        yield finding(LOCAL_VALUE, "in effect from {file}: {settings}", file=file, settings=abbreviate_list(sorted(texts), _MAX_LISTED))

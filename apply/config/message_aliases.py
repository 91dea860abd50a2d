"""Aliases for the LUNs that a message mentions. The checks and the reconciler identify a LUN by its WWID, but people read its name."""

import re
from collections.abc import Callable, Iterable

from store.codes.advice import Hint
from store.codes.entry import Severity
from store.codes.finding import Finding, Parameter, finding_at
from store.document import STORAGE_PREFIX, WWID_PREFIX, Document

AliasLookup = Callable[[str], str | None]

_LUN_PARAMETERS = ("lun", "other_lun", "luns")
_COMMAND_OR_WORD = re.compile(r"`[^`]*`|(?<!\S)\S+?(?=[,:;.]?(?:\s|$))")


def with_aliases(message: str, alias_of: AliasLookup) -> str:
    """Return the message with `ALIAS (WWID)` in place of each bare WWID, unless the message already contains that alias.

    A WWID inside a command, a file name or a section name is left unchanged.
    """

    def name(word: re.Match[str]) -> str:
        alias = alias_of(word[0])
        if not alias or re.search(rf"(?<![\w./-]){re.escape(alias)}(?![\w-])", message):
            return word[0]
        return f"{alias} ({word[0]})"

    return _COMMAND_OR_WORD.sub(name, message)


def document_aliases(*documents: Document) -> AliasLookup:
    """Return a function that finds a WWID's alias in the first of the documents that has one."""
    return lambda wwid: next(filter(None, (document.get(WWID_PREFIX + wwid, {}).get("alias") for document in documents)), None)


def findings_with_aliases(findings: Iterable[Finding], *documents: Document) -> tuple[Finding, ...]:
    """Render the messages again, with `ALIAS (WWID)` in the parameters that name LUNs, unless another parameter is that alias."""
    alias_of = document_aliases(*documents)

    def rendered(item: Finding) -> Finding:
        values = dict(item.parameters)

        def title(wwid: re.Match[str]) -> str:
            alias = alias_of(wwid[0])
            return f"{alias} ({wwid[0]})" if alias and alias not in values.values() else wwid[0]

        titles = {name: re.sub(r"[^\s,]+", title, str(values[name])) for name in _LUN_PARAMETERS if name in values}
        if not titles or not item.template:
            return item
        return item._replace(message=item.template.format_map(values | titles), template="").at(item.line, item.column)

    return tuple(map(rendered, findings))


def section_finding(
    code: str, key: str, message: str, option: str = "", hint: Hint = "", severity: Severity = Severity.WARNING, **parameters: Parameter
) -> Finding:
    """Create a validation result that begins with the name of its section. `message` is always a template."""
    if key.startswith(WWID_PREFIX):
        title, subject = "LUN {lun}: ", {"lun": key.removeprefix(WWID_PREFIX)}
    elif key.startswith(STORAGE_PREFIX):
        title, subject = "storage {storage}: ", {"storage": key.removeprefix(STORAGE_PREFIX)}
    else:
        title, subject = "{section}: ", {"section": key}
    return finding_at(code, key, title + message, option, hint, severity, **(parameters | subject))

"""Warnings about LUNs that no node sees, either because they were added in advance or because the WWID is mistyped."""

from collections.abc import Iterable, Iterator
from functools import lru_cache

from apply.config.host_facts import HostFacts
from apply.config.lun_names import WwidDigits, closest_name
from apply.config.message_aliases import section_finding
from apply.config.model import Model
from apply.config.uid_attribute import UID_ATTRIBUTE_HINT, is_from_uid_attribute
from apply.options.wwid_notations import interpret_wwid, naa_length_error
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.codes.multipath_options import LUN_NOT_SEEN, NO_WWID
from store.codes.table import hint_for
from store.document import WWID_PREFIX, Document
from store.errors import abbreviate_list
from store.shell import shell_command

_MAX_LISTED = 4
"""The maximum number of LUNs that get a warning of their own."""


def check_unseen_luns(before: Document, after: Document, hosts: HostFacts) -> Iterator[Finding]:
    """Warn about new LUNs that no node sees, and suggest a similar LUN. Yield nothing until a node has reported its LUNs."""
    new = [key.removeprefix(WWID_PREFIX) for key in sorted(after.keys() - before.keys()) if key.startswith(WWID_PREFIX)]
    visible = hosts.visible_wwids() if new else None
    if visible is None:
        return
    unseen = [wwid for wwid in new if wwid not in visible]
    unconfigured = [wwid for wwid in visible if WWID_PREFIX + wwid not in after]
    aliases = {options["alias"]: key for key, options in before.items() if key.startswith(WWID_PREFIX) and "alias" in options}
    digits = WwidDigits(visible if unseen else ())
    for wwid in unseen[:_MAX_LISTED]:
        similar, error = closest_name(wwid, unconfigured), interpret_wwid(wwid).error or naa_length_error(wwid)
        hint = f"Did you mean {similar}, which is visible but not configured?" if similar else hint_for(LUN_NOT_SEEN)
        if similar is None and (alias := closest_name(wwid, aliases)) is not None:
            hint = f"Did you mean LUN {alias} ({aliases[alias].removeprefix(WWID_PREFIX)}), which is already configured?"
        if (suggestion := digits.contained_in(wwid)) is not None:
            state = "already configured" if WWID_PREFIX + suggestion in after else "visible but not configured"
            hint = f"Did you mean {suggestion}, which is {state}?"
        if is_from_uid_attribute(as_wwn := f"0x{wwid[1:]}", visible):
            hint = f"A node has it as {as_wwn}, because of a changed `uid_attribute`. {UID_ATTRIBUTE_HINT}"
        message = "LUN {lun} is not visible on any node" + ("; {error}" if error else "")
        yield finding_at(LUN_NOT_SEEN, WWID_PREFIX + wwid, message, hint=hint, severity=Severity.WARNING, lun=wwid, error=error)
    if len(unseen) > _MAX_LISTED:
        message = "{count} more new LUNs are not visible on any node: {luns}"
        more = unseen[_MAX_LISTED:]
        luns = abbreviate_list(more, _MAX_LISTED)
        yield finding_at(LUN_NOT_SEEN, WWID_PREFIX.rstrip("/"), message, severity=Severity.WARNING, count=len(more), luns=luns)


def with_suggestions(problems: Iterable[Finding], hosts: HostFacts) -> Iterator[Finding]:
    """Add "did you mean" to the problems of storages whose `wwids` or `base` contain a visible LUN's digits in another notation."""
    digits: WwidDigits | None = None
    for problem in problems:
        suggestion = None
        if problem.value and problem.code in ("unknown-wwid", "broken-base") and not problem.hint:
            digits = digits or WwidDigits(hosts.visible_wwids() or ())
            suggestion = digits.contained_in(problem.value)
        yield problem._replace(advice=f"Did you mean {suggestion}?") if suggestion else problem


def check_mistyped_wwids(model: Model, hosts: HostFacts) -> Iterator[Finding]:
    """Warn about stored LUNs that no node sees because their WWID is incomplete or in another notation."""
    suspects = {wwid: interpret_wwid(wwid) for wwid in _suspicious_wwids(model.enabled_wwids)}
    visible = hosts.visible_wwids() if suspects else None
    if visible is None:
        return
    for wwid, parsed in suspects.items():
        if wwid in visible:
            continue
        suggestions = parsed.suggestions or parsed.wwids
        message = "this is not the WWID of any disk" + (": {error}" if parsed.error else "")
        add = f"Add the LUN as {' or '.join(suggestions)}" if suggestions else "Add the intended LUN"
        command = shell_command("pathmesh", "lun", "rm", wwid)
        yield section_finding(NO_WWID, WWID_PREFIX + wwid, message, hint=f"{add}, then run `{command}`", error=parsed.error)


@lru_cache(maxsize=1)
def _suspicious_wwids(wwids: frozenset[str]) -> tuple[str, ...]:
    return tuple(wwid for wwid in sorted(wwids) if (parsed := interpret_wwid(wwid)).error or wwid not in parsed.wwids)

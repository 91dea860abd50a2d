"""The scope of a change: the LUNs that it affects, and whether some nodes may have it before others. This module does no I/O."""

from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

from apply.options.multipath import Precedence, precedence_of
from apply.syntax.effective_value import array_settings, same_value
from apply.syntax.reader import Statement, read_conf
from store.document import DEFAULTS, OVERRIDES, STORAGE_PREFIX, WWID_PREFIX, Document, changed_keys
from store.errors import UsageError

Arrays = Mapping[str, tuple[str, str]]
"""The vendor and product of each LUN, by WWID."""

_SAME_NAME = "a guest or service that moves between nodes must find its device under the same name"
_SAME_STORAGE = "all nodes must agree on where a storage's volumes are and who may use them"
_MUST_BE_EQUAL = {
    "reservation-key": "a node whose reservation settings differ can be locked out of a shared LUN",
    "alias": _SAME_NAME,
    "partition-delimiter": _SAME_NAME,
    **dict.fromkeys(("vgname", "base", "shared"), _SAME_STORAGE),
}
"""The options that cannot be tried, each with the reason."""
_FOR_NEW_MAPS = {"max-sectors-kb", "ghost-delay", "retain-attached-hw-handler"}


class IgnoredByIscsi(NamedTuple):
    """The part of a change that has no effect on the existing sessions of software iSCSI."""

    keywords: frozenset[str]
    is_whole_change: bool


def check_triable(before: Document, after: Document) -> None:
    """Raise UsageError `not-triable` if the change must be equal on all nodes at once."""
    if unequal := unequal_option(before, after):
        key, option, reason = unequal
        message = f"a change of {option} in {key} cannot be tried on some nodes first: {reason}"
        raise UsageError(message, code="not-triable", hint=f"Change {option} separately, without a trial")


def unequal_option(before: Document, after: Document) -> tuple[str, str, str] | None:
    """Return the section and the name of a changed option that must be equal on all nodes, and the reason."""
    for key in sorted(changed_keys(before, after)):
        options = _changed_options(key, before, after)
        if key.startswith((WWID_PREFIX, STORAGE_PREFIX)) and not (key in before and key in after):
            # A take-over adds LUNs with their names. A host refuses to rename an unmanaged map that is in use.
            options &= {"reservation-key"}
        for option, reason in _MUST_BE_EQUAL.items():
            if option in options:
                return key, option, reason
    return None


def options_for_new_maps(before: Document, after: Document) -> list[str]:
    """Return the changed options that may have no effect on an existing map."""
    return sorted({option for key in changed_keys(before, after) for option in _changed_options(key, before, after) & _FOR_NEW_MAPS})


def ignored_by_iscsi(before: Document, after: Document, arrays: Arrays) -> IgnoredByIscsi:
    """Return the changed timeouts that software iSCSI ignores, in the defaults or the overrides."""
    settings = set(_new_values(before, after, arrays))
    ignored = {(keyword, value) for keyword, value in settings if _iscsi_ignores(keyword, value)}
    changes_other_sections = bool(set(changed_keys(before, after)) - {DEFAULTS, OVERRIDES})
    is_whole_change = bool(ignored) and ignored == settings and not changes_other_sections
    return IgnoredByIscsi(frozenset(keyword for keyword, _ in ignored), is_whole_change)


def _iscsi_ignores(keyword: str, value: str | None) -> bool:
    if keyword == "fast_io_fail_tmo":
        # multipathd writes only a positive value to the session's `recovery_tmo`.
        return any(same_value(keyword, ignored, value) for ignored in ("off", "0"))
    # A session has no `dev_loss_tmo`. The kernel rejects `eh_deadline` for a driver that cannot reset its host, such as iscsi_tcp.
    return keyword in ("dev_loss_tmo", "eh_deadline")


def _new_values(before: Document, after: Document, arrays: Arrays) -> Iterator[tuple[str, str | None]]:
    """Yield each keyword that changes in the defaults or the overrides, with its new value. None means that it is removed."""
    for option in _changed_options(DEFAULTS, before, after):
        yield option.replace("-", "_"), after.get(DEFAULTS, {}).get(option)
    old, new = _overrides(before), _overrides(after)
    old_settings, new_settings = _effective_settings(old, arrays), _effective_settings(new, arrays)
    added = new_settings - old_settings
    replaced = {path for path, _ in added}
    removed = [(path, None) for path, _ in old_settings - new_settings if path not in replaced]
    for path, value in (*added, *removed):
        if path[-2:] != ("protocol", "type"):  # it only selects the paths for the section's timeouts
            yield path[-1], value


def _effective_settings(overrides: Statement, arrays: Arrays) -> set[tuple[tuple[str, ...], str]]:
    """Return the settings like `_settings`, but with the device sections replaced by their result for each known array."""
    settings = {(path, value) for path, value in _settings(overrides) if not _is_array_setting(path)}
    for array in set(arrays.values()):
        settings.update((("devices", *array, keyword), value) for keyword, value in array_settings(overrides, *array).items())
    return settings


def _is_array_setting(path: tuple[str, ...]) -> bool:
    """Return whether `array_settings` accounts for a setting."""
    return path[0] == "devices" and path[-1] not in ("product_blacklist", "revision")


def hardware_handler(document: Document, array: tuple[str, str]) -> str | None:
    """Return the handler that the overrides set for a vendor and product."""
    return array_settings(_overrides(document), *array).get("hardware_handler")


def affected_luns(before: Document, after: Document, arrays: Arrays, ignores: Callable[[str, str], bool]) -> set[str]:
    """Return the LUNs whose multipath settings may change. `arrays` has all LUNs that have a map on some node.

    `ignores(keyword, wwid)` returns whether a default has no effect on a LUN.
    """
    keys = changed_keys(before, after)
    luns = {key.removeprefix(WWID_PREFIX) for key in keys if key.startswith(WWID_PREFIX)}
    configured = {key.removeprefix(WWID_PREFIX): options for key, options in after.items() if key.startswith(WWID_PREFIX)}
    for option in _changed_options(DEFAULTS, before, after):
        keyword = option.replace("-", "_")
        reached = {wwid for wwid, own in configured.items() if option not in own and "disable" not in own}
        if precedence_of(keyword) is not Precedence.LUNS:
            reached.update(arrays.keys() - configured.keys())
        luns.update(wwid for wwid in reached if not ignores(keyword, wwid))
    if OVERRIDES in keys:
        luns.update(_overridden_luns(_overrides(before), _overrides(after), arrays))
    return luns


def _overridden_luns(old: Statement, new: Statement, arrays: Arrays) -> list[str]:
    """Return the LUNs of the arrays whose device sections differ, or all LUNs if anything else differs."""
    for path, _ in set(_settings(old)) ^ set(_settings(new)):
        if not _is_array_setting(path):
            return list(arrays)
    changed = {array for array in set(arrays.values()) if array_settings(old, *array) != array_settings(new, *array)}
    return [wwid for wwid, array in arrays.items() if array in changed]


def _changed_options(key: str, before: Document, after: Document) -> set[str]:
    if key == OVERRIDES:
        return {path[-1].replace("_", "-") for path, _ in set(_settings(_overrides(before))) ^ set(_settings(_overrides(after)))}
    return {option for option, _ in before.get(key, {}).items() ^ after.get(key, {}).items()}


def _overrides(document: Document) -> Statement:
    return read_conf(document.get(OVERRIDES, {}).get("text", ""))


def _settings(section: Statement, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], str]]:
    """Yield each value, after the names of its sections and its keyword."""
    for child in section.children:
        if child.value is None:
            yield from _settings(child, (*path, child.keyword))
        else:
            yield (*path, child.keyword), child.value

"""Resolution of the LUN names in a write to WWIDs, which is the form in which they are stored."""

from collections.abc import Mapping

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.lun_names import lun_names
from apply.config.lun_names import LunNames
from apply.options.lookup import storage_scope
from apply.options.option import Scope
from apply.options.values import split_list
from store.document import STORAGE_PREFIX, Document, Options
from store.errors import UsageError


def headers_by_wwid(document: Document, view: ClusterView) -> dict[str, Options]:
    """Return the document with each LUN section keyed by its WWID. A key that is already stored with the same spelling is kept.

    Raises UsageError if two sections refer to the same LUN.
    """
    names = lun_names(view)
    result: dict[str, Options] = {}
    origin: dict[str, str] = {}
    for key, options in document.items():
        resolved = names.resolve_key(key)
        if resolved in result:
            raise UsageError(f"{origin[resolved]} and {key} are the same LUN", code="bad-wwid", hint="Remove one of the two sections")
        result[resolved], origin[resolved] = options, key
    return result


def line_numbers_by_wwid(lines: Mapping[tuple[str, str], int], view: ClusterView) -> dict[tuple[str, str], int]:
    """Return the line numbers of a text's sections and options, with each LUN keyed by its WWID."""
    names = lun_names(view)
    resolved = {key: names.resolve_key(key) for key in {key for key, _ in lines}}
    return {(resolved[key], option): line for (key, option), line in lines.items()}


def storages_by_wwid(changes: Mapping[str, Options | None], view: ClusterView) -> dict[str, Options | None]:
    """Return the changes with LUN names replaced by WWIDs in the `base` and `wwids` options of storages.

    Raises UsageError if a name matches more than one LUN.
    """
    result = dict(changes)
    current = view.config.document
    names: LunNames | None = None
    for key, options in changes.items():
        if options is None or not key.startswith(STORAGE_PREFIX) or not {"base", "wwids"} & options.keys():
            continue
        before = current.get(key, {})
        names = names or lun_names(view, {**current, **{k: v for k, v in changes.items() if v is not None}})
        resolved = dict(options)
        if "wwids" in resolved and resolved["wwids"] != before.get("wwids"):
            resolved["wwids"] = ",".join(names.resolve_existing(name, writing=True) for name in split_list(resolved["wwids"]))
        storage, colon, volume = resolved.get("base", "").partition(":")
        base_storage = changes.get(STORAGE_PREFIX + storage) or current.get(STORAGE_PREFIX + storage) or {}
        provides_maps = storage_scope(base_storage.get("type", "")) not in (None, Scope.LVM)
        if colon and volume and provides_maps and resolved["base"] != before.get("base"):
            resolved["base"] = f"{storage}:{names.resolve_existing(volume, writing=True)}"
        result[key] = resolved
    return result

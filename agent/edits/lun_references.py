"""What a write says of LUNs by whatever name, as it is stored: each by its WWID."""

from collections.abc import Mapping

from agent.view.cluster_view import Picture
from agent.view.lun_names import lun_names
from apply.config.lun_names import LunNames
from apply.options.lookup import storage_scope
from apply.options.option import Scope
from apply.options.values import split_list
from store.document import STORAGE_PREFIX, Document, Options
from store.errors import UsageError


def headers_by_wwid(document: Document, picture: Picture) -> dict[str, Options]:
    """A whole document with each LUN under its WWID; what is stored under the same letters stays. UsageError for one LUN twice."""
    names = lun_names(picture)
    result: dict[str, Options] = {}
    origin: dict[str, str] = {}
    for key, options in document.items():
        named = names.key_in_document(key)
        if named in result:
            raise UsageError(f"{origin[named]} and {key} are the same LUN: keep one of them", code="bad-wwid")
        result[named], origin[named] = options, key
    return result


def places_by_wwid(places: Mapping[tuple[str, str], int], picture: Picture) -> dict[tuple[str, str], int]:
    """The lines of a text's sections and options, with each LUN under its WWID."""
    names = lun_names(picture)
    named = {key: names.key_in_document(key) for key in {key for key, _ in places}}
    return {(named[key], option): line for (key, option), line in places.items()}


def storages_by_wwid(changes: Mapping[str, Options | None], picture: Picture) -> dict[str, Options | None]:
    """The changes with the LUNs in `base` and `wwids` of their storages by WWID. UsageError for a name that more than one LUN has."""
    result = dict(changes)
    present = picture.config.document
    names: LunNames | None = None
    for key, options in changes.items():
        if options is None or not key.startswith(STORAGE_PREFIX) or not {"base", "wwids"} & options.keys():
            continue
        before = present.get(key, {})
        names = names or lun_names(picture, {**present, **{k: v for k, v in changes.items() if v is not None}})
        told = dict(options)
        if "wwids" in told and told["wwids"] != before.get("wwids"):
            told["wwids"] = ",".join(names.existing(name, writing=True) for name in split_list(told["wwids"]))
        storage, colon, volume = told.get("base", "").partition(":")
        under = changes.get(STORAGE_PREFIX + storage) or present.get(STORAGE_PREFIX + storage) or {}
        of_maps = storage_scope(under.get("type", "")) not in (None, Scope.LVM)
        if colon and volume and of_maps and told["base"] != before.get("base"):
            told["base"] = f"{storage}:{names.existing(volume, writing=True)}"
        result[key] = told
    return result

"""API operations that read and change single entries of the configuration: the defaults, LUNs and storages."""

from collections.abc import Callable
from typing import Annotated

import msgspec
from msgspec import Meta
from starlette.requests import Request

from agent.api.config_write import TRIAL_QUERY, ConfigWrite
from agent.api.operations.config import section_json, versioned_response
from agent.api.requests import (
    JsonResponse,
    OptionValues,
    ReasonText,
    body_as,
    etag_header,
    if_match_digest,
    json_response,
    request_reason,
)
from agent.api.routes import DRY_RUN, DRY_RUN_REASON, PREVIEW_QUERY, WRITE, Operation
from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.queries.lun_names import lun_names
from agent.edits.lun_references import storages_by_wwid
from agent.edits.write_errors import EditRejected
from agent.edits.writer import ChangeFunction, ExpectedDigests
from agent.node import Node
from agent.responses.config import (
    DefaultsJson,
    LunConfigJson,
    LunConfigsJson,
    LunSectionJson,
    SectionJson,
    StorageConfigJson,
    StorageConfigsJson,
)
from agent.responses.writes import WriteJson
from apply.config.checks.validate import canonical_document
from apply.options.lookup import storage_scope
from apply.options.normalize import normalize_option_name, option_texts
from apply.options.option import Scope
from apply.options.tables import OPTION_TABLES
from store.codes.finding import finding_at
from store.document import DEFAULTS, STORAGE_PREFIX, WWID_PREFIX, Document, Options, is_config_key
from store.errors import UsageError
from store.limits import limit


class PatchBody(msgspec.Struct, forbid_unknown_fields=True):
    """A change to one section. Options that are not listed are kept."""

    set: OptionValues = {}
    delete: list[str] = []
    reason: ReasonText = ""


class LunBody(msgspec.Struct, forbid_unknown_fields=True):
    """A new LUN. The LUNs in `more_wwids` are added in the same change, with the same options."""

    wwid: str
    options: OptionValues = {}
    reason: ReasonText = ""
    more_wwids: Annotated[list[str], Meta(max_length=limit("wwid_sections"))] = []


class StorageBody(msgspec.Struct, forbid_unknown_fields=True):
    """A new storage."""

    id: str
    type: str
    options: OptionValues = {}
    reason: ReasonText = ""


class ChangeBody(msgspec.Struct, forbid_unknown_fields=True):
    """The part of a change that affects one section. `remove` deletes the section. With `new`, it must not exist under any name."""

    key: str
    set: OptionValues = {}
    delete: list[str] = []
    remove: bool = False
    new: bool = False


class EditBody(msgspec.Struct, forbid_unknown_fields=True):
    """A change to several sections, applied atomically."""

    changes: Annotated[list[ChangeBody], Meta(max_length=limit("edit_keys"))]
    reason: ReasonText = ""


async def post_edits(node: Node, request: Request) -> JsonResponse[WriteJson]:
    digest = if_match_digest(request)
    body = await body_as(request, EditBody)

    def compute_changes(document: Document) -> dict[str, Options | None]:
        changes: dict[str, Options | None] = {}
        for change in body.changes:
            key = _config_key(node, change)
            if key in changes and not (change.remove and changes[key] is None):  # two names may refer to the same LUN
                raise UsageError(f"changes: {key} is specified twice", code="malformed")
            if change.remove:
                _require_entry(document, key)
                changes[key] = None
            elif change.new and key in document:
                message = "{section} already exists as {existing}"
                raise EditRejected([finding_at("there-already", change.key, message, section=change.key[:200], existing=key)])
            else:
                changes[key] = _patched(document.get(key), key, change.set, change.delete)
        return changes

    return await _write_change(node, request, compute_changes, digest, body.reason)


async def get_defaults(node: Node, _: Request) -> JsonResponse[DefaultsJson]:
    config = node.view.config
    return versioned_response({"digest": config.digest, "options": dict(config.document.get(DEFAULTS, {}))})


async def patch_defaults(node: Node, request: Request) -> JsonResponse[WriteJson]:
    digest = if_match_digest(request)
    body = await body_as(request, PatchBody)

    def change(document: Document) -> dict[str, Options | None]:
        return {DEFAULTS: _patched(document.get(DEFAULTS, {}), DEFAULTS, body.set, body.delete) or None}

    return await _write_change(node, request, change, digest, body.reason)


async def get_wwids(node: Node, _: Request) -> JsonResponse[LunConfigsJson]:
    config = node.view.config
    return versioned_response({"digest": config.digest, "wwids": [_lun_json(key, config) for key in _keys(config, WWID_PREFIX)]})


async def get_wwid(node: Node, request: Request) -> JsonResponse[LunConfigJson]:
    config, key = node.view.config, _lun_key(node, request.path_params["wwid"], writing=False)
    return versioned_response({"digest": config.digest, **_lun_json(key, config)})


async def post_wwid(node: Node, request: Request) -> JsonResponse[WriteJson]:
    digest = if_match_digest(request)
    body = await body_as(request, LunBody)

    def added(document: Document) -> dict[str, Options | None]:
        names = lun_names(node.view)
        keys = [WWID_PREFIX + names.resolve_new(text) for text in (body.wwid, *body.more_wwids)]
        return {key: _new_options(node, document, key, option_texts(body.options)) for key in keys}

    return await _write_change(node, request, added, digest, body.reason)


async def patch_wwid(node: Node, request: Request) -> JsonResponse[WriteJson]:
    return await _patch(node, request, lambda: _lun_key(node, request.path_params["wwid"]))


async def delete_wwid(node: Node, request: Request) -> JsonResponse[WriteJson]:
    return await _delete(node, request, lambda: _lun_key(node, request.path_params["wwid"]))


def _lun_key(node: Node, text: str, *, writing: bool = True) -> str:
    """Return the key of the LUN with this WWID or other name. Raises UsageError `not-found` if it is not on the allow-list."""
    if WWID_PREFIX + text in node.view.config.document:  # an exact section name takes precedence over all other names
        return WWID_PREFIX + text
    names = lun_names(node.view)
    wwid = names.resolve_existing(text, writing=writing)
    if WWID_PREFIX + wwid in node.view.config.document:
        return WWID_PREFIX + wwid
    hint = f"The LUN is visible. {names.unconfigured_hint(wwid)}" if wwid in names.visible else names.hint(text)
    raise _not_allow_listed(wwid, hint)


async def get_storages_config(node: Node, _: Request) -> JsonResponse[StorageConfigsJson]:
    config = node.view.config
    return versioned_response({"digest": config.digest, "storages": [_storage_json(key, config) for key in _keys(config, STORAGE_PREFIX)]})


async def get_storage_config(node: Node, request: Request) -> JsonResponse[StorageConfigJson]:
    config, key = node.view.config, STORAGE_PREFIX + request.path_params["id"]
    _require_entry(config.document, key)
    return versioned_response({"digest": config.digest, **_storage_json(key, config)})


async def post_storage(node: Node, request: Request) -> JsonResponse[WriteJson]:
    digest = if_match_digest(request)
    body = await body_as(request, StorageBody)
    key = STORAGE_PREFIX + body.id

    def change(document: Document) -> dict[str, Options | None]:
        return {key: _new_options(node, document, key, {"type": body.type.lower()} | option_texts(body.options))}

    return await _write_change(node, request, change, digest, body.reason)


async def patch_storage(node: Node, request: Request) -> JsonResponse[WriteJson]:
    return await _patch(node, request, lambda: STORAGE_PREFIX + request.path_params["id"])


async def delete_storage(node: Node, request: Request) -> JsonResponse[WriteJson]:
    return await _delete(node, request, lambda: STORAGE_PREFIX + request.path_params["id"])


async def _patch(node: Node, request: Request, key_of: Callable[[], str]) -> JsonResponse[WriteJson]:
    """Patch one entry. `key_of()` is evaluated in the state that the write is based on."""
    digest = if_match_digest(request)
    body = await body_as(request, PatchBody)

    def patched(document: Document) -> dict[str, Options | None]:
        key = key_of()
        return {key: _patched(_require_entry(document, key), key, body.set, body.delete)}

    return await _write_change(node, request, patched, digest, body.reason)


async def _delete(node: Node, request: Request, key_of: Callable[[], str]) -> JsonResponse[WriteJson]:
    digest = if_match_digest(request)

    def removed(document: Document) -> dict[str, Options | None]:
        key = key_of()
        _require_entry(document, key)
        return {key: None}

    return await _write_change(node, request, removed, digest, request_reason(request))


async def _write_change(node: Node, request: Request, change: ChangeFunction, digest: str, reason: str) -> JsonResponse[WriteJson]:
    """Write the changes that `change` computes from the document with this digest, and return the response."""
    write = ConfigWrite(node, request)
    result = await node.writer.change(change, ExpectedDigests(config=digest), reason=reason, dry_run=write.dry_run, trial=write.trial)
    return json_response(await write.json(result), etag_header(result.digest))


def _lun_json(key: str, config: ConfigView) -> LunSectionJson:
    return {"wwid": key.removeprefix(WWID_PREFIX), "options": dict(config.document[key])}


def _storage_json(key: str, config: ConfigView) -> SectionJson:
    section = section_json(key, config.document[key])
    return {"id": section["id"], "type": section["type"], "options": section["options"]}


def _keys(config: ConfigView, prefix: str) -> list[str]:
    return sorted(key for key in config.document if key.startswith(prefix))


def _config_key(node: Node, change: ChangeBody) -> str:
    """Return the key that a change refers to, with a LUN's name resolved to its WWID."""
    if not is_config_key(change.key):
        raise UsageError(f"invalid key {change.key[:80]!r}: expected `defaults`, `wwid/<WWID>` or `storage/<id>`", code="malformed")
    if not change.key.startswith(WWID_PREFIX) or change.key in node.view.config.document:
        return change.key
    text = change.key.removeprefix(WWID_PREFIX)
    return _lun_key(node, text) if change.remove else WWID_PREFIX + lun_names(node.view).resolve_new(text)


def _require_entry(document: Document, key: str) -> Options:
    if key in document:
        return document[key]
    if key.startswith(WWID_PREFIX):
        raise _not_allow_listed(key.removeprefix(WWID_PREFIX), "Run `pathmesh lun ls` to list the configured LUNs")
    if key.startswith(STORAGE_PREFIX):
        raise UsageError(
            f"no storage named {key.removeprefix(STORAGE_PREFIX)[:80]!r}",
            code="not-found",
            hint="Run `pathmesh storage ls` to list the storages",
        )
    raise UsageError(f"section {key} is not in the configuration", code="not-found")


def _not_allow_listed(wwid: str, hint: str) -> UsageError:
    return UsageError(f"LUN {wwid[:140]} is not in the configuration", code="not-found", hint=hint)


def _new_options(node: Node, document: Document, key: str, options: Options) -> Options:
    """Return the options of a new section. Raises UsageError `exists` if the section exists with options that are not equivalent."""
    if key in document and canonical_document({key: storages_by_wwid({key: options}, node.view)[key] or {}}).get(key) != document[key]:
        kind, _, name = key.partition("/")
        message = f"LUN {name} is already configured" if kind == "wwid" else f"storage {name!r} is already configured"
        raise UsageError(f"{message} with different options", code="exists", hint="Use PATCH with `set` to change the options")
    return options


def _patched(options: Options | None, key: str, set_: OptionValues, delete: list[str]) -> dict[str, str]:
    result = dict(options or {})
    for name in delete:
        if result.pop(name if name in result else normalize_option_name(name), None) is None and not _supports_option(options, key, name):
            raise UsageError(f"{key}: option {name!r} is not set", code="not-found")
    result.update(option_texts(set_))
    return result


def _supports_option(options: Options | None, key: str, name: str) -> bool:
    """Return whether the section exists and supports this option. Deleting an unset option is allowed, but a typo is an error."""
    if options is None:
        return False
    scope = storage_scope(options.get("type", "")) if key.startswith(STORAGE_PREFIX) else Scope(key.partition("/")[0])
    return scope is not None and normalize_option_name(name) in OPTION_TABLES[scope]


_QUERY = DRY_RUN + TRIAL_QUERY
_DELETE_QUERY = DRY_RUN_REASON + TRIAL_QUERY
OPERATIONS = (
    Operation(
        "POST",
        "/v1/config/edits",
        post_edits,
        "Modify several sections in one change",
        WRITE,
        EditBody,
        digest=True,
        query=_QUERY + PREVIEW_QUERY,
    ),
    Operation("GET", "/v1/config/defaults", get_defaults, "The default options"),
    Operation("PATCH", "/v1/config/defaults", patch_defaults, "Change the default options", WRITE, PatchBody, digest=True, query=_QUERY),
    Operation("GET", "/v1/config/wwids", get_wwids, "The configured LUNs"),
    Operation("POST", "/v1/config/wwids", post_wwid, "Add a LUN to the configuration", WRITE, LunBody, digest=True, query=_QUERY),
    Operation("GET", "/v1/config/wwids/{wwid}", get_wwid, "One LUN's options"),
    Operation("PATCH", "/v1/config/wwids/{wwid}", patch_wwid, "Change a LUN's options", WRITE, PatchBody, digest=True, query=_QUERY),
    Operation(
        "DELETE", "/v1/config/wwids/{wwid}", delete_wwid, "Remove a LUN from the configuration", WRITE, digest=True, query=_DELETE_QUERY
    ),
    Operation("GET", "/v1/config/storages", get_storages_config, "The options of all storages"),
    Operation("POST", "/v1/config/storages", post_storage, "Add a storage", WRITE, StorageBody, digest=True, query=_QUERY),
    Operation("GET", "/v1/config/storages/{id}", get_storage_config, "One storage's options"),
    Operation(
        "PATCH", "/v1/config/storages/{id}", patch_storage, "Change a storage's options", WRITE, PatchBody, digest=True, query=_QUERY
    ),
    Operation("DELETE", "/v1/config/storages/{id}", delete_storage, "Remove a storage", WRITE, digest=True, query=_DELETE_QUERY),
)

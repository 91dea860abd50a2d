"""The typed model of a configuration document: the settings to render, the expectations for health, and the document's problems.

Every node builds the same model from the same document. Concurrent edits can produce a document that no single edit could, such as
two LUNs with one alias or a storage whose base was removed. The conflicting parts are then omitted and reported as problems, and
everything else applies. The rules for this depend only on the document and the order of its edits.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from sys import intern
from typing import Literal

from apply.config.message_aliases import section_finding
from apply.config.option_conflicts import check_option_conflicts
from apply.options.lookup import STORAGE_TYPES, check_option, conf_value, section_scope, storage_scope
from apply.options.option import Scope
from apply.options.tables import OPTION_TABLES, STORAGE_TYPE_INFO
from apply.options.values import STORAGE_ID, split_list
from apply.options.wwid import check_wwid, is_namespace_wwid
from apply.syntax import overrides as overrides_text
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.document import DEFAULTS, OVERRIDES, STORAGE_PREFIX, WWID_PREFIX, Document, Options
from store.errors import UsageError
from store.replica.feature_level import FIRST_LEVEL

ExpectedPaths = int | Literal["auto", "none"]
_error = partial(section_finding, severity=Severity.ERROR)
EditOrder = Mapping[str, tuple[int, bytes]]
_EARLIEST = (-1, b"")
_MAP_TYPES = frozenset(scope for scope, info in STORAGE_TYPE_INFO.items() if info.offers_maps)


@dataclass(frozen=True)
class PathmeshDefaults:
    """The options of `defaults` that only Pathmesh interprets and that are not rendered."""

    min_paths: int = 2
    expected_paths: ExpectedPaths = "auto"
    learn_window_seconds: int = 600
    forget_after_days: int = 0
    """0 = never."""
    comment: str = ""


@dataclass(frozen=True)
class Lun:
    """One LUN. `options` contains its multipath.conf values by keyword, except for the alias."""

    wwid: str
    alias: str | None = None
    enabled: bool = True
    options: Mapping[str, str] = field(default_factory=dict)
    nodes: frozenset[str] | None = None
    """Set manually instead of being derived from storages."""
    expected_paths: ExpectedPaths = "auto"
    """auto = inherited from `defaults`."""
    min_paths: int | None = None
    """None = inherited from `defaults`."""
    comment: str = ""
    configured: bool = True
    """False for a LUN that only Proxmox VE lists. Such a LUN occurs only in the models of `apply.config.proxmox_luns`."""
    proxmox_paths: int = 0
    """The LUN's `paths-expected` in Proxmox VE, or 0."""


@dataclass(frozen=True)
class Storage:
    """One storage. Its options are in canonical form, or verbatim if this version does not know its type."""

    id: str
    type: str
    enabled: bool = True
    nodes: frozenset[str] | None = None
    """None = all members."""
    base: tuple[str, str] | None = None
    """The storage ID and the volume that this storage depends on."""
    wwids: frozenset[str] | None = None
    """The LUNs of a storage whose volumes are maps; None = all."""
    options: Mapping[str, str] = field(default_factory=dict)

    @property
    def offers_maps(self) -> bool:
        """Whether its volumes are multipath maps."""
        return self.type in _MAP_TYPES or (self.type == Scope.ISCSI and self.options.get("multipath") == "1")

    @property
    def offers_namespaces(self) -> bool:
        """Whether its volumes are namespaces of native NVMe multipath, which are never configured as LUNs."""
        return self.type == Scope.NVMEOF

    def exposes(self, wwid: str) -> bool:
        """Return whether this storage's volumes are maps and the LUN is one of them."""
        return self.offers_maps and (self.wwids is None or wwid in self.wwids)


@dataclass(frozen=True)
class Model:
    """The interpretation of a document. `defaults` contains multipath.conf values by keyword."""

    defaults: Mapping[str, str] = field(default_factory=dict)
    settings: PathmeshDefaults = field(default_factory=PathmeshDefaults)
    luns: Mapping[str, Lun] = field(default_factory=dict)
    storages: Mapping[str, Storage] = field(default_factory=dict)
    overrides: str = ""
    """The text of the overrides, or "" if there is none or it has errors."""
    overrides_invalid: bool = False
    """Whether the text has errors. If so, each host keeps its current overrides."""
    problems: tuple[Finding, ...] = ()
    empty: bool = True
    """Whether the document requires nothing of a host: it has no defaults, enabled LUN or overrides. Storages do not count."""
    order_dependent: bool = False
    """Whether the same document with another order of edits may produce a different model."""
    level: int = FIRST_LEVEL
    """The cluster's feature level, which determines how the model is rendered."""

    @cached_property
    def configured_wwids(self) -> frozenset[str]:
        """The WWIDs of all LUNs except those that only Proxmox VE lists."""
        return frozenset([wwid for wwid, lun in self.luns.items() if lun.configured])

    @cached_property
    def enabled_wwids(self) -> frozenset[str]:
        """The WWIDs that may become maps: those of the enabled LUNs."""
        return frozenset([wwid for wwid, lun in self.luns.items() if lun.enabled])

    def base_namespace(self, storage: Storage) -> str:
        """Return the WWID of a storage's base if that is a native NVMe namespace, or else ""."""
        base = self.storages.get(storage.base[0]) if storage.base is not None else None
        return storage.base[1] if storage.base is not None and base is not None and base.offers_namespaces else ""

    def alias_or_wwid(self, wwid: str) -> str:
        """Return the short name of a LUN, which is also valid as a command argument."""
        lun = self.luns.get(wwid)
        return lun.alias if lun is not None and lun.alias else wwid

    def name_of(self, wwid: str) -> str:
        """Return the display name of a LUN: its alias, if it has one, and its WWID."""
        lun = self.luns.get(wwid)
        return f"{lun.alias} ({wwid})" if lun is not None and lun.alias else wwid


def build_model(document: Document, order: EditOrder, level: int = FIRST_LEVEL, reusable: Mapping[str, Lun] | None = None) -> Model:
    """Build the model of a document. This never raises.

    `order` gives the (Lamport time, actor) of each key's value. Of two LUNs with the same alias, the one with the smaller order
    keeps it. A key that is not in `order` sorts first. `level` is the cluster's feature level. `reusable` contains further LUNs, by
    WWID, that are known to have no problem and no name clash in this document.
    """
    problems: list[Finding] = []
    sections: dict[str, dict[str, str]] = {}
    for key in sorted(document):
        scope = _scope(key, document[key], problems)
        if scope is not None:
            sections[key] = _valid_options(key, scope, document[key], problems)
        elif _is_opaque_storage(key, document[key]):
            sections[key] = dict(document[key])
    luns, by_order = _build_luns(sections, order, problems)
    if reusable:
        luns = dict(sorted({**reusable, **luns}.items()))
    written = [_build_storage(key, options) for key, options in sections.items() if key.startswith(STORAGE_PREFIX)]
    storages = _without_broken_bases({storage.id: storage for storage in written}, problems)
    problems += _check_references(storages, luns)
    text = document.get(OVERRIDES, {}).get("text", "")
    errors = [problem for problem in overrides_text.check_overrides_text(text) if problem.severity is Severity.ERROR] if text else []
    problems += errors or overrides_text.check_new_overrides(text, Severity.WARNING)
    return Model(
        defaults=_rendered_options(Scope.DEFAULTS, sections.get(DEFAULTS, {})),
        settings=_build_settings(sections.get(DEFAULTS, {})),
        luns=luns,
        storages=storages,
        overrides="" if errors else text,
        overrides_invalid=bool(errors),
        problems=tuple(problems),
        empty=DEFAULTS not in document and not text and not any(lun.enabled for lun in luns.values()),
        order_dependent=by_order,
        level=level,
    )


def _scope(key: str, options: Options, problems: list[Finding]) -> Scope | None:
    """Return the scope of a section. For a section that this version cannot interpret, add a problem and return None."""
    if key.startswith(WWID_PREFIX):
        try:
            check_wwid(key.removeprefix(WWID_PREFIX))
        except UsageError as error:
            problems.append(finding_at(error.code, key, error.message, hint=error.hint))
            return None
    elif key.startswith(STORAGE_PREFIX):
        return _storage_scope(key, options, problems)
    elif key not in (DEFAULTS, OVERRIDES):
        message = "this version of Pathmesh does not support the section {section!r}"
        problems.append(finding_at("unknown-section", key, message, severity=Severity.WARNING, section=key))
    return section_scope(key, options)


def _storage_scope(key: str, options: Options, problems: list[Finding]) -> Scope | None:
    name, kind = key.removeprefix(STORAGE_PREFIX), options.get("type", "")
    if not STORAGE_ID.fullmatch(name):
        verb = "is too short for" if len(name) < 2 else "cannot be"
        message = (
            f"{name!r} {verb} a storage ID (use 2 or more letters, digits and . _ -, start with a letter, and end with a letter or digit)"
        )
        problems.append(finding_at("bad-storage-id", key, message))
        return None
    scope = storage_scope(kind)
    if scope is None:
        hint = f"Use one of these types: {', '.join(STORAGE_TYPES)}. A section that a newer version has stored is kept unchanged"
        message = "this version of Pathmesh does not support the storage type {type!r}"
        problems.append(finding_at("unknown-storage-type", key, message, "type", hint, Severity.WARNING, type=kind))
    return scope


def _is_opaque_storage(key: str, options: Options) -> bool:
    """Return whether the section is a storage of a newer version's type. Such a storage still counts as a user of its base."""
    is_known_type = storage_scope(options.get("type", "")) is not None
    return key.startswith(STORAGE_PREFIX) and not is_known_type and bool(STORAGE_ID.fullmatch(key.removeprefix(STORAGE_PREFIX)))


def _valid_options(key: str, scope: Scope, options: Options, problems: list[Finding]) -> dict[str, str]:
    """Return the valid options of a section in canonical form, and add a problem for each invalid or missing one."""
    valid: dict[str, str] = {}
    for name in sorted(options):
        if name == "type" and key.startswith(STORAGE_PREFIX):
            valid[name] = options[name]
            continue
        try:
            valid[name] = check_option(scope, name, options[name])
            if name not in OPTION_TABLES[scope]:
                raise UsageError(f"{name!r} must be spelled {name.replace('_', '-')!r}", code="unknown-option")
        except UsageError as error:
            valid.pop(name, None)
            severity = Severity.WARNING if error.code == "unknown-option" else Severity.ERROR
            problems.append(section_finding(error.code, key, "{error}", name, error.hint, severity, error=error.message))
    for option in OPTION_TABLES[scope].values():
        if option.required and option.name not in options:
            hint = f"Set {option.name} to {option.note}"
            problems.append(_error("missing-option", key, "{setting} is missing", option.name, hint, setting=option.name))
    return valid


def _build_luns(sections: Mapping[str, dict[str, str]], order: EditOrder, problems: list[Finding]) -> tuple[dict[str, Lun], bool]:
    """Return the LUNs by WWID, and whether any of them clashed over a name.

    In a clash, an enabled LUN takes precedence over a disabled one, and otherwise the earlier one wins.
    """
    problem_count = len(problems)
    keys = [key for key in sections if key.startswith(WWID_PREFIX)]
    keys.sort(key=lambda key: ("disable" in sections[key], order.get(key, _EARLIEST), key))
    distinct = _distinct_wwids(keys, problems)
    _drop_bad_aliases(distinct, sections, problems)
    by_order = len(problems) > problem_count
    defaults = sections.get(DEFAULTS, {})
    _drop_conflicting_options(DEFAULTS, defaults, {}, problems)
    for key in sorted(distinct):
        _drop_conflicting_options(key, sections[key], defaults, problems)
    luns = [_build_lun(key, sections[key]) for key in sorted(distinct)]
    return {lun.wwid: lun for lun in luns}, by_order


def _drop_conflicting_options(key: str, options: dict[str, str], defaults: Mapping[str, str], problems: list[Finding]) -> None:
    for problem in check_option_conflicts(key, options, defaults):
        problems.append(problem)
        options.pop(problem.option, None)


def _distinct_wwids(keys: list[str], problems: list[Finding]) -> list[str]:
    """Drop the keys that differ from an earlier one only by case. One of the two is a mistake, but it is unknown which."""
    first_by_lowercase: dict[str, str] = {}
    distinct = []
    for key in keys:
        other = first_by_lowercase.setdefault(key.lower(), key)
        if other == key:
            distinct.append(key)
            continue
        message = "LUN {lun} differs from LUN {other_lun} only in letter case"
        hint = "Remove the LUN that is not visible on any node"
        lun, other_lun = key.removeprefix(WWID_PREFIX), other.removeprefix(WWID_PREFIX)
        problems.append(finding_at("wwid-case", key, message, hint=hint, lun=lun, other_lun=other_lun))
    return distinct


def _drop_bad_aliases(keys: list[str], sections: Mapping[str, dict[str, str]], problems: list[Finding]) -> None:
    wwids = {key.removeprefix(WWID_PREFIX) for key in keys}
    owners: dict[str, str] = {}
    for key in keys:
        alias = sections[key].get("alias")
        if alias is None:
            continue
        if alias in wwids and alias != key.removeprefix(WWID_PREFIX):
            message = "alias {alias!r} is the WWID of another LUN"
            problems.append(_error("alias-is-wwid", key, message, "alias", "Choose another alias", alias=alias))
            del sections[key]["alias"]
        elif owners.setdefault(alias, key) != key:
            message = "alias {alias!r} is already used by LUN {other_lun}"
            owner = owners[alias].removeprefix(WWID_PREFIX)
            problems.append(_error("duplicate-alias", key, message, "alias", "Choose another alias", alias=alias, other_lun=owner))
            del sections[key]["alias"]


def _build_lun(key: str, options: Mapping[str, str]) -> Lun:
    rendered = _rendered_options(Scope.WWID, options)
    alias = rendered.pop("alias", None)
    return Lun(
        wwid=intern(key.removeprefix(WWID_PREFIX)),
        alias=alias and intern(alias),
        enabled=options.get("disable", "0") == "0",
        options=rendered,
        nodes=_names(options.get("nodes")),
        expected_paths=_expected_paths(options.get("expected-paths", "auto")),
        min_paths=int(options["min-paths"]) if "min-paths" in options else None,
        comment=options.get("comment", ""),
    )


def _build_settings(options: Mapping[str, str]) -> PathmeshDefaults:
    builtin = PathmeshDefaults()
    return PathmeshDefaults(
        min_paths=int(options.get("min-paths", builtin.min_paths)),
        expected_paths=_expected_paths(options.get("expected-paths", "auto")),
        learn_window_seconds=int(options.get("learn-window", builtin.learn_window_seconds)),
        forget_after_days=int(options.get("forget-after", builtin.forget_after_days)),
        comment=options.get("comment", ""),
    )


def _expected_paths(value: str) -> ExpectedPaths:
    words: dict[str, ExpectedPaths] = {"auto": "auto", "none": "none"}
    return words[value] if value in words else int(value)


def _rendered_options(scope: Scope, options: Mapping[str, str]) -> dict[str, str]:
    """Return the options that are written to multipath.conf, as values by keyword."""
    table = OPTION_TABLES[scope]
    selected = [(table[name], value) for name, value in sorted(options.items()) if name in table]
    return {option.keyword: conf_value(option, value) for option, value in selected if option.rendered}


def _names(value: str | None) -> frozenset[str] | None:
    return None if value is None else frozenset(split_list(value))


def _build_storage(key: str, options: Mapping[str, str]) -> Storage:
    storage, _, volume = options.get("base", "").partition(":")
    return Storage(
        id=key.removeprefix(STORAGE_PREFIX),
        type=options.get("type", ""),
        enabled=options.get("disable", "0") == "0",
        nodes=_names(options.get("nodes")),
        base=(storage, volume) if storage and volume else None,
        wwids=_names(options.get("wwids")),
        options={name: value for name, value in options.items() if name != "type"},
    )


def _without_broken_bases(storages: Mapping[str, Storage], problems: list[Finding]) -> dict[str, Storage]:
    """Return the storages, with the base removed from each whose base is missing or circular."""
    result: dict[str, Storage] = {}
    for storage in storages.values():
        error = "" if storage.base is None else _base_error(storage, storages)
        if error:
            key = STORAGE_PREFIX + storage.id
            problems.append(_error("broken-base", key, "{error}", "base", error=error))
            storage = replace(storage, base=None)
        result[storage.id] = storage
    return result


def _base_error(storage: Storage, storages: Mapping[str, Storage]) -> str:
    visited = {storage.id}
    current = storage
    while current.base is not None:
        base = storages.get(current.base[0])
        if base is None:
            # Only the storage directly on the missing base gets the error. That error also covers the storages above it.
            return f"its base {current.base[0]!r} does not exist" if current is storage else ""
        if base.id == storage.id:
            return "its chain of base storages is circular"
        if base.id in visited:
            return ""
        visited.add(base.id)
        current = base
    return ""


def _check_references(storages: Mapping[str, Storage], luns: Mapping[str, Lun]) -> Iterator[Finding]:
    """Yield warnings about the LUNs and bases that storages refer to."""
    for storage in storages.values():
        if not storage.enabled:
            continue
        key = STORAGE_PREFIX + storage.id
        for wwid in sorted(storage.wwids or ()):
            if wwid not in luns:
                yield section_finding("unknown-wwid", key, "LUN {lun} is not configured", "wwids", lun=wwid)._replace(value=wwid)
        if storage.base is None:
            continue
        base, volume = storages[storage.base[0]], storage.base[1]
        if not base.enabled:
            message = "its base {base!r} is disabled"
            yield section_finding("broken-base", key, message, "base", base=base.id)
        if base.type == Scope.ISCSI and not base.offers_maps:
            message = "its base {base!r} does not provide multipath maps, because `multipath 1` is not set"
            yield section_finding("broken-base", key, message, "base", base=base.id)
        elif base.offers_namespaces and not is_namespace_wwid(volume):
            message = "its base {base!r} has namespaces, and {lun} is not the WWID of one"
            yield section_finding("broken-base", key, message, "base", base=base.id, lun=volume)
        elif base.offers_maps and not base.exposes(volume):
            message = "its base {base!r} does not provide LUN {lun}"
            yield section_finding("broken-base", key, message, "base", base=base.id, lun=volume)._replace(value=volume)
        elif base.offers_maps and (volume not in luns or not luns[volume].enabled):
            state = "disabled" if volume in luns else "not configured"
            message = "its base LUN {lun} is {state}"
            yield section_finding("unknown-wwid", key, message, "base", lun=volume, state=state)._replace(value=volume)
        if base.nodes is not None and (storage.nodes is None or not storage.nodes <= base.nodes):
            extra_nodes = "all nodes" if storage.nodes is None else ", ".join(sorted(storage.nodes - base.nodes))
            message = "the storage is enabled on {nodes}, but its base {base!r} is not"
            yield section_finding("base-not-on-node", key, message, "nodes", nodes=extra_nodes, base=base.id)

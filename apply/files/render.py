"""Rendering of a model into the drop-ins of /etc/multipath/conf.d, byte-identical on all nodes with the same multipath-tools.

The one exception is the `recheck_wwid` default, which is left out on a host whose own files set that keyword.

The files contain no time stamp, host name or other local data, so an unchanged configuration produces unchanged files. The digest
in the header changes with every edit, even one that is irrelevant to multipathd. Compare the results of `strip_header` to detect
real changes. An installed file keeps its header until its body changes.

Where the options of `defaults` are written depends on the cluster's feature level: see `apply.config.defaults_placement`.
"""

import hashlib
from collections import Counter
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace
from functools import lru_cache
from pathlib import PurePath
from types import MappingProxyType

from apply.config import recheck_wwid
from apply.config.defaults_placement import PlacedDefaults, place_defaults
from apply.config.model import Lun, Model
from apply.files.header import has_marker, strip_header, with_header
from apply.files.line_diff import DiffChunk, unified_chunk_diff
from apply.files.main_file import MainFile
from apply.memo import PerKeyCache, truthy_keys
from apply.options.lookup import spelling_for_version
from apply.options.option import Option, Scope, ToolsVersion
from apply.options.tables import OPTION_TABLES, PINNED
from apply.syntax.incremental_reader import intern_section
from apply.syntax.reader import EMPTY_CONF, Statement, read_conf
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.codes.host import RENDER_UNSUPPORTED_OPTION
from store.document import DEFAULTS, WWID_PREFIX
from store.replica.feature_level import ALL_RELEASES_LEVEL

MAIN_DROP_IN = "90-pathmesh.conf"
OVERRIDES_DROP_IN = "95-pathmesh-overrides.conf"
NAMES_DROP_IN = "00-pathmesh-names.conf"
_EMPTY: Mapping[str, str] = MappingProxyType({})


@dataclass(frozen=True)
class RenderedFile:
    """One file: its bytes and its permissions."""

    content: bytes
    mode: int


@dataclass(frozen=True)
class Rendered:
    """The rendered files by name. A file that should not exist is absent.

    `skipped` reports the options that this host's multipath-tools does not support. `main` and `overrides` are the parsed contents,
    so callers need not parse the files. `with_overrides` is set if the stored overrides have errors. It renders again with the
    host's current overrides text in their place.
    """

    files: Mapping[str, RenderedFile]
    skipped: tuple[Finding, ...]
    main: MainFile = field(default_factory=MainFile)
    overrides: Statement = EMPTY_CONF
    with_overrides: "Callable[[str], Rendered] | None" = field(default=None, compare=False)


def render_drop_ins(
    model: Model, *, digest: str, tools_version: ToolsVersion | None, retained: Mapping[str, str] = _EMPTY, host_files: Collection[str] = ()
) -> Rendered:
    """Return the files that a node should have.

    `digest` identifies the configuration. `tools_version` is the node's release of multipath-tools, which determines the options
    that are omitted or spelled differently. Without it, the newest release is assumed. `retained` gives the map names, by WWID, of
    LUNs that are no longer configured but keep their name and blacklist exception. It is ignored for configured LUNs. `host_files`
    are the texts of the multipath configuration files on the node that Pathmesh does not manage.
    """
    if model.empty and not retained:
        return Rendered({}, ())
    skipped: list[Finding] = []
    main = _build_main_file(model, tools_version, skipped, retained)
    if recheck_wwid.gets_default(model, tools_version, host_files):
        main = replace(main, defaults={**main.defaults, recheck_wwid.KEYWORD: "yes"})
    files = {MAIN_DROP_IN: _file(with_header(main.text(), digest), _contains_reservation_key(model))}
    if model.overrides:
        text = model.overrides if model.overrides.endswith("\n") else model.overrides + "\n"
        files[OVERRIDES_DROP_IN] = _file(with_header(text, digest), "reservation_key" in text)

    def with_overrides(other: str) -> Rendered:
        return render_drop_ins(
            replace(model, overrides=other), digest=digest, tools_version=tools_version, retained=retained, host_files=host_files
        )

    return Rendered(files, tuple(skipped), main, read_conf(model.overrides), with_overrides if model.overrides_invalid else None)


def keeping_overrides(rendered: Rendered, verified: RenderedFile | None) -> Rendered:
    """Return `rendered` with the host's `verified` overrides file retained if the stored overrides have errors."""
    if rendered.with_overrides is None or verified is None or not has_marker(verified.content):
        return rendered
    return rendered.with_overrides(strip_header(verified.content).decode("utf-8", "replace"))


def rendered_text(file: RenderedFile | None) -> str:
    """Return the text of a file, or "" if there is no file."""
    return file.content.decode("utf-8", "replace") if file else ""


def _file(content: bytes, secret: bool) -> RenderedFile:
    return RenderedFile(content, 0o600 if secret else 0o644)


_has_key_cache: PerKeyCache[Lun, bool] = PerKeyCache(lambda lun: lun.enabled and "reservation_key" in lun.options)


def _contains_reservation_key(model: Model) -> bool:
    return "reservation_key" in model.defaults or any(_has_key_cache(model.luns).values())


def _build_main_file(model: Model, version: ToolsVersion | None, skipped: list[Finding], retained: Mapping[str, str]) -> MainFile:
    defaults: Mapping[str, str] = {}
    placed = PlacedDefaults()
    if not model.empty:
        pinned = {name.replace("-", "_"): value for name, value in PINNED.items()}
        placed = place_defaults(model, _supported_options(DEFAULTS, Scope.DEFAULTS, model.level, model.defaults, version, skipped))
        defaults = {**placed.defaults, **pinned}
    luns: dict[str, Mapping[str, str]] = {
        wwid: {"wwid": wwid} | ({} if name == wwid else {"alias": name}) for wwid, name in retained.items()
    }
    sections, left_out = _lun_caches(version, model.level, tuple(placed.luns.items()))
    lun_sections = sections(model.luns)
    luns.update(
        lun_sections
        if len(model.enabled_wwids) == len(lun_sections)
        else {wwid: section for wwid, section in lun_sections.items() if section}
    )
    problems = left_out(model.luns)
    skipped.extend(problem for wwid in sorted(truthy_keys(problems)) for problem in problems[wwid])
    return MainFile(defaults, luns, placed.overrides)


@lru_cache(maxsize=2)
def _lun_caches(
    version: ToolsVersion | None, level: int, common: tuple[tuple[str, str], ...]
) -> tuple[PerKeyCache[Lun, Mapping[str, str]], PerKeyCache[Lun, tuple[Finding, ...]]]:
    """Return caches of each LUN's section (empty if disabled) and skipped options. `common` applies unless a LUN overrides it."""

    def render_lun(lun: Lun) -> tuple[Mapping[str, str], tuple[Finding, ...]]:
        if not lun.enabled:
            return _EMPTY, ()
        skipped: list[Finding] = []
        options = _supported_options(WWID_PREFIX + lun.wwid, Scope.WWID, level, lun.options, version, skipped)
        alias = {} if lun.alias is None else {"alias": lun.alias}
        return intern_section({**dict(common), **options, "wwid": lun.wwid, **alias}), tuple(skipped)

    return PerKeyCache(lambda lun: render_lun(lun)[0]), PerKeyCache(lambda lun: render_lun(lun)[1])


_OPTIONS: Mapping[Scope, Mapping[str, Option]] = {
    scope: {option.keyword: option for option in OPTION_TABLES[scope].values()} for scope in (Scope.DEFAULTS, Scope.WWID)
}


_HELD_BACK: Mapping[str, ToolsVersion] = {
    **dict.fromkeys(("eh_deadline", "recheck_wwid"), (0, 8, 8)),
    **dict.fromkeys(("enable_foreign", "marginal_pathgroups"), (0, 8, 4)),
    **dict.fromkeys(("san_path_err_threshold", "san_path_err_forget_rate", "san_path_err_recovery_time"), (0, 8, 0)),
}
"""Options that are omitted at the first feature level for releases before the given one, although those releases support them."""


def _supported_options(
    key: str, scope: Scope, level: int, options: Mapping[str, str], version: ToolsVersion | None, skipped: list[Finding]
) -> dict[str, str]:
    """Return the options in this release's spelling. Unsupported options are omitted and added to `skipped`."""
    result: dict[str, str] = {}
    for keyword, value in sorted(options.items()):
        option = _OPTIONS[scope][keyword]
        spelled = spelling_for_version(option, value, version)
        if spelled is not None and (version is None or level >= ALL_RELEASES_LEVEL or version >= _HELD_BACK.get(keyword, version)):
            result[keyword] = spelled
            continue
        release = ".".join(map(str, version or ()))
        message, needed = f"multipath-tools {release} knows no {option.name} {value}; left out on this node", option.values_since.get(value)
        hint = f"it needs {'.'.join(map(str, max(option.since, needed or option.since)))}"
        if spelled is not None:
            message = f"{option.name} {value} is left out on this node"
            hint = f"`pathmesh cluster level --raise {ALL_RELEASES_LEVEL}` puts it in"
        skipped.append(finding_at(RENDER_UNSUPPORTED_OPTION, key, message, option.name, hint, Severity.WARNING))
    return result


DROP_IN_NAMES = (NAMES_DROP_IN, MAIN_DROP_IN, OVERRIDES_DROP_IN)
"""All managed files in conf.d, in the order in which multipathd reads them. `friendly_names` renders the first."""


def sha256(content: bytes) -> str:
    """Return the hexadecimal hash that identifies the contents of a managed file."""
    return hashlib.sha256(content).hexdigest()


def hashes_of(files: Mapping[str, RenderedFile]) -> dict[str, str]:
    """Return the hash of each file, by name."""
    return {name: sha256(file.content) for name, file in files.items()}


def is_managed(content: bytes, hashes: Collection[str]) -> bool:
    """Return whether a file is exactly as Pathmesh wrote it: it has the marker and one of the given `hashes`."""
    return has_marker(content) and sha256(content) in hashes


def render_diff(conf_dir: PurePath, current: Mapping[str, bytes], rendered: Rendered) -> str:
    """Return the unified diff from the current files to the rendered ones, or "" if nothing would change."""
    parts: list[str] = []
    for name in DROP_IN_NAMES:
        wanted = rendered.files.get(name)
        old = str(conf_dir / name) if name in current else "/dev/null"
        new = str(conf_dir / name) if wanted else "/dev/null"
        parts.extend(unified_chunk_diff(_diff_chunks(current.get(name)), _diff_chunks(wanted.content if wanted else None), old, new))
    return "".join(f"{line}\n" for line in parts)


def _diff_chunks(content: bytes | None) -> list[DiffChunk]:
    """Split a file into diff chunks: one for each LUN's section, keyed by its WWID, and one for every other line."""
    text = "" if content is None else content.decode("utf-8", "replace")
    ends_in_newline = text.endswith("\n") or not text
    lines = text.split("\n")[: -1 if ends_in_newline else None]
    if not ends_in_newline:
        lines[-1] += "\n\\ No newline at end of file"
    chunks: list[DiffChunk] = []
    occurrences: Counter[object] = Counter()
    last_close = max((number for number, line in enumerate(lines) if line == "\t}"), default=-1)
    start = 0
    while start < len(lines):
        end = start + 1
        if lines[start] == "\tmultipath {" and start < last_close:
            end = lines.index("\t}", start) + 1
        key: object = next((line for line in lines[start:end] if end > start + 1 and line.startswith("\t\twwid ")), lines[start])
        occurrences[key] += 1
        chunks.append(DiffChunk((key, occurrences[key]), lines[start:end]))
        start = end
    return chunks

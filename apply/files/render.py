"""Rendering of the configuration into the drop-in files of /etc/multipath/conf.d.

This module only writes keywords. `apply.options.multipath` defines those that users can set, and `apply.syntax.keywords` is the
grammar for reading them.

The files are byte-identical on all nodes with the same multipath-tools.

There are two exceptions. The `recheck_wwid` default is left out on a host whose own files set that keyword. `find_multipaths` is left
out on a host that keeps its own value (`apply.files.find_multipaths`).

The files contain no time stamp, host name or other local data, so an unchanged configuration produces unchanged files. The digest
in the header changes with every edit, even one that is irrelevant to multipathd. Compare the results of `strip_header` to detect
real changes. An installed file keeps its header until its body changes.

Where the options of `defaults` are written depends on the cluster's feature level: see `apply.config.defaults_placement`.
"""

import hashlib
from collections import Counter
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace
from pathlib import PurePath
from types import MappingProxyType
from typing import TYPE_CHECKING

from apply.config import recheck_wwid
from apply.config.backports import usable_backports
from apply.config.defaults_placement import PlacedDefaults, place_defaults
from apply.config.model import Lun, Model
from apply.files.header import has_marker, strip_header, with_body, with_header
from apply.files.main_file import MainFile, lun_section_text
from apply.memo import PerKeyCache, cache_last_call
from apply.options.lookup import spelling_for_version
from apply.options.option import ToolsVersion, format_release
from apply.options.tables import OPTIONS_BY_KEYWORD, PINNED
from apply.syntax.incremental_reader import intern_section
from apply.syntax.reader import EMPTY_CONF, Statement, read_conf
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.codes.host import RENDER_UNSUPPORTED_OPTION
from store.document import DEFAULTS, WWID_PREFIX
from store.replica.feature_level import ALL_RELEASES_LEVEL, BACKPORTS_LEVEL

if TYPE_CHECKING:
    from apply.files.line_diff import DiffChunk

MAIN_DROP_IN = "90-pathmesh.conf"
OVERRIDES_DROP_IN = "95-pathmesh-overrides.conf"
NAMES_DROP_IN = "00-pathmesh-names.conf"
QUEUEING_DROP_IN = "zz-pathmesh-queueing.conf"
FIND_MULTIPATHS = "find_multipaths"
_EMPTY: Mapping[str, str] = MappingProxyType({})
_LunSection = tuple[Mapping[str, str], tuple[Finding, ...]]
"""A LUN's values by keyword (empty if it is disabled), and its skipped options."""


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

    def with_main(self, main: MainFile) -> "Rendered":
        """Return a copy whose main file has these settings. The file keeps its header and its permissions."""
        file = self.files[MAIN_DROP_IN]
        return replace(self, main=main, files={**self.files, MAIN_DROP_IN: replace(file, content=with_body(file.content, main.text()))})


class RenderCache:
    """The results of the previous rendering by LUN, so that the next one renders only the LUNs that changed. Thread-safe."""

    def __init__(self) -> None:
        self.section_cache_for = cache_last_call(_new_section_cache)
        self.text_cache = PerKeyCache(lun_section_text)


def render_drop_ins(
    model: Model,
    *,
    digest: str,
    tools_version: ToolsVersion | None,
    backports: Collection[str] = (),
    retained: Mapping[str, str] = _EMPTY,
    host_files: Collection[str] = (),
    pin_strict: bool = True,
    cache: RenderCache | None = None,
) -> Rendered:
    """Return the files that a node should have.

    `digest` identifies the configuration. `tools_version` is the node's release of multipath-tools, which determines the options
    that are omitted or spelled differently. Without it, the newest release is assumed. `retained` gives the map names, by WWID, of
    LUNs that are no longer configured but keep their name and blacklist exception. It is ignored for configured LUNs. `host_files`
    are the texts of the multipath configuration files on the node that Pathmesh does not manage. Without `pin_strict`,
    `find_multipaths` is left to those files. `backports` are the newer keywords that the node's multipathd supports anyway.
    `cache` does not affect the result.
    """
    if model.empty and not retained:
        return Rendered({}, ())
    skipped: list[Finding] = []
    cache = cache or RenderCache()
    main = _build_main_file(model, tools_version, frozenset(backports), skipped, retained, cache)
    if recheck_wwid.gets_default(model, tools_version, host_files, backports):
        main = replace(main, defaults={**main.defaults, recheck_wwid.KEYWORD: "yes"})
    if not pin_strict:
        main = replace(main, defaults={keyword: value for keyword, value in main.defaults.items() if keyword != FIND_MULTIPATHS})
    has_key = "reservation_key" in model.defaults or any("reservation_key" in lun.options and lun.enabled for lun in model.luns.values())
    files = {MAIN_DROP_IN: _file(with_header(main.text(cache.text_cache), digest), has_key)}
    if model.overrides:
        text = model.overrides if model.overrides.endswith("\n") else model.overrides + "\n"
        files[OVERRIDES_DROP_IN] = _file(with_header(text, digest), "reservation_key" in text)

    def with_overrides(other: str) -> Rendered:
        edited = replace(model, overrides=other)
        return render_drop_ins(
            edited,
            digest=digest,
            tools_version=tools_version,
            backports=backports,
            retained=retained,
            host_files=host_files,
            pin_strict=pin_strict,
            cache=cache,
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


def texts_of(files: Mapping[str, RenderedFile]) -> dict[str, str]:
    """Return the text of each file."""
    return {name: rendered_text(file) for name, file in files.items()}


def _file(content: bytes, secret: bool) -> RenderedFile:
    return RenderedFile(content, 0o600 if secret else 0o644)


def _build_main_file(
    model: Model,
    version: ToolsVersion | None,
    backports: frozenset[str],
    skipped: list[Finding],
    retained: Mapping[str, str],
    cache: RenderCache,
) -> MainFile:
    defaults: Mapping[str, str] = {}
    placed = PlacedDefaults()
    if not model.empty:
        pinned = {name.replace("-", "_"): value for name, value in PINNED.items()}
        placed = place_defaults(model, _supported_options(DEFAULTS, model.level, model.defaults, version, backports, skipped))
        defaults = {**placed.defaults, **pinned}
    luns: dict[str, Mapping[str, str]] = {
        wwid: {"wwid": wwid} | ({} if name == wwid else {"alias": name}) for wwid, name in retained.items()
    }
    sections = cache.section_cache_for(version, backports, model.level, placed.luns)(model.luns)
    luns |= {wwid: section for wwid, (section, _) in sections.items() if section}
    problems = {wwid: left_out for wwid, (_, left_out) in sections.items() if left_out}
    skipped.extend(problem for wwid in sorted(problems) for problem in problems[wwid])
    return MainFile(defaults, luns, placed.overrides)


def _new_section_cache(
    version: ToolsVersion | None, backports: frozenset[str], level: int, common: Mapping[str, str]
) -> PerKeyCache[Lun, _LunSection]:
    """Return an empty cache of the LUNs' sections. `common` applies unless a LUN overrides it."""

    def render_lun(lun: Lun) -> _LunSection:
        if not lun.enabled:
            return _EMPTY, ()
        skipped: list[Finding] = []
        options = _supported_options(WWID_PREFIX + lun.wwid, level, lun.options, version, backports, skipped)
        alias = {} if lun.alias is None else {"alias": lun.alias}
        return intern_section({**common, **options, "wwid": lun.wwid, **alias}), tuple(skipped)

    return PerKeyCache(render_lun)


_LEVEL_1_SINCE: Mapping[str, ToolsVersion] = {
    **dict.fromkeys(("eh_deadline", "recheck_wwid"), (0, 8, 8)),
    **dict.fromkeys(("enable_foreign", "marginal_pathgroups"), (0, 8, 4)),
    **dict.fromkeys(("san_path_err_threshold", "san_path_err_forget_rate", "san_path_err_recovery_time"), (0, 8, 0)),
}
"""Options that are omitted at the first feature level for releases before the given one, although those releases support them."""


def _supported_options(
    key: str, level: int, options: Mapping[str, str], version: ToolsVersion | None, backports: frozenset[str], skipped: list[Finding]
) -> dict[str, str]:
    """Return the options in this release's spelling. Unsupported options are omitted and added to `skipped`."""
    result: dict[str, str] = {}
    for keyword, value in sorted(options.items()):
        option = OPTIONS_BY_KEYWORD[keyword]
        spelled = spelling_for_version(option, value, version, backported=keyword in usable_backports(level, backports))
        if spelled is not None and (version is None or level >= ALL_RELEASES_LEVEL or version >= _LEVEL_1_SINCE.get(keyword, version)):
            result[keyword] = spelled
            continue
        assert version is not None, "the newest release supports every option"
        message = f"multipath-tools {format_release(version)} does not support {option.name} {value}, so the option is omitted on this node"
        hint = f"Upgrade to multipath-tools {format_release(max(option.since, option.values_since.get(value, option.since)))} or later"
        if spelled is not None or keyword in backports:
            message = f"{option.name} {value} is omitted on this node"
            hint = f"To apply the option, run `pathmesh cluster level --raise {BACKPORTS_LEVEL if spelled is None else ALL_RELEASES_LEVEL}`"
        skipped.append(finding_at(RENDER_UNSUPPORTED_OPTION, key, message, option.name, hint, Severity.WARNING))
    return result


DROP_IN_NAMES = (NAMES_DROP_IN, MAIN_DROP_IN, OVERRIDES_DROP_IN, QUEUEING_DROP_IN)
"""All managed files in conf.d, in the order in which multipathd reads them. `friendly_names` and `queueing_file` render the outer two."""
PROTECTING_DROP_INS = (NAMES_DROP_IN, QUEUEING_DROP_IN)
"""The files that protect maps from the others. They are installed first, because any program can make multipathd read the files."""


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
    from apply.files.line_diff import unified_chunk_diff  # imported lazily, because it loads difflib

    parts: list[str] = []
    for name in DROP_IN_NAMES:
        wanted = rendered.files.get(name)
        old = str(conf_dir / name) if name in current else "/dev/null"
        new = str(conf_dir / name) if wanted else "/dev/null"
        parts.extend(unified_chunk_diff(_diff_chunks(current.get(name)), _diff_chunks(wanted.content if wanted else None), old, new))
    return "".join(f"{line}\n" for line in parts)


def _diff_chunks(content: bytes | None) -> "list[DiffChunk]":
    """Split a file into diff chunks: one for each LUN's section, keyed by its WWID, and one for every other line."""
    from apply.files.line_diff import DiffChunk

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

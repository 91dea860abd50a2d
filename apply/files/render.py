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
from apply.config.defaults_placement import Placed, place
from apply.config.model import Lun, Model
from apply.files.header import body, headed, is_ours
from apply.files.line_diff import Piece, unified
from apply.files.main_file import MainFile
from apply.memo import ByKey, found_in
from apply.options.lookup import supported
from apply.options.option import Option, Scope, Version
from apply.options.problems import Problem
from apply.options.tables import PINNED, TABLES
from apply.syntax.incremental_reader import shared
from apply.syntax.reader import NOTHING, Statement, read
from store.codes.entry import Severity
from store.codes.host import RENDER_UNSUPPORTED_OPTION
from store.document import DEFAULTS, WWID_PREFIX
from store.replica.feature_level import TO_ALL_THAT_KNOW

MAIN = "90-pathmesh.conf"
OVERRIDES = "95-pathmesh-overrides.conf"
FRIENDLY = "00-pathmesh-names.conf"
_NOTHING: Mapping[str, str] = MappingProxyType({})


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
    skipped: tuple[Problem, ...]
    main: MainFile = field(default_factory=MainFile)
    overrides: Statement = NOTHING
    with_overrides: "Callable[[str], Rendered] | None" = field(default=None, compare=False)


def render(
    model: Model, *, digest: str, tools_version: Version | None, kept: Mapping[str, str] = _NOTHING, host_files: Collection[str] = ()
) -> Rendered:
    """Return the files that a node should have.

    `digest` identifies the configuration. `tools_version` is the node's release of multipath-tools, which determines the options
    that are omitted or spelled differently. Without it, the newest release is assumed. `retained` gives the map names, by WWID, of
    LUNs that are no longer configured but keep their name and blacklist exception. It is ignored for configured LUNs. `host_files`
    are the texts of the multipath configuration files on the node that Pathmesh does not manage.
    """
    if model.empty and not kept:
        return Rendered({}, ())
    skipped: list[Problem] = []
    main = _main(model, tools_version, skipped, kept)
    if recheck_wwid.gets_default(model, tools_version, host_files):
        main = replace(main, defaults={**main.defaults, recheck_wwid.KEYWORD: "yes"})
    files = {MAIN: _file(headed(main.text(), digest), _holds_key(model))}
    if model.overrides:
        text = model.overrides if model.overrides.endswith("\n") else model.overrides + "\n"
        files[OVERRIDES] = _file(headed(text, digest), "reservation_key" in text)

    def with_overrides(other: str) -> Rendered:
        return render(replace(model, overrides=other), digest=digest, tools_version=tools_version, kept=kept, host_files=host_files)

    return Rendered(files, tuple(skipped), main, read(model.overrides), with_overrides if model.overrides_faulty else None)


def keeping_overrides(rendered: Rendered, verified: RenderedFile | None) -> Rendered:
    """Return `rendered` with the host's `verified` overrides file retained if the stored overrides have errors."""
    if rendered.with_overrides is None or verified is None or not is_ours(verified.content):
        return rendered
    return rendered.with_overrides(body(verified.content).decode("utf-8", "replace"))


def text_of(file: RenderedFile | None) -> str:
    """Return the text of a file, or "" if there is no file."""
    return file.content.decode("utf-8", "replace") if file else ""


def _file(content: bytes, secret: bool) -> RenderedFile:
    return RenderedFile(content, 0o600 if secret else 0o644)


_has_key: ByKey[Lun, bool] = ByKey(lambda lun: lun.enabled and "reservation_key" in lun.options)


def _holds_key(model: Model) -> bool:
    return "reservation_key" in model.defaults or any(_has_key(model.luns).values())


def _main(model: Model, version: Version | None, skipped: list[Problem], kept: Mapping[str, str]) -> MainFile:
    defaults: Mapping[str, str] = {}
    placed = Placed()
    if not model.empty:
        pinned = {name.replace("-", "_"): value for name, value in PINNED.items()}
        placed = place(model, _supported(DEFAULTS, Scope.DEFAULTS, model.level, model.defaults, version, skipped))
        defaults = {**placed.defaults, **pinned}
    luns: dict[str, Mapping[str, str]] = {wwid: {"wwid": wwid} | ({} if name == wwid else {"alias": name}) for wwid, name in kept.items()}
    sections, left_out = _by_lun(version, model.level, tuple(placed.luns.items()))
    lun_sections = sections(model.luns)
    luns.update(
        lun_sections if len(model.enabled) == len(lun_sections) else {wwid: section for wwid, section in lun_sections.items() if section}
    )
    problems = left_out(model.luns)
    skipped.extend(problem for wwid in sorted(found_in(problems)) for problem in problems[wwid])
    return MainFile(defaults, luns, placed.overrides)


@lru_cache(maxsize=2)
def _by_lun(
    version: Version | None, level: int, common: tuple[tuple[str, str], ...]
) -> tuple[ByKey[Lun, Mapping[str, str]], ByKey[Lun, tuple[Problem, ...]]]:
    """Return caches of each LUN's section (empty if disabled) and skipped options. `common` applies unless a LUN overrides it."""

    def render_lun(lun: Lun) -> tuple[Mapping[str, str], tuple[Problem, ...]]:
        if not lun.enabled:
            return _NOTHING, ()
        skipped: list[Problem] = []
        options = _supported(WWID_PREFIX + lun.wwid, Scope.WWID, level, lun.options, version, skipped)
        alias = {} if lun.alias is None else {"alias": lun.alias}
        return shared({**dict(common), **options, "wwid": lun.wwid, **alias}), tuple(skipped)

    return ByKey(lambda lun: render_lun(lun)[0]), ByKey(lambda lun: render_lun(lun)[1])


_OPTIONS: Mapping[Scope, Mapping[str, Option]] = {
    scope: {option.keyword: option for option in TABLES[scope].values()} for scope in (Scope.DEFAULTS, Scope.WWID)
}


_HELD_BACK: Mapping[str, Version] = {
    **dict.fromkeys(("eh_deadline", "recheck_wwid"), (0, 8, 8)),
    **dict.fromkeys(("enable_foreign", "marginal_pathgroups"), (0, 8, 4)),
    **dict.fromkeys(("san_path_err_threshold", "san_path_err_forget_rate", "san_path_err_recovery_time"), (0, 8, 0)),
}
"""Options that are omitted at the first feature level for releases before the given one, although those releases support them."""


def _supported(
    key: str, scope: Scope, level: int, options: Mapping[str, str], version: Version | None, skipped: list[Problem]
) -> dict[str, str]:
    """Return the options in this release's spelling. Unsupported options are omitted and added to `skipped`."""
    result: dict[str, str] = {}
    for keyword, value in sorted(options.items()):
        option = _OPTIONS[scope][keyword]
        spelled = supported(option, value, version)
        if spelled is not None and (version is None or level >= TO_ALL_THAT_KNOW or version >= _HELD_BACK.get(keyword, version)):
            result[keyword] = spelled
            continue
        release = ".".join(map(str, version or ()))
        message, needed = f"multipath-tools {release} knows no {option.name} {value}; left out on this node", option.values_since.get(value)
        hint = f"it needs {'.'.join(map(str, max(option.since, needed or option.since)))}"
        if spelled is not None:
            message = f"{option.name} {value} is left out on this node"
            hint = f"`pathmesh cluster level --raise {TO_ALL_THAT_KNOW}` puts it in"
        skipped.append(Problem(RENDER_UNSUPPORTED_OPTION, key, message, option.name, hint, Severity.WARNING))
    return result


NAMES = (FRIENDLY, MAIN, OVERRIDES)
"""All managed files in conf.d, in the order in which multipathd reads them. `friendly_names` renders the first."""


def sha256(content: bytes) -> str:
    """Return the hexadecimal hash that identifies the contents of a managed file."""
    return hashlib.sha256(content).hexdigest()


def hashes_of(files: Mapping[str, RenderedFile]) -> dict[str, str]:
    """Return the hash of each file, by name."""
    return {name: sha256(file.content) for name, file in files.items()}


def is_managed(content: bytes, known: Collection[str]) -> bool:
    """Return whether a file is exactly as Pathmesh wrote it: it has the marker and one of the given `hashes`."""
    return is_ours(content) and sha256(content) in known


def render_diff(conf_dir: PurePath, current: Mapping[str, bytes], rendered: Rendered) -> str:
    """Return the unified diff from the current files to the rendered ones, or "" if nothing would change."""
    parts: list[str] = []
    for name in NAMES:
        wanted = rendered.files.get(name)
        old = str(conf_dir / name) if name in current else "/dev/null"
        new = str(conf_dir / name) if wanted else "/dev/null"
        parts.extend(unified(_pieces(current.get(name)), _pieces(wanted.content if wanted else None), old, new))
    return "".join(f"{line}\n" for line in parts)


def _pieces(content: bytes | None) -> list[Piece]:
    """Split a file into diff chunks: one for each LUN's section, keyed by its WWID, and one for every other line."""
    text = "" if content is None else content.decode("utf-8", "replace")
    ends_in_newline = text.endswith("\n") or not text
    lines = text.split("\n")[: -1 if ends_in_newline else None]
    if not ends_in_newline:
        lines[-1] += "\n\\ No newline at end of file"
    chunks: list[Piece] = []
    occurrences: Counter[object] = Counter()
    last_close = max((number for number, line in enumerate(lines) if line == "\t}"), default=-1)
    start = 0
    while start < len(lines):
        end = start + 1
        if lines[start] == "\tmultipath {" and start < last_close:
            end = lines.index("\t}", start) + 1
        key: object = next((line for line in lines[start:end] if end > start + 1 and line.startswith("\t\twwid ")), lines[start])
        occurrences[key] += 1
        chunks.append(Piece((key, occurrences[key]), lines[start:end]))
        start = end
    return chunks

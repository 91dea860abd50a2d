"""The reader for the checks that the host's own files work."""

from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path, PurePath

from msgspec import UNSET
from msgspec.structs import replace

from agent.cluster.diagnosis.file_owners import EDITED_FILES
from agent.cluster.view.queries.host_facts import parse_tools_version
from agent.host.readers.source import AuditHost, Source, root_of
from apply.cells.audit.files import FileFacts, FileFault
from apply.config.checks.missed_luns import missed_models, missed_wwids
from apply.files.audit.claimed_disks import claimed_disks
from apply.files.audit.ignored_lines import Dialect, corrections_by_line, ignored_lines, printed_settings
from apply.files.audit.unused_settings import hidden_defaults, unloaded_settings
from apply.files.generated import correction_hint, is_generated_by_proxmox, owner_of
from apply.files.host_paths import HostPaths
from apply.files.other_managers import HEAD_BYTES
from apply.files.render import DROP_IN_NAMES
from apply.multipathd.topology import DaemonSnapshot
from apply.options.option import ToolsVersion
from apply.reconcile.foreign_conf import file_errors
from apply.syntax.keywords import FILE_GRAMMAR
from apply.syntax.reader import Statement, read_conf
from store.codes.advice import Role
from store.codes.precautions import RECONFIGURE
from store.errors import PathmeshError
from store.text_decoding import escape_undecoded_bytes
from store.threads import run_in_thread

MAX_FAULTS = 12
"""How many faults a host reports for each check. With `_MAX_TEXT_CHARS`, this keeps the facts within one cell."""
_MAX_TEXT_CHARS = 500
_MAX_OWNERS = 32
_MAX_PATH_CHARS = 150
_EDIT_OVERRIDES = "For that, edit the output of `pathmesh overrides show`, and save it with `pathmesh overrides set`"
_RELOAD = f"Then {RECONFIGURE}, while all paths are up"


class FileReader:
    """The reader of the multipath files. Without multipathd, it still finds their syntax errors."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host

    async def read(self, requested: bool) -> FileFacts:
        host, daemon, daemon_error = self._host, None, ""
        try:
            daemon = await host.snapshot()
        except PathmeshError as error:
            daemon_error = error.message
        version = parse_tools_version(host.cells.node_facts(host.node).tools_version)
        facts = await run_in_thread(check_files, host.access.paths, daemon, version, daemon_error)
        owners = await run_in_thread(file_owners, host.access.paths, root_of(host))
        return replace(facts, owners=owners or UNSET)


def file_owners(paths: HostPaths, root: Path) -> dict[str, str]:
    """Return the known owners of the files that steps edit, by path. This call blocks."""
    heads = paths.foreign_files()
    for kind in EDITED_FILES:
        for pattern in kind.patterns:
            heads |= {f"/{file.relative_to(root)}": _head(file) for file in sorted(root.glob(pattern))}
    owners = [(path, owner_of(path, head)) for path, head in heads.items() if len(path) <= _MAX_PATH_CHARS]
    known = [(_clean(path), _clean(owner)) for path, owner in owners if owner]
    return dict(known[:_MAX_OWNERS])


def _head(file: Path) -> str:
    try:
        if not file.is_file():  # a masked unit is a link to /dev/null
            return ""
        with file.open(encoding="utf-8", errors="replace") as stream:
            return stream.read(HEAD_BYTES)
    except OSError:
        return ""


def check_files(paths: HostPaths, daemon: DaemonSnapshot | None, version: ToolsVersion | None, daemon_error: str = "") -> FileFacts:
    """Read and check the files. This call blocks."""
    texts, unread = paths.read_all()
    own = {path: text for path, text in texts.items() if not _is_managed(path)}
    unread = [*map(_clean, unread[:MAX_FAULTS])]
    if daemon is None:
        return FileFacts(_limit(_errors(own, Dialect())), unread=unread, daemon_error=daemon_error)
    errors = _limit(_errors(own, Dialect(version, set(printed_settings(daemon.config))))) if own else []
    # A file that could not be read may contain the section that a LUN seems to lack.
    missed = [] if unread else _limit(_missed_settings(texts, daemon, has_errors=bool(errors)))
    return FileFacts(errors, missed, _limit(claimed_disks(daemon.maps.values())), unread)


def _is_managed(path: str) -> bool:
    return PurePath(path).name in DROP_IN_NAMES


def _errors(texts: Mapping[str, str], dialect: Dialect) -> Iterator[FileFault]:
    for path, text in texts.items():
        root = read_conf(text)
        corrections = corrections_by_line(FILE_GRAMMAR, root)
        for error in sorted([*file_errors(text), *ignored_lines(FILE_GRAMMAR, root, dialect)]):
            step = corrections.get(error.line, "Correct or remove the line")
            cure = correction_hint(path) or f"{step}. {_RELOAD}"
            yield FileFault(f"{PurePath(path).name} {error.message}", f"{path}, line {error.line}: {error.message}", cure)


def _missed_settings(texts: Mapping[str, str], daemon: DaemonSnapshot, *, has_errors: bool) -> Iterator[FileFault]:
    roots = {path: read_conf(text) for path, text in texts.items()}
    files = Statement("", None, children=[child for root in roots.values() for child in root.children])
    models = {(lun.vendor, lun.product) for lun in daemon.lun_paths.values() if lun.assembled or len(lun.hcil) > 1}
    # After an error, multipathd may have understood the rest of a file differently.
    unloaded = [] if has_errors else list(unloaded_settings(files, daemon))
    hidden = list(hidden_defaults(files, daemon))
    for path, root in roots.items():
        misses = list(missed_models(root.devices(), files.devices(), models))
        if not _is_managed(path):  # the status reports the other faults of the cluster's configuration
            misses += missed_wwids(root, daemon.lun_paths, files.luns())
            unused = unloaded if is_generated_by_proxmox(path) else [*unloaded, *hidden]
            misses += [miss for miss in unused[: MAX_FAULTS + 1] if _contains(root, miss.statement)]
        ending = _EDIT_OVERRIDES if _is_managed(path) else correction_hint(path) or _RELOAD
        for miss in misses:
            yield FileFault(miss.message, f"{path}, line {miss.statement.line}: {miss.message}", f"{miss.hint}. {ending}")


def _contains(section: Statement, statement: Statement) -> bool:
    return section is statement or any(_contains(child, statement) for child in section.children)


def _limit(faults: Iterable[FileFault]) -> list[FileFault]:
    unique = list(dict.fromkeys(faults))
    listed = [FileFault(_clean(fault.key), _clean(fault.evidence), _clean(fault.cure), Role.FIRST) for fault in unique[:MAX_FAULTS]]
    if more := len(unique) - len(listed):
        listed.append(FileFault(f"{more} more", f"further faults are not listed ({more})", "Correct the listed faults first", Role.FIRST))
    return listed


def _clean(text: str) -> str:
    return escape_undecoded_bytes(text)[:_MAX_TEXT_CHARS]


SOURCES: tuple[Source, ...] = (Source(FileFacts, FileReader),)

"""The check for a blacklist rule in the host's own files that would take a needed map's paths as soon as multipathd reads it.

Any `reconfigure` makes multipathd read such a rule, and no rollback removes it. The apply therefore writes nothing.
"""

from collections.abc import Iterator, Mapping

from apply.config.checks.blacklist import FilterRule, PathFilter
from apply.config.host_facts import ReportedLun
from apply.files.generated import correction_hint
from apply.files.host_paths import HostPaths
from apply.files.render import rendered_text
from apply.health.identify_paths import scsi_protocols
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile.attempt import Attempt
from apply.reconcile.verify import truncate_errors
from apply.syntax.incremental_reader import read_incrementally
from apply.syntax.reader import read_conf
from apply.volumes.in_use import UsageCheck
from store.codes.finding import Finding
from store.codes.host import FOREIGN_MAP_AFFECTED
from store.shell import in_sentence
from store.threads import run_in_thread


async def unread_rule_errors(attempt: Attempt, live: DaemonSnapshot, paths: HostPaths, in_use: UsageCheck) -> list[Finding]:
    """Return an error for each configured or used map whose paths a rule would all hide."""
    errors = []
    for wwid, (path, rule) in sorted((await run_in_thread(_hidden_maps, attempt, live, paths)).items()):
        name = live.names[wwid]
        if wwid in attempt.names or await in_use.reason(wwid, name):
            place = f"{path}, line {rule.statement.line}"
            message = f"the map {name} would lose all its paths to a blacklist rule that multipathd has not read yet: {place}"
            step = correction_hint(path) or f"Narrow the rule in {in_sentence(path)}, or add an exception"
            errors.append(
                Finding(FOREIGN_MAP_AFFECTED, message, f"{step}. Until then, do not reconfigure or restart multipathd", ids=(wwid,))
            )
    return truncate_errors(errors)


def _hidden_maps(attempt: Attempt, live: DaemonSnapshot, paths: HostPaths) -> dict[str, tuple[str, FilterRule]]:
    """Return the file and the rule that hide each map, by WWID. This call blocks."""
    loaded = PathFilter(live.config.children).rule_keys
    own = {path: read_conf(text).children for path, text in paths.foreign_files().items()}
    unread = {path: statements for path, statements in own.items() if not PathFilter(statements).rule_keys <= loaded}
    if not unread:
        return {}
    managed = [read_incrementally(rendered_text(file)).children for file in attempt.desired.rendered.files.values()]
    everything = [statement for statements in (*own.values(), *managed) for statement in statements]
    filters = {path: PathFilter(statements, everything) for path, statements in unread.items()}
    hidden = {}
    for wwid, mpath in live.maps.items():
        reports = [ReportedLun("", *mpath.device, (path.dev,), scsi_protocols([path])) for _, path in mpath.paths()]
        matches = [next(_matches(filters, report, wwid), None) for report in reports]
        if matches and matches[0] is not None and all(matches):
            hidden[wwid] = matches[0]
    return hidden


def _matches(filters: Mapping[str, PathFilter], report: ReportedLun, wwid: str) -> Iterator[tuple[str, FilterRule]]:
    for path, path_filter in filters.items():
        # The properties of a path are unknown here, and a guess must not block an apply.
        yield from ((path, rule) for rule, _ in path_filter.all_matches(report, wwid, ()) if rule.criterion != "property")

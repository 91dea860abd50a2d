"""The check for a blacklist rule in the host's own files that would take a needed map's paths as soon as multipathd reads it.

Any `reconfigure` makes multipathd read such a rule, and no rollback removes it. The apply therefore writes nothing.
"""

from collections.abc import Iterator, Mapping

from apply.config.checks.blacklist import FilterRule, PathFilter
from apply.config.host_facts import ReportedLun
from apply.files.generated import correction_hint
from apply.files.render import rendered_text
from apply.health.identify_paths import scsi_protocols
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile import probes
from apply.reconcile.plan import Plan
from apply.reconcile.probes import Planning
from apply.reconcile.verify import truncate_errors
from apply.syntax.incremental_reader import read_incrementally
from apply.syntax.reader import read_conf
from store.codes.finding import Finding
from store.codes.host import FOREIGN_MAP_AFFECTED
from store.shell import in_sentence


def unread_rule_errors(plan: Plan) -> Planning[list[Finding]]:
    """Return an error for each configured or used map whose paths a rule would all hide."""
    live = plan.snapshot
    hidden = _hidden_maps(plan, live)
    used = yield from probes.MAP_USERS({wwid: live.names[wwid] for wwid in sorted(hidden) if wwid not in plan.names})
    errors = []
    for wwid, (path, rule) in sorted(hidden.items()):
        name = live.names[wwid]
        if wwid in plan.names or wwid in used:
            place = f"{path}, line {rule.statement.line}"
            message = f"the map {name} would lose all its paths to a blacklist rule that multipathd has not read yet: {place}"
            step = correction_hint(path) or f"Narrow the rule in {in_sentence(path)}, or add an exception"
            errors.append(
                Finding(FOREIGN_MAP_AFFECTED, message, f"{step}. Until then, do not reconfigure or restart multipathd", ids=(wwid,))
            )
    return truncate_errors(errors)


def _hidden_maps(plan: Plan, live: DaemonSnapshot) -> dict[str, tuple[str, FilterRule]]:
    """Return the file and the rule that hide each map, by WWID."""
    loaded = PathFilter(live.config.children).rule_keys
    own = {path: read_conf(text).children for path, text in plan.host.foreign.items()}
    unread = {path: statements for path, statements in own.items() if not PathFilter(statements).rule_keys <= loaded}
    if not unread:
        return {}
    managed = [read_incrementally(rendered_text(file)).children for file in plan.target.rendered.files.values()]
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

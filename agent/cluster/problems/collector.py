"""The one collection of the cluster's problems. An interface may filter and group its result, but not add to it or change a hint.

`Problems` returns an `Evidence`. The pure functions of `agent.cluster.diagnosis` list its findings (`all_findings`), narrow it to some
nodes or LUNs (`agent.cluster.diagnosis.scope`), and merge equal findings (`diagnose_cluster`). Its `grouped` has the problems as a
person counts them (`agent.cluster.diagnosis.grouped`).
"""

import time
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import islice
from typing import NamedTuple

import msgspec
from msgspec import UNSET

from agent.cluster.diagnosis.accepted_setups import Setups
from agent.cluster.diagnosis.cluster import ClusterDiagnosis, Evidence, diagnose_cluster
from agent.cluster.diagnosis.direct_use import DirectUses, single_path_uses
from agent.cluster.diagnosis.grouped.last_report import last_errors, unchecked_luns
from agent.cluster.diagnosis.grouped.listing import problem_list
from agent.cluster.diagnosis.impact.collect import StoragesOn
from agent.cluster.diagnosis.nagios import PluginStatus, diagnose_current, plugin_status
from agent.cluster.diagnosis.outages import Rows
from agent.cluster.diagnosis.redundancy import with_rank
from agent.cluster.diagnosis.rows.outside_problems import named_namespaces, outside_problems
from agent.cluster.problems.awaited_groups import AwaitedGroups
from agent.cluster.problems.last_leads import LastLeads
from agent.cluster.problems.list_cache import ProblemListCache
from agent.cluster.problems.recorder import HISTORY_SECONDS, ProblemRecorder
from agent.cluster.problems.san_errors import san_errors
from agent.cluster.problems.sources import Contribution, ProblemSource, Scope
from agent.cluster.problems.storage_lookup import storage_lookup
from agent.cluster.problems.stranded_guests import StrandedGuests, last_reported_findings
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.display_names import command_aliases, display_names
from agent.cluster.view.queries.file_owners import reported_owners
from agent.cluster.view.queries.forgotten_maintenance import forgotten_maintenance
from agent.cluster.view.queries.host_facts import ReportedHostFacts
from agent.cluster.view.queries.too_old import is_too_old
from agent.cluster.view.queries.trials import overdue_trials
from agent.cluster.view.san.path_labels import path_labeller
from agent.cluster.view.san.reasons import current_reasons
from apply.cells.activity import Activity
from apply.cells.apply_outcome import ApplyDetail, ApplyState
from apply.cells.published_finding import read_notes
from apply.cells.remembered import StrandedDisk
from apply.config.checks.shadowed_options import defaults_needing_level, options_ignored_now
from apply.config.checks.unseen_luns import check_mistyped_wwids
from apply.memo import cache_last_call
from store.codes.advice import Hint
from store.codes.cluster import CLONE, LEVEL_ABOVE, NODE_BEHIND, NODE_TOO_OLD, STORAGE_FAILED
from store.codes.distributions import Distribution, reported_distribution
from store.codes.entry import Severity
from store.codes.finding import Finding, Note, Subject, decode_note, encode_note
from store.codes.host import ALERT_FAILED, ALERT_PROGRAM_UNSAFE, DISK_HANGS
from store.codes.node_lifecycle import DATABASE_FAILED, DATABASE_LOCKED, DATABASE_READ_ONLY, DISK_FULL, STARTUP_CODES
from store.codes.table import OUTDATES_VIEW
from store.document import STORAGE_PREFIX
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, NODE_FACTS, NVME_SUBSYSTEM, STORAGE
from store.health.matrix import Freshness, Row

_ABOUT_THE_AGENT = frozenset({ALERT_FAILED, ALERT_PROGRAM_UNSAFE, DISK_HANGS, *STARTUP_CODES.entries})
"""The codes of the notes that do not concern multipath. Those of the startup include the errors of the database."""
_PREVENTS_WRITES = frozenset({DATABASE_FAILED, DATABASE_LOCKED, DATABASE_READ_ONLY, DISK_FULL})
_REPORTING_OR_LEFT = (Freshness.FRESH, Freshness.LEFT)
_MAX_PROBLEMS_PER_CHECK = 20
"""Maximum number of problems reported for each of two checks: LUN options that have no effect, and LUNs with a mistyped WWID."""
_WATCH_PAUSE_FACTOR = 100
"""A list of all problems is too costly to build after every change, so `watch` pauses for this multiple of its duration."""
_MAX_WATCH_PAUSE_SECONDS = 9.0


class OwnFindings(NamedTuple):
    """This agent's findings about itself. The `recent` failures are reported, but do not affect the cluster's state."""

    persistent: Sequence[Finding] = ()
    recent: Sequence[Finding] = ()


class RowEvidence(NamedTuple):
    """The rows with the findings of all sources and without the accepted ones, and the sources' findings that have no row."""

    rows: Rows
    without_row: Sequence[Finding]
    reporters: Mapping[str, Freshness]
    direct: DirectUses
    setups: Setups
    contributions: Sequence[Contribution]
    reporting_in_maintenance: Sequence[str]
    last_stranded: Mapping[str, Sequence[StrandedDisk]]


class Problems:
    """The problems of the cluster, as this node sees it.

    The synchronous methods read the view as it is. Await `ClusterView.prepare_diagnosis` first, or they build changed rows on the event
    loop. `rows`, `of_resources` and `snapshot` each extend the one before, and cost more. Their results are shared: never modify them.
    """

    def __init__(
        self, view: ClusterView, hosts: ReportedHostFacts, own: Callable[[], OwnFindings], sources: Iterable[ProblemSource]
    ) -> None:
        self.view = view
        self.own = own
        self.sources = list(sources)
        self.recorder = ProblemRecorder(view, time.monotonic())
        self._watch_due = 0.0
        self._has_skipped_watch = False
        self._hosts = hosts
        self._awaited_groups = AwaitedGroups()
        self._stranded_guests = StrandedGuests(view)
        self._last_leads = LastLeads(view, partial(_notes, view))
        self._lists = ProblemListCache()
        self._storage_lookup = cache_last_call(storage_lookup)

    def storages_in_setup(self, rows: Rows) -> set[str]:
        """Return the storages whose volume group is about to be created or found. Alerts and incidents leave them out."""
        return self._awaited_groups.update(
            rows[STORAGE], lambda name: self.view.seconds_since_change(STORAGE_PREFIX + name), time.monotonic()
        )

    def diagnose_and_record(self, whole: Evidence) -> ClusterDiagnosis:
        """Diagnose the whole evidence, and pass the result to the `recorder`. The alerts call this after every change."""
        listed = problem_list(whole)
        now = time.monotonic()
        diagnosis = diagnose_cluster(whole, listed.resources)
        self.recorder.record(whole, listed, diagnosis, now)
        return diagnosis

    def watch(self) -> None:
        """Call `diagnose_and_record`, unless that was done recently. It stands in for the alerts on a node that has none."""
        self._has_skipped_watch = time.monotonic() < max(self._watch_due, self.recorder.history_due)
        if self._has_skipped_watch:
            return
        started = time.monotonic()
        self.diagnose_and_record(self.snapshot())
        pause = max(HISTORY_SECONDS, _WATCH_PAUSE_FACTOR * (time.monotonic() - started))
        self._watch_due = started + min(pause, _MAX_WATCH_PAUSE_SECONDS)

    def is_watch_behind(self) -> bool:
        """Return whether the last call of `watch` came too early, so that a change may not have been recorded."""
        return self._has_skipped_watch

    async def current(self, *, including: str = "") -> Evidence:
        """Return all problems. The result is valid until the caller yields to the event loop."""
        await self.view.prepare_diagnosis()
        return self.snapshot(including=including)

    async def copy(self, *, including: str = "") -> Evidence:
        """Return all problems in a form that a worker thread may read. A node that has not polled its host yet counts as unheard."""
        current = await self.current(including=including)
        return self._lists.with_list(replace(current, reporters=self._polled_reporters(current), grouped=None))

    def verdict(self, whole: Evidence, diagnosis: ClusterDiagnosis) -> PluginStatus:
        """Return the status that `pathmesh check` has for a snapshot. `diagnosis` is its result of `diagnose_and_record`."""
        if stale_view_reason(whole):
            return PluginStatus.UNKNOWN
        reporters = self._polled_reporters(whole)
        if reporters != whole.reporters:
            return plugin_status(diagnose_current(replace(whole, reporters=reporters, grouped=None)))
        return plugin_status(diagnose_current(whole, diagnosis))

    def _polled_reporters(self, whole: Evidence) -> dict[str, Freshness]:
        return {
            name: Freshness.UNHEARD if freshness is Freshness.FRESH and self.view.cell(name, NODE_FACTS, "node") is None else freshness
            for name, freshness in whole.reporters.items()
        }

    def snapshot(self, *, including: str = "") -> Evidence:
        """Return all problems. The node named by `including` counts even if it is in maintenance."""
        found, config, own = self.rows(including=including), self.view.config, self.own()
        weaknesses = [problem for contribution in found.contributions for problem in contribution.weaknesses()]
        notes = {name: [*_notes(self.view, name), *_lag_notes(self.view, name)] for name in _fresh(found.reporters)}
        for name, note in _duplicate_agent_notes(self.view, notes.keys()):
            notes[name].append(note)
        notes |= {name: [*notes.get(name, ()), NODE_TOO_OLD] for name in found.reporters if is_too_old(self.view, name)}
        whole = replace(
            self._evidence(found),
            notes=notes,
            problems=(
                *config.problems,
                *overdue_trials(config, time.time()),
                *forgotten_maintenance(self.view),
                *defaults_needing_level(config.model, self._hosts),
                *islice(options_ignored_now(config.model, self._hosts), _MAX_PROBLEMS_PER_CHECK),
                *islice(check_mistyped_wwids(config.model, self._hosts), _MAX_PROBLEMS_PER_CHECK),
            ),
            conflicts=config.conflicts,
            own=own.persistent,
            recent=_without_explained(own.recent, notes.get(self.view.own_name, ())),
            contributed=(*weaknesses, *found.without_row),
        )
        # The IDs are always those of the status, which omits a node in maintenance. No other ID could be shown or accepted.
        if including in self.view.maintenance():
            return replace(whole, grouped=self.snapshot().grouped)
        return self._lists.with_list(whole)

    def of_resources(self) -> Evidence:
        """Return the problems of LUNs, subsystems and storages, for a caller that reads only `resource_findings`."""
        return self._lists.with_list(self._evidence(self.rows()))

    def storages_on(self) -> StoragesOn:
        """Return the lookup of the storages on each LUN. It remains the same object until one of its inputs changes."""
        view = self.view
        return self._storage_lookup(view.config, view.proxmox.users, view.volume_groups.groups, dict(view.matrix.rows(NVME_SUBSYSTEM)))

    def update_matrix(self) -> None:
        """Bring the matrix's `outside_problems` up to date. Every method that returns problems does that too."""
        self.rows()

    def rows(self, *, including: str = "") -> RowEvidence:
        """Return the problems that belong to rows. This builds no snapshot of a healthy SAN, so it suits a caller that runs often.

        This also writes the sources' findings into the matrix, which can change the states of its rows, unless `including` is in
        maintenance. A separate step would have to run every source again.
        """
        view = self.view
        in_maintenance = set(view.maintenance())
        excluded = in_maintenance - {including}
        reporters = {
            name: state for name, state in view.freshness_by_node().items() if name not in excluded and state is not Freshness.LEFT
        }
        rows = view.matrix.rows_including(including) if including in in_maintenance else view.matrix.rows_by_kind()
        fresh = _fresh(reporters)
        direct = single_path_uses({name: view.direct_disks(name).disks for name in fresh})
        silent = [name for name, freshness in reporters.items() if freshness is not Freshness.FRESH]
        reporting_in_maintenance = sorted(excluded.intersection(view.fresh_nodes()))
        away = [name for name, state in view.freshness_by_node().items() if name in excluded and state not in _REPORTING_OR_LEFT]
        contributions = [source(Scope(view, fresh, rows, direct, silent, reporting_in_maintenance, away)) for source in self.sources]
        last_stranded = _without_own_error(self._stranded_guests.unconfirmed(), in_maintenance, fresh)
        stranded = [*self._stranded_guests.findings(reporting_in_maintenance), *last_reported_findings(last_stranded)]
        if including not in in_maintenance:
            rows = self._store_in_matrix(rows, contributions, stranded)
        setups = Setups.union(contribution.accepted for contribution in contributions)
        merged, without_row = _merge(rows, contributions, stranded)
        accepted_rows = {kind: setups.rows(by_id) for kind, by_id in merged.items()}
        return RowEvidence(accepted_rows, without_row, reporters, direct, setups, contributions, reporting_in_maintenance, last_stranded)

    def _store_in_matrix(self, rows: Rows, contributions: Sequence[Contribution], stranded: Sequence[Finding]) -> Rows:
        """Give the matrix the findings that its own diagnosis lacks, and return its rows with the resulting states."""
        contributed = [item for contribution in contributions for item in contribution.findings]
        self.view.matrix.set_outside_problems(outside_problems([*contributed, *stranded], rows))
        return self.view.matrix.rows_by_kind()

    def _evidence(self, found: RowEvidence) -> Evidence:
        view = self.view
        unconfirmed = self._stranded_guests.unconfirmed()
        evidence = Evidence(
            rows=found.rows,
            reporters=found.reporters,
            node_count=len(view.node_names()),
            storages_on=self.storages_on(),
            name_of=display_names(view).short,
            aliases=command_aliases(view),
            label_paths=path_labeller(view),
            direct=found.direct,
            setups=found.setups,
            outages=view.outages(),
            reasons=current_reasons(view, _fresh(found.reporters)),
            connection_failures=view.connection_failures(),
            contributed=found.without_row,
            named_namespaces=named_namespaces(found.without_row, found.rows),
            last_findings=[item for contribution in found.contributions for item in contribution.last_findings],
            san_errors=san_errors(view, _fresh(found.reporters), found.reporting_in_maintenance),
            distributions=other_distributions(view),
            file_owners=reported_owners(view, found.reporters),
            excused_nodes=_excused_nodes(view, unconfirmed),
            last_stranded=found.last_stranded,
            learning_nodes=_learning_nodes(view),
            undecided_nodes={node for contribution in found.contributions for node in contribution.undecided_nodes},
        )
        leads = self._last_leads.find(evidence, found.contributions)
        last = (*evidence.last_findings, *leads, *last_reported_findings(unconfirmed))
        return replace(evidence, last_leads=leads, hidden_errors=_hidden_errors(view, evidence, last))


def stale_view_reason(whole: Evidence) -> str:
    """Return the reason why this node's view does not reflect the cluster, or an empty string if it does."""
    return next((f"{item.message} ({item.code})" for item in whole.own if item.code in OUTDATES_VIEW), "")


def _fresh(reporters: Mapping[str, Freshness]) -> list[str]:
    return [name for name, freshness in reporters.items() if freshness is Freshness.FRESH]


def _hidden_errors(view: ClusterView, evidence: Evidence, last_findings: Sequence[Finding]) -> dict[str, set[str]]:
    """Return the silent nodes whose last report had errors, and the nodes that cannot check their LUNs, each with the IDs."""
    hidden = {}
    for node, freshness in evidence.reporters.items():
        unchecked = set(unchecked_luns(view.maps(node).groups))
        if unchecked and not _needs_no_multipath(view, node):
            hidden[node] = unchecked
        if freshness is Freshness.FRESH:
            continue
        errors = [item for item in last_findings if item.severity is Severity.ERROR and node in item.nodes]
        errors += last_errors(evidence.rows, node, ())
        if errors:
            hidden[node] = unchecked.union(name for item in errors for name in item.ids)
    return hidden


def _without_own_error(
    unconfirmed: Mapping[str, Sequence[StrandedDisk]], in_maintenance: Collection[str], fresh: Collection[str]
) -> dict[str, Sequence[StrandedDisk]]:
    """Return the disks that need a finding. Outside maintenance, a silence, a stopped multipathd or a dead map is the error."""
    disks: dict[str, Sequence[StrandedDisk]] = {}
    for node, stranded in unconfirmed.items():
        if node in in_maintenance:
            disks[node] = [disk for disk in stranded if disk.has_guests]
        elif node in fresh:
            disks[node] = [disk for disk in stranded if disk.path]
    return disks


def _merge(rows: Rows, contributions: Sequence[Contribution], stranded: Iterable[Finding]) -> tuple[Rows, list[Finding]]:
    """Return the rows with the further findings and hints, and the findings that fit no row. Other rows are not copied."""
    added: dict[tuple[str, str], list[Finding]] = defaultdict(list)
    hints: dict[str, Hint] = {}
    without_row = []
    for contribution in contributions:
        hints.update(contribution.hints)
        for problem in contribution.findings:
            row = rows[MULTIPATH_MAP].get(problem.wwid) if problem.ids else None
            if row is not None and row.nodes.keys() >= set(problem.nodes):
                added[row.kind, row.id].append(problem)
            else:
                without_row.append(problem)
    for item in stranded:
        kind = NVME_SUBSYSTEM if item.about is Subject.SUBSYSTEM else MULTIPATH_MAP
        if item.wwid in rows[kind] and rows[kind][item.wwid].nodes.keys() >= set(item.nodes):
            added[kind, item.wwid].append(item._replace(advice=hints.get(item.wwid, item.advice)))
        else:
            without_row.append(item)
    changed: dict[str, dict[str, Row]] = defaultdict(dict)
    for kind, name in added.keys() | {(MULTIPATH_MAP, wwid) for wwid in hints if wwid in rows[MULTIPATH_MAP]}:
        own = [problem._replace(advice=hints.get(name, problem.advice)) for problem in rows[kind][name].findings]
        changed[kind][name] = with_rank(msgspec.structs.replace(rows[kind][name], findings=(*own, *added[kind, name])))
    return {kind: {**by_id, **changed[kind]} if kind in changed else by_id for kind, by_id in rows.items()}, without_row


def other_distributions(view: ClusterView) -> dict[str, Distribution]:
    """Return the distribution of each node that reports another one than Debian."""
    reported = {name: view.node_facts(name).distribution for name in view.node_names()}
    return {name: reported_distribution(family) for name, family in reported.items() if family and family != Distribution.DEBIAN}


def _excused_nodes(view: ClusterView, unconfirmed: Mapping[str, Sequence[StrandedDisk]]) -> set[str]:
    with_stranded_guests = [name for name, disks in unconfirmed.items() if any(disk.has_guests for disk in disks)]
    stopped = {name for name in view.node_names() if view.activity(name) == Activity.STOPPING}
    return stopped.difference(with_stranded_guests).union(view.maintenance())


def _learning_nodes(view: ClusterView) -> frozenset[str]:
    if view.config.model.settings.expected_paths == "none":
        return frozenset()
    return frozenset(name for name in view.node_names() if view.node_facts(name).monitor_only)


def _notes(view: ClusterView, name: str) -> list[Note]:
    """Return the notes that a node reports about itself. If it does not need multipath, only those about its agent are relevant."""
    facts = view.node_facts(name)
    notes = read_notes(facts.notes, facts.note_values)
    if _needs_no_multipath(view, name):
        return [note for note in notes if decode_note(note).code in _ABOUT_THE_AGENT]
    return [*notes, *_feature_level_notes(view, name)]


def _without_explained(alarms: Sequence[Finding], own_notes: Iterable[Note]) -> Sequence[Finding]:
    """Leave out the alarm of a failed write while a listed note of this node gives its cause."""
    if any(decode_note(note).code in _PREVENTS_WRITES for note in own_notes):
        return [alarm for alarm in alarms if alarm.code != STORAGE_FAILED]
    return alarms


def _duplicate_agent_notes(view: ClusterView, counted: Collection[str]) -> list[tuple[str, str]]:
    """Return a `clone` note for each node that runs twice, with the one of the `counted` nodes that it is a problem of.

    That is the duplicated node itself. If it does not count, for example in maintenance, it is each node that hears both agents.
    """
    members = view.node_names()
    notes = set()
    for witness in view.fresh_nodes():
        for name in view.node_facts(witness).duplicate_peers or ():
            owner = name if name in counted else witness
            if name in members and owner in counted:
                notes.add((owner, encode_note(CLONE, f"two agents are running as node {name}, and the health of one is not shown")))
    return sorted(notes)


def _lag_notes(view: ClusterView, name: str) -> list[str]:
    return [NODE_BEHIND] if view.replication_lag.is_behind(name) else []


def _feature_level_notes(view: ClusterView, name: str) -> Iterator[str]:
    """Yield a note if the node does not support the cluster's feature level.

    Such a node follows older rules, and may wrongly believe that it matches the configuration.
    """
    level, supported = view.config.level, view.node_facts(name).level
    if supported is not UNSET and supported < level:
        yield encode_note(LEVEL_ABOVE, f"the cluster is at feature level {level}, but the node supports only up to level {supported}")


def _needs_no_multipath(view: ClusterView, name: str) -> bool:
    """Return whether that host lacks multipath and is not known to need it. A starting agent reports before it has decided that."""
    cell = view.cell(name, MULTIPATH_APPLY, "config")
    apply = cell.read(ApplyDetail) if cell is not None else ApplyDetail()
    if apply.state == ApplyState.NOT_APPLICABLE:
        return True
    return view.node_facts(name).daemon == "not-installed" and not apply.errors

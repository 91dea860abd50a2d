"""The sentences that describe one problem and its harm. This module does no I/O."""

from collections.abc import Iterator

from agent.base.shared_texts import SharedText
from agent.cluster.diagnosis.grouped.extent import ProblemExtent, places_of
from agent.cluster.diagnosis.grouped.group import NO_ACCESS
from agent.cluster.diagnosis.grouping import with_path_labels
from agent.cluster.diagnosis.outages import Outage
from agent.cluster.diagnosis.rank import LAST_PATH_LABEL, is_last_path
from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS, io_fails, path_counts
from apply.cells.multipath_map import MapDetail
from apply.health.classify import PathClass
from store.codes.maps import RECOVERING
from store.codes.sentence import Sentence
from store.codes.table import HANGS_IO, NAMES_PATH_FAULT, STOPS_IO
from store.errors import abbreviate_list, amount, list_nodes
from store.wording import capitalized, without_full_stop

_MAX_LISTED = 3


def first_sentence_of(problem: ProblemExtent) -> Sentence:
    """Return the sentence that names the fault, without its full stop, unless `is_named_by_cause`.

    If a cause names LUNs, it follows from the findings, because another problem may have some of the LUNs.
    """
    return _lead_sentence(problem) if problem.outage is None else _dead_lun_sentence(problem, problem.outage)


def is_named_by_cause(problem: ProblemExtent, outage: Outage) -> bool:
    """Return whether the message has the words of the cause."""
    return bool(outage.parts) or not problem.without_access


def problem_message(problem: ProblemExtent, outage: Outage | None) -> str:
    """Return the sentences that describe the fault and its harm. `outage` is the cause, in the words that agree with the next step."""
    if outage is not None and is_named_by_cause(problem, outage):
        return _joined(outage.headline, _io_sentence(problem))
    sentences = [f"{first_sentence_of(problem).text}."]
    if outage is None:
        sentences += [_last_report_sentence(problem), _paths_sentence(problem), *_named_paths(problem)]
        sentences.append(SharedText.PLANNED if problem.group.planned else "")
    return _joined(*sentences, _io_sentence(problem))


def _joined(*sentences: str) -> str:
    return " ".join(filter(None, sentences))


def _lead_sentence(problem: ProblemExtent) -> Sentence:
    """Return the lead's message. If a LUN has paths with different faults, the message has all of them."""
    faults = {item.message: item for item in problem.group.symptoms if item.code in NAMES_PATH_FAULT and problem.code in NAMES_PATH_FAULT}
    others = with_path_labels(list(faults.values())[:_MAX_LISTED], problem.evidence.label_paths)
    lead = problem.lead.sentence or Sentence()
    return lead._replace(fault="; ".join([without_full_stop(lead.fault), *(item.message for item in others)]))


def _last_report_sentence(problem: ProblemExtent) -> str:
    if not problem.last_errors:
        return ""
    first, *others = problem.grouped(problem.last_errors)
    more = f" (and {amount(len(others), 'other error')})" if others else ""
    return f"Last reported: {first.message}{more}."


def _dead_lun_sentence(problem: ProblemExtent, outage: Outage) -> Sentence:
    places, evidence = places_of(problem.without_access), problem.evidence
    names = sorted({evidence.name_of(name) for listed in places.values() for name in listed})
    nodes = list_nodes(sorted(places), evidence.node_count, _MAX_LISTED)
    if outage.subsystems:  # the findings are about a subsystem whose other namespaces work, and name the dead ones
        return _dead_namespaces_sentence(problem)
    if len(names) == 1:
        return Sentence(f"LUN {names[0]} has no path on {nodes}")
    is_everywhere = all(len(listed) == len(names) for listed in places.values())
    return Sentence(f"LUNs {abbreviate_list(names, _MAX_LISTED)} have no path on {'' if is_everywhere else 'one or more of '}{nodes}")


def _dead_namespaces_sentence(problem: ProblemExtent) -> Sentence:
    """Return the worst finding of each subsystem on each node, because the nodes may have lost different namespaces."""
    sentences: list[Sentence] = []
    named: set[tuple[str, str]] = set()
    for item in problem.grouped(problem.without_access):
        places = {(name, node) for name in item.ids for node in item.nodes}
        if not sentences or not places <= named:
            sentences.append(item.sentence or Sentence())
            named |= places
    first, omitted = sentences[0], len(sentences) - _MAX_LISTED
    listed = "; ".join([first.fault, *(sentence.text for sentence in sentences[1:_MAX_LISTED])])
    return first._replace(fault=f"{listed} (and {omitted} similar)" if omitted > 0 else listed)


def _paths_sentence(problem: ProblemExtent) -> str:
    """Return the number of paths that are left. A recovering cell has its former problems, but its current paths."""
    if problem.is_recovering:
        return "Paths have just returned, and the next poll has yet to confirm that."
    cells = [cell for cell in problem.cells(problem.about_paths) if RECOVERING not in cell.reasons]
    if not cells or problem.code in NO_ACCESS:
        return ""
    counts = {(paths["usable"], max(paths["expected"] or 0, paths["visible"])) for paths in map(path_counts, cells)}
    usable, total = min(counts)
    worst = "At worst, " if len(counts) > 1 else ""
    if any(is_last_path(cell.state, path_counts(cell)["usable"]) for cell in cells) and usable == 1:
        text = f"{worst}{LAST_PATH_LABEL} (1 of {total})."
    elif usable == 0 and problem.without_access:
        text = f"{worst}no path is left."
    elif 0 < usable < total:
        text = f"{worst}{usable} of {amount(total, 'path')} are left."
    else:
        return ""
    return capitalized(text)


def _named_paths(problem: ProblemExtent) -> Iterator[str]:
    """Yield the failed, blocked and lost paths of a problem that concerns one working LUN on one node."""
    if len(problem.nodes) != 1 or problem.without_access:
        return
    places = {(name, node) for item in problem.about_paths for name in item.ids for node in item.nodes}
    if len(places) != 1:
        return
    [(name, node)] = places
    for row in filter(None, (problem.evidence.rows[kind].get(name) for kind in KINDS_WITH_PATHS)):
        cell = row.nodes[node].cell if node in row.nodes else None
        detail = cell.read(MapDetail) if cell is not None else MapDetail()
        listed = {"Failed": detail.path_ids(PathClass.FAILED), "Blocked": detail.blocked_paths, "Lost": detail.missing_paths}
        for title, paths in listed.items():
            if paths:
                yield f"{title}: {problem.evidence.label_paths(abbreviate_list(paths, 2))}."


def _io_sentence(problem: ProblemExtent) -> str:
    waits = not HANGS_IO.isdisjoint(problem.codes)
    fails = any(map(io_fails, problem.cells([item for item in problem.without_access if item.code in STOPS_IO])))
    if waits and fails:
        return "Some I/O is waiting, and some fails."
    if waits and problem.code not in HANGS_IO:  # otherwise the lead's message says so
        return "I/O is waiting."
    return "I/O fails." if fails else ""

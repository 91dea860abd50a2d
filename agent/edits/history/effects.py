"""The effect of an edit on a node that has applied it: a map may keep its name or queueing, and local files may replace an unset option."""

from collections.abc import Iterator, Mapping

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.history.previous_values import PreviousValue
from agent.cluster.view.queries.unapplied import apply_detail, kept_names, kept_queueing, local_values_of, postponed_removals
from agent.edits.queueing.settings import affects_queueing
from agent.edits.renames import configured_name
from apply.cells.kept_queueing import Cause, queueing_notes
from apply.cells.local_values import LocalValue, local_value_findings
from apply.cells.map_names import KeptName
from apply.config.defaults_placement import overridden_keywords
from apply.syntax.reader import read_conf
from store.codes.finding import Finding
from store.document import DEFAULTS, OVERRIDES, TRIAL_KEY, WWID_PREFIX, Options
from store.errors import amount
from store.replica.edits import RESOLVE, Edit


def needs_history(view: ClusterView) -> bool:
    """Return whether the effect of any edit can be incomplete. Usually it cannot, and a rollout need not read the history."""
    for node in view.node_names():
        detail = apply_detail(view, node)
        if detail.kept or detail.local_values or detail.errors or kept_queueing(view, node):
            return True
    return False


class EditEffects:
    """The effects of one edit. `before` has its keys' previous values. If the edit is no longer known, it may have changed any name."""

    def __init__(self, view: ClusterView, edit: Edit | None, before: Mapping[str, PreviousValue]) -> None:
        self._view = view
        self._edit = edit
        self._before = before

    def kept_name(self, node: str) -> Finding | None:
        """Return a note if a rename of this edit waits on the node."""
        waiting = [item for item in kept_names(self._view, node).values() if self._renames(item)]
        if not waiting:
            return None
        note = waiting[0].to_finding()
        return note._replace(message=f"{note.message} (and {amount(len(waiting) - 1, 'more map')})") if waiting[1:] else note

    def kept_queueing(self, node: str) -> Finding | None:
        """Return a note that names the node's maps which keep their queueing against this edit. It has the steps of the first map."""
        items = kept_queueing(self._view, node).values()
        if not any(self._affects_queueing(item.wwid) for item in items):
            return None
        # The same apply may have read an edit of the host's own files, which concerns other maps.
        kept = [item for item in items if item.cause == Cause.OUTAGE or self._affects_queueing(item.wwid)]
        notes = queueing_notes(kept, 1)
        message = "; ".join(note.message for note in notes)
        if omitted := apply_detail(self._view, node).kept_queueing_omitted:
            message += f"; the node's report omits {amount(omitted, 'such map')}"
        first = notes[0]._replace(message=message, nodes=(node,))
        return first._replace(advice=first.all_steps())

    def postponed_removal(self, node: str) -> Finding | None:
        """Return a note if the node keeps the map of a LUN that this edit has removed or disabled."""
        changes = self._edit.changes if self._edit is not None else {}
        for wwid, note in postponed_removals(self._view, node).items():
            key = WWID_PREFIX + wwid
            if key in changes and not configured_name(wwid, changes[key]):
                return note
        return None

    def local_value(self, node: str) -> Finding | None:
        """Return a note if the node's own files set an option that this edit has unset."""
        notes = list(local_value_findings(self._replacements(node)))
        return notes[0]._replace(message="; ".join(note.message for note in notes)) if notes else None

    def _affects_queueing(self, wwid: str) -> bool:
        # The edit that continues a trial does not repeat the trial's sections.
        if self._edit is None or self._edit.changes.keys() == {TRIAL_KEY}:
            return True
        for key in self._edit.changes.keys() & {DEFAULTS, OVERRIDES, WWID_PREFIX + wwid}:
            before = self._before[key]
            if self._edit.kind == RESOLVE or not before.known or affects_queueing(key, before.value, self._edit.changes[key]):
                return True
        return False

    def _renames(self, kept: KeptName) -> bool:
        key = WWID_PREFIX + kept.wwid
        if self._edit is None:
            return True
        if key not in self._edit.changes:
            return False
        name = configured_name(kept.wwid, self._edit.changes[key])
        if name != configured_name(kept.wwid, self._view.config.document.get(key)):  # a later change has replaced this name
            return False
        before = self._before[key]
        return self._edit.kind == RESOLVE or not before.known or configured_name(kept.wwid, before.value) != name

    def _replacements(self, node: str) -> Iterator[LocalValue]:
        for key, after in self._edit.changes.items() if self._edit is not None else ():
            unset = _keywords(key, self._before[key].value) - _keywords(key, after)
            if unset and key.startswith(WWID_PREFIX):
                yield from (value for value in local_values_of(self._view, node, key.removeprefix(WWID_PREFIX)) if value.keyword in unset)
            elif key in (DEFAULTS, OVERRIDES):
                yield from (value for value in apply_detail(self._view, node).local_values or () if value.keyword in unset)


def _keywords(key: str, options: Options | None) -> set[str]:
    """Return the keywords of multipath.conf that a section sets."""
    if options is None:
        return set()
    if key == OVERRIDES:
        root = read_conf(options.get("text", ""))
        return {*overridden_keywords(root), *root.merged("defaults")}
    return {name.replace("-", "_") for name in options}

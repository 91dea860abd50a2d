"""The state of an edit in the history: whether the options that it has set or removed are still in effect.

An edit writes whole sections, so a later edit replaces it even if it changes another option. As `git blame` does with lines, each
option is therefore followed through the later versions of its section. A version *keeps* an option of the edit if it has inherited the
value unchanged. A value that was changed and then set again belongs to the later edit. A resolution inherits from all its sides.

| the edit's options that the section keeps                | state        |
|----------------------------------------------------------|--------------|
| all                                                      | `applied`    |
| some                                                     | `partial`    |
| none                                                     | `superseded` |
| any, but only on the losing side of an open conflict     | `conflict`   |

Whole values decide instead if a necessary edit is no longer known, and for records such as members and tasks.
"""

from collections.abc import Iterable, Mapping, Sequence

from agent.cluster.san.labels import LABEL_PREFIX
from agent.cluster.view.history.previous_values import KeyHistory
from store.document import TRIAL_KEY, Options, in_document
from store.replica.clocks import Dot, join_clocks
from store.replica.edits import RESOLVE, Edit
from store.replica.registers import RegisterMap

_EXISTENCE = ""
"""The pseudo-option of an edit that removes a section, or adds an empty one. No real option has an empty name."""


def key_state(registers: RegisterMap, past: KeyHistory, edit: Edit, key: str) -> str:
    """Return the state of the edit's change to one key. The edit must not be void."""
    siblings = registers.siblings(key)
    if any(sibling.dot == edit.dot for sibling in siblings):
        return "conflict" if registers.in_conflict(key) else "applied"
    is_compacted_removal = not siblings and edit.changes[key] is None  # a tombstone is compacted once all members have it
    if is_compacted_removal and past.newest_unseen(edit, key) is None:
        return "applied"
    if not in_document(key) and not key.startswith(LABEL_PREFIX):
        return "superseded"
    if is_compacted_removal:
        siblings = tuple(past.siblings_at(registers.clock, key) or ())
    current = [version for version in past.edits_of(key) if any(version.dot == sibling.dot for sibling in siblings)]
    if not current or len(current) < len(siblings) or not _knows_later_edits(past, edit, current):
        return "superseded"
    return _state_of_options(registers, past, edit, key, current)


def overall_state(states: Mapping[str, str]) -> str:
    """Return the state of an edit, given the state of each of its keys."""
    if "conflict" in states.values():
        return "conflict"
    # The end of a trial replaces the trial's record, whether or not the tried change stays.
    distinct = {state for key, state in states.items() if key != TRIAL_KEY} or set(states.values())
    if len(distinct) > 1:
        return "partial"
    return distinct.pop() if distinct else "void"


def _knows_later_edits(past: KeyHistory, edit: Edit, current: Iterable[Edit]) -> bool:
    """Return whether no edit is missing between this edit and the current versions."""
    return all(past.complete_since(edit, join_clocks(version.context, {version.actor: version.counter})) for version in current)


def _state_of_options(registers: RegisterMap, past: KeyHistory, edit: Edit, key: str, current: Sequence[Edit]) -> str:
    options = _changed_options(past, edit, key)
    if not options:
        return "superseded"
    lineage = _Lineage(past, edit, key, options)
    winners = [version for version in current if version.changes[key] == registers.value(key)]
    is_on_winning_side = any(version.dot in lineage.kept for version in winners)
    if not is_on_winning_side:
        is_kept_by_loser = any(lineage.kept.get(version.dot) for version in current)
        return "conflict" if is_kept_by_loser else "superseded"
    in_effect = lineage.inherited(winners, registers.value(key))
    if in_effect == options:
        return "applied"
    return "partial" if in_effect else "superseded"


def _changed_options(past: KeyHistory, edit: Edit, key: str) -> set[str]:
    """Return the options that the edit has set or removed, or none if that is unknown. A resolution decides those in dispute."""
    before = past.value_before(edit, key)
    if not before.known:
        return set()
    after = edit.changes[key]
    replaced = [before.value]
    if edit.kind == RESOLVE:
        replaced += [side.changes[key] for side in past.parents(key)[edit.dot]]
    options: set[str] = set()
    for old in replaced:
        if after is not None:
            options.update(name for name in {*(old or {}), *after} if (old or {}).get(name) != after.get(name))
    if not options and any((old is None) != (after is None) for old in replaced):
        return {_EXISTENCE}
    return options


class _Lineage:
    """The versions of a section that descend from one edit. `kept` has, for each of them, the edit's options that it keeps."""

    def __init__(self, past: KeyHistory, edit: Edit, key: str, options: set[str]) -> None:
        self._key = key
        self._written = edit.changes[key]
        self._options = options
        self.kept: dict[Dot, set[str]] = {edit.dot: options}
        parents = past.parents(key)
        for later in past.edits_of(key):
            if any(parent.dot in self.kept for parent in parents[later.dot]):
                self.kept[later.dot] = self.inherited(parents[later.dot], later.changes[key])

    def inherited(self, parents: Sequence[Edit], value: Options | None) -> set[str]:
        """Return the options that a version with this value and these parents keeps."""
        inherited = set()
        for option in self._options:
            if not self._agrees(value, option):
                continue
            sources = [parent for parent in parents if parent.dot in self.kept and self._agrees(parent.changes[self._key], option)]
            # A parent that has the value without keeping it has set it again.
            if sources and all(option in self.kept[source.dot] for source in sources):
                inherited.add(option)
        return inherited

    def _agrees(self, value: Options | None, option: str) -> bool:
        """Return whether a value has the option as the edit wrote it. A removed section agrees only with a removal."""
        if value is None or self._written is None:
            return value is None and self._written is None
        return value.get(option) == self._written.get(option)

"""The building blocks of the table of problem codes: codes, severities, entries and groups of related codes.

`Code` is a distinct type, so mypy rejects any code that is not a constant defined by a group. At run time it is a plain string. A
code from another node or an older version is also a `Code`, but may be missing from the table.

A *trait* is a fact about the meaning of a code, such as `stops_io`, `risks_data` or `follows_restart`. It is a field of the code's entry,
as in `MAP_CODES.error("no-paths", ..., stops_io=True)`, and a group can give a default. A rule lists codes itself only for a detail that
concerns no other rule. A code that is missing from the table has no traits, so no maintenance of a part silences it, and it counts
against a trial.
"""

from collections.abc import Mapping
from enum import StrEnum
from typing import Any, Literal, NamedTuple, NewType

from store.codes.advice import NO_ADVICE, Advice, Hint, as_advice

Code = NewType("Code", str)
MaybeCode = Code | Literal[""]
"""A code, or "" if there is nothing to report."""


class Severity(StrEnum):
    """The severity of a code, worst first."""

    ERROR = "error"  # data or access is at risk, or a node is not working: an admin must act
    WARNING = "warning"  # still working, but an admin should check
    INFO = "info"  # resolves automatically, or is purely informational


SEVERITY_RANK = {severity: rank for rank, severity in enumerate(Severity)}
"""For sorting: the worst severity has the lowest number."""


class Effect(StrEnum):
    """The meaning of a check or a problem for one of the audit's two answers."""

    NONE = "none"  # a warning leaves the answer as it is
    DOUBTS = "doubts"  # a warning turns a yes into "cannot tell"
    REFUTES = "refutes"  # a warning gives a no
    NEEDED = "needed"  # the same, and there is no yes unless the check was made


class CodeEntry(NamedTuple):
    """The table entry for one code.

    `description` is a generic message without case-specific details. `advice` explains what to do, and is empty if no action is needed.
    Words in capitals are placeholders, as in `pathmesh storage create-vg ID`. Only conditions (see `store.codes.table`) have a hint, and
    a translation in agent/web/static/strings/de.json.

    The other fields are the code's *traits*: facts about its meaning, which rules read through the sets in `store.codes.table`.
    Word a new trait so that its absence is safe, because a code from another version has no traits.
    """

    severity: Severity
    description: str
    advice: Advice = NO_ADVICE

    # The harm that the problem does.
    stops_io: bool = False
    """No path is left to serve I/O. The I/O fails, unless a code with `hangs_io` reports that it waits."""
    hangs_io: bool = False
    """I/O waits in the map, and so does every program that reads the device."""
    lacks_device: bool = False
    """The node has no map, namespace or working disk for a LUN that it needs, so nothing can queue I/O."""
    risks_data: bool = False
    """A write can damage data. The problem concerns every node that sees the LUN, and outlasts the loss of the map."""
    forbids_reassurance: bool = False
    """While this error lasts, no interface may call its guest, LUN, node or cluster sound, and no maintenance hides it.

    With `risks_data`, that always applies. Otherwise the code means that a LUN serves no I/O, and it applies where a guest runs on it.
    """
    hides_state: bool = False
    """The node cannot query multipathd. As an error, the problem makes the cluster's state unknown instead of degraded."""
    outdates_view: bool = False
    """The view of the node that has this problem does not reflect the cluster."""

    follow_up: str = ""
    """The step to take after the problem has ended, because its damage remains. The alert that reports the end has this step."""

    # The origin of the problem.
    describes_map: bool = False
    """The problem was seen on a map or its paths, so no restart can cause it. Alerts need no grace period, and follow the usable paths."""
    follows_path_loss: bool = False
    """The loss of some paths produces this warning. A failed part of the SAN explains it, and that part's maintenance silences it."""
    names_path_fault: bool = False
    """The code says what is wrong with a path or its map. It names the problem, and the codes that count paths are its symptoms."""
    too_few_paths: bool = False
    """The LUN has working paths, but fewer than a minimum, an expected count or its peers. The code does not say which paths it lacks."""
    overrules_paths: bool = False
    """The usual advice about the LUN's paths would do harm. The code is a problem of its own, and the lost paths are its symptoms."""
    follows_sick_path: bool = False
    """A path that is up, but slow or erring, produces this warning. A part of the SAN can explain it, but maintenance never silences it."""
    follows_lun: bool = False
    """On a storage, the problem only repeats that of a LUN. Incidents record the LUN's problem instead."""
    follows_restart: bool = False
    """A restart of the agent or of multipathd causes the problem temporarily, so alerts wait for the grace period."""

    # The problems that incidents and trials leave out.
    no_incident: bool = False
    """On a LUN or a storage, the problem concerns the setup or a task. It is not an event on the SAN, so incidents leave it out."""
    not_in_effect: bool = False
    """A part of the configuration is not in effect. This does not abort a trial, but can keep it from passing."""
    harmless_in_trial: bool = False
    """The problem is no evidence against a change: it is a wait, follows from any change or from none, or is due to another node."""

    # The effects on the audit's answers, if `host-problem` reports the problem. The traits of harm and of paths imply further ones.
    failover: Effect = Effect.NONE
    reboot: Effect = Effect.NONE

    @property
    def hint(self) -> str:
        """The advice as text."""
        return self.advice.text


class CodeGroup:
    """A group of related codes, which is also one section of the reference page. `about` is that section's introduction.

    `traits` are fields of `CodeEntry`. Those of the group are the defaults for its codes, and each code can override them.
    """

    def __init__(self, title: str, about: str = "", **traits: Any) -> None:
        self.title = title
        self.about = about
        self._default_traits = traits
        self.entries: dict[Code, CodeEntry] = {}

    def error(self, name: str, description: str, hint: Hint, **traits: Any) -> Code:
        """Add a code with the severity `error`, and return its constant."""
        return self._add(name, Severity.ERROR, description, hint, traits)

    def warning(self, name: str, description: str, hint: Hint, **traits: Any) -> Code:
        """Add a code with the severity `warning`, and return its constant."""
        return self._add(name, Severity.WARNING, description, hint, traits)

    def info(self, name: str, description: str, hint: Hint = "", **traits: Any) -> Code:
        """Add a code with the severity `info`, and return its constant."""
        return self._add(name, Severity.INFO, description, hint, traits)

    def _add(self, name: str, severity: Severity, description: str, hint: Hint, traits: dict[str, Any]) -> Code:
        code = Code(name)
        assert code not in self.entries, f"{name} is defined twice"
        advice = as_advice(hint)._replace(default_of=code)
        self.entries[code] = CodeEntry(severity, description, advice, **self._default_traits | traits)
        return code


def described_codes(title: str, severity: Severity, descriptions: Mapping[str, str]) -> CodeGroup:
    """Return a group of codes that have only a description and a usual severity, because each use brings its own message and hint."""
    group = CodeGroup(title)
    group.entries = {Code(name): CodeEntry(severity, description) for name, description in descriptions.items()}
    return group

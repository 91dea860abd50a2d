"""The shape of a check of the audit, and of its results. A check that yields no `Warn` and no `NotChecked` has passed."""

from collections.abc import Callable, Collection, Iterable
from typing import NamedTuple

from agent.cluster.san.caveats import Caveat
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.facts import Facts
from apply.cells.audit.layers import Verdict
from store.codes.advice import Hint
from store.codes.entry import Code, Effect, MaybeCode
from store.codes.finding import Parameter, Parameters


class Statement(NamedTuple):
    """A sentence as a template for `str.format`, and its parameters. `subject` is the parameter that names its object, if any."""

    template: str
    parameters: Parameters
    subject: str = ""

    def __str__(self) -> str:
        return self.template.format_map(dict(self.parameters))


def about(template: str, **parameters: Parameter) -> Statement:
    """Return a statement whose subject is its first parameter, if the template has that. Only statements with a subject are folded."""
    subject = next(iter(parameters))
    return Statement(template, tuple(parameters.items()), subject if f"{{{subject}}}" in template else "")


def stating(template: str, **parameters: Parameter) -> Statement:
    """Return a statement without a subject. A constant can be a plain string instead."""
    return Statement(template, tuple(parameters.items()))


def extended(text: Statement | str, template: str, **parameters: Parameter) -> Statement:
    """Return a statement with further words at its end."""
    start = stating("{text}", text=text) if isinstance(text, str) else text
    return Statement(start.template + template, (*start.parameters, *parameters.items()), start.subject)


def parameters_of(text: Statement | str) -> Parameters:
    """Return the parameters of a result's text."""
    return () if isinstance(text, str) else text.parameters


class Warn(NamedTuple):
    """A warning about one node. Warnings with equal texts are folded, so the texts should name neither the node nor the LUNs."""

    node: str
    text: Statement | str
    cure: Hint = ""
    """The default is the hint of the check's code."""
    luns: Collection[str] = ()
    key: str = ""
    """The affected object other than a LUN, such as a portal. Acceptances are stored by code, node and key, so it must be stable."""
    broken: bool = False
    """Whether something is broken now. If the check is `in_status`, this is also a problem in the status, the check and alerts."""
    consequence: str = ""
    """The default is that of the check."""
    cause: MaybeCode = ""
    """The code that gives the warning its title and severity. The default is that of the check."""
    verdict: Verdict | None = None
    """The verdict of a layer, if the warning only reports it."""
    failover: Effect | None = None
    reboot: Effect | None = None
    """The effects on the two answers, if they differ from those of the check."""
    faults: str = ""
    """The tokens for the kinds of fault, separated by spaces. An acceptance covers only its own tokens, so never rename one.

    The default stands for the check's code, which is enough if one key can have only one fault.
    """

    @property
    def evidence(self) -> str:
        """The text as it is shown."""
        return str(self.text)


class NotChecked(NamedTuple):
    """The reason why a node, or some of its LUNs, could not be checked."""

    node: str
    text: Statement | str
    luns: Collection[str] = ()
    pending: bool = False
    """Whether the answer follows within minutes, and may be `broken`. Until then, no alert reports the node's problems as resolved."""
    layer: str = ""
    """The name of the one layer that it is about, if any. It must be stable, like `Warn.key`."""
    settle: Hint = ""
    """The step that would settle it. For a doubt that a node has reported, the default is `step_for_doubt`."""
    can_accept: bool = False
    """Whether an admin can vouch for the `layer`. That never applies to a fact that could not be read."""
    verdict: Verdict | None = None
    """The verdict of a layer, if this only reports it."""
    faults: str = ""
    """The kinds of doubt, if an admin can accept it. See `Warn.faults`."""
    is_limit: bool = False
    """Whether this kind of audit can never settle it. Unless an answer needs the check, it is listed with what the audit cannot see."""
    cause: str = ""
    """The code of the reason, if it has one."""

    @property
    def reason(self) -> str:
        """The text as it is shown."""
        return str(self.text)

    @property
    def reported(self) -> str:
        """The value that a node may have reported as its doubt or error: the parameter `reason`, or else the whole text."""
        return str(dict(parameters_of(self.text)).get("reason", self.text))

    @staticmethod
    def of(node: str, doubt: Caveat, luns: Collection[str] = ()) -> "NotChecked":
        """Return the result for a caveat about a node."""
        return NotChecked(node, Statement(doubt.template, doubt.parameters), luns, settle=doubt.remedy, cause=doubt.code)


class Note(NamedTuple):
    """A statement that is no warning, such as how long a LUN survives an outage."""

    node: str
    text: str
    luns: Collection[str] = ()
    step: str = ""

    @property
    def with_step(self) -> str:
        """The statement, followed by the step if there is one."""
        return f"{self.text}. {self.step}" if self.step else self.text


class DetailNote(Note):
    """A note that describes a sound setup, so that a terminal shows it only with `-v`."""


class Examined(NamedTuple):
    """The number of objects, such as maps, sessions or mounts, that a check has examined on one node, with or without a warning."""

    node: str
    objects: int


Result = Warn | NotChecked | Note | Examined


class Objects(NamedTuple):
    """A kind of object. An object that several nodes have counts once for each node."""

    noun: str
    luns: Callable[[AuditEvidence, str], Collection[str]] | None = None
    """Returns the LUNs of a node that the check is about. Those without a working path are reported as not checked."""
    are_maps: bool = False
    """Whether a host without multipath-tools cannot have any."""


class Check(NamedTuple):
    """One entry of the audit's table."""

    code: Code
    title: str
    """The statement that is true if the check passes."""
    consequence: str
    run: Callable[[AuditEvidence], Iterable[Result]]
    objects: Objects
    failover: Effect
    """The effect on the answer whether failover works. The effects have no default, so that no check gives a yes by omission."""
    reboot: Effect
    """The effect on the answer whether the storage returns. `pathmesh audit --strict` fails if a `NEEDED` check was not made."""
    needs: tuple[type[Facts], ...] = ()
    """The facts without which a node counts as not checked."""
    needs_maps: bool = False
    """Whether a node counts as not checked while its multipathd does not answer."""
    compares_nodes: bool = False
    """Whether the check needs a cluster, so that `pathmesh audit --local` cannot run it."""
    in_status: bool = False
    """Whether a warning can be `broken`. Such a check also runs for the status, so it must be cheap."""
    is_beyond_host: bool = False
    """Whether many sound hosts cannot make the check, such as those without labels. A yes for failover then says that it is missing."""
    fault: str = ""
    """The title of its warnings. The default is the description of its code."""

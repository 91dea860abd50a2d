"""A layer as the readers build it, and its three results."""

from collections.abc import Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from apply.cells.audit.layers import DOES_NOT_RETURN, NOT_CHECKED, RETURNS, Kind, Verdict


@dataclass(frozen=True, eq=False)
class Layer:
    """One thing that a boot must restore. Several layers can share one below them.

    Acceptances are stored under the name, so it must be the same after a reboot. The verdict is about this layer alone.
    """

    kind: Kind
    name: str
    verdict: Verdict
    below: Sequence["Layer"] = ()
    lun: str = ""
    """The WWID, if the layer is a map or a disk."""
    keys: Sequence[str] = ()
    """See `LayerGroup.keys`."""
    unit: str = ""
    """The unit that sets the layer up at boot. A program that does not wait for its devices must start after that unit."""
    ends_early: bool = False
    """Whether that unit counts as started before the layer exists, so that starting after it is not enough."""

    @property
    def is_on_network(self) -> bool:
        """Whether the layer needs a login or a connection, which a boot makes only after the network has started."""
        return self.kind in (Kind.SESSION, Kind.CONTROLLER) or any(layer.is_on_network for layer in self.below)


def returns(evidence: str, code: str = "") -> Verdict:
    """Return the verdict on a layer that the boot restores. The evidence must not name the layer."""
    return Verdict(RETURNS, evidence, code=code)


def fails(faults: str, evidence: str, cure: str, code: str = "") -> Verdict:
    """Return the verdict on a layer that the boot does not restore. It becomes a warning.

    `faults` has a fixed token for each kind of fault that the evidence names. Acceptances store the tokens, so never rename one.
    """
    return Verdict(DOES_NOT_RETURN, evidence, cure, code, faults=faults)


def not_checked(faults: str, reason: str, settle: str, code: str = "") -> Verdict:
    """Return the verdict on a layer without evidence either way. An admin can accept it. `faults` is as for `fails`."""
    return Verdict(NOT_CHECKED, reason, settle, code, faults=faults)


def unreadable(reason: str, settle: str = "Remove that cause, and repeat the audit as root", code: str = "") -> Verdict:
    """Return the verdict on a layer whose facts could not be read. An admin cannot accept it."""
    return Verdict(NOT_CHECKED, reason, settle, code, is_unreadable=True)


def combined(objections: Sequence[Verdict]) -> Verdict:
    """Return one verdict that names all of the worst objections, so that accepting one of them hides no other."""
    worst = [verdict for verdict in objections if verdict.result == DOES_NOT_RETURN] or objections
    if unread := next((verdict for verdict in worst if verdict.is_unreadable), None):
        return unread
    evidence = "; ".join(dict.fromkeys(verdict.evidence for verdict in worst))
    faults = " ".join(dict.fromkeys(token for verdict in worst for token in verdict.faults.split()))
    cure = ". ".join(dict.fromkeys(verdict.cure for verdict in worst if verdict.cure))
    # A rule of the check `code` replaces the verdict, and knows only that check's faults.
    code = worst[0].code if all(verdict.code == worst[0].code for verdict in worst) else ""
    return replace(worst[0], evidence=evidence, cure=cure, code=code, faults=faults)


def any_objection(*objections: Verdict | None) -> Verdict | None:
    """Return the `combined` verdict of those rules that object, or None if none does."""
    present = [verdict for verdict in objections if verdict is not None]
    return combined(present) if present else None

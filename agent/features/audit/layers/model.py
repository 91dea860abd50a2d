"""A layer as the readers build it, and its three results. No cure of a layer loses data."""

from collections.abc import Sequence
from dataclasses import dataclass

from msgspec.structs import asdict, astuple, replace

from apply.cells.audit.layers import DOES_NOT_RETURN, NOT_CHECKED, RETURNS, Kind, Verdict
from store.codes.advice import Role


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


class FaultWithDoubt(Verdict, frozen=True):
    """The verdict on a layer that does not return, and that would not be checked without that fault.

    The facts list the doubt as a layer of its own with the same name. It has its own ID, so accepting the fault does not hide it.
    """

    doubt: Verdict = Verdict()


def separated(verdict: Verdict) -> tuple[Verdict, ...]:
    """Return a verdict without its doubt, and then that doubt if it has one."""
    if not isinstance(verdict, FaultWithDoubt):
        return (verdict,)
    return Verdict(*astuple(verdict)[:-1]), verdict.doubt


def returns(evidence: str, code: str = "") -> Verdict:
    """Return the verdict on a layer that the boot restores. The evidence must not name the layer."""
    return Verdict(RETURNS, evidence, code=code)


def fails(faults: str, evidence: str, cure: str, code: str = "") -> Verdict:
    """Return the verdict on a layer that the boot does not restore. It becomes a warning.

    `faults` has a fixed token for each kind of fault that the evidence names. Acceptances store the tokens, so never rename one.
    """
    return Verdict(DOES_NOT_RETURN, evidence, cure, code, faults=faults, role=Role.FIRST)


def not_checked(faults: str, reason: str, settle: str, code: str = "") -> Verdict:
    """Return the verdict on a layer without evidence either way. An admin can accept it. `faults` is as for `fails`."""
    return Verdict(NOT_CHECKED, reason, settle, code, faults=faults, role=Role.FIRST)


def unreadable(reason: str, settle: str = "Remove that cause, and repeat the audit as root", code: str = "") -> Verdict:
    """Return the verdict on a layer whose facts could not be read. An admin cannot accept it."""
    return Verdict(NOT_CHECKED, reason, settle, code, is_unreadable=True, role=Role.FIRST)


def combined(objections: Sequence[Verdict]) -> Verdict:
    """Return one verdict that has all of the objections, so that accepting one of them hides no other."""
    parts = [part for verdict in objections for part in separated(verdict)]
    faults = [verdict for verdict in parts if verdict.result == DOES_NOT_RETURN]
    doubts = [verdict for verdict in parts if verdict.result != DOES_NOT_RETURN]
    if faults and doubts:
        return FaultWithDoubt(**asdict(_joined(faults)), doubt=_joined(doubts))
    return _joined(parts)


def _joined(verdicts: Sequence[Verdict]) -> Verdict:
    """Return one verdict in place of several with the same result."""
    if unread := next((verdict for verdict in verdicts if verdict.is_unreadable), None):
        return unread
    evidence = "; ".join(dict.fromkeys(verdict.evidence for verdict in verdicts))
    faults = " ".join(dict.fromkeys(token for verdict in verdicts for token in verdict.faults.split()))
    cure = ". ".join(dict.fromkeys(verdict.cure for verdict in verdicts if verdict.cure))
    # A rule of the check `code` replaces the verdict, and knows only that check's faults.
    code = verdicts[0].code if all(verdict.code == verdicts[0].code for verdict in verdicts) else ""
    return replace(verdicts[0], evidence=evidence, cure=cure, code=code, faults=faults)


def any_objection(*objections: Verdict | None) -> Verdict | None:
    """Return the `combined` verdict of those rules that object, or None if none does."""
    present = [verdict for verdict in objections if verdict is not None]
    return combined(present) if present else None


def with_objection(verdict: Verdict, objection: Verdict | None) -> Verdict:
    """Return a verdict with any result, after one more rule has had the chance to object."""
    if objection is None:
        return verdict
    return objection if verdict.result == RETURNS else combined([verdict, objection])

"""The results that the layers of the nodes add to the checks.

A layer's verdict names the check that reports it. Most of those checks also have rules for known mistakes, which give a better cure.
If such a rule already reports the layer, the verdict adds nothing.
"""

from collections.abc import Iterator, Sequence
from functools import cached_property

from agent.features.audit.layers.model import unreadable
from agent.features.audit.layers.nouns import words_before_name
from agent.features.audit.model.check import Examined, NotChecked, Result, Warn, about
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.facts import reported_cure
from apply.cells.audit.layers import DOES_NOT_RETURN, RETURNS, Kind, LayerFacts, LayerGroup, Verdict
from apply.cells.audit.mounts import ELSEWHERE, KERNEL_NAME, MISSING, PATH_DEVICE
from store.codes.audit import boot, mounts
from store.codes.audit.boot import LAYER_NOT_PERSISTENT
from store.codes.entry import Code

_REPORTING_CODES = frozenset(
    {boot.SERVICE_NOT_ENABLED, boot.MAP_NOT_PERSISTENT, boot.INTERFACE_NOT_STARTED, boot.INITIATOR_NAME_CHANGED}
    | {mounts.MOUNT_SOURCE_WRONG, mounts.GUEST_DISK_UNSTABLE, mounts.VG_HIDDEN, mounts.VOLUME_NOT_ACTIVATED}
)
_FAULTS_OF_NAMES = (ELSEWHERE, KERNEL_NAME, MISSING, PATH_DEVICE)
_MALFORMED = unreadable("this version of Pathmesh cannot read the layer", "Run the audit on that node")


class NodeLayers:
    """The layers of one node. The positions in the facts come from a peer, so they are validated here."""

    def __init__(self, facts: LayerFacts) -> None:
        self.groups = facts.layers
        self._verdicts = facts.verdicts

    def verdict(self, group: LayerGroup) -> Verdict:
        """Return the verdict of a layer."""
        return self._verdicts[group.verdict] if 0 <= group.verdict < len(self._verdicts) and group.names else _MALFORMED

    def below(self, position: int) -> list[int]:
        """Return the positions of the layers directly below one."""
        return [lower for lower in self.groups[position].below if 0 <= lower < position]

    @cached_property
    def luns(self) -> list[frozenset[str]]:
        """The LUNs at or below each layer, as far as the facts list them."""
        luns: list[frozenset[str]] = []
        for position, group in enumerate(self.groups):
            luns.append(frozenset(group.luns).union(*(luns[lower] for lower in self.below(position))))
        return luns


def code_of(verdict: Verdict) -> Code:
    """Return the check that reports a verdict. A later version may name one that this version does not have."""
    return next((code for code in _REPORTING_CODES if code == verdict.code), LAYER_NOT_PERSISTENT)


def layer_results(code: Code, evidence: AuditEvidence, own: Sequence[Result]) -> Iterator[Result]:
    """Yield the results of the layers that the check `code` reports, given the results of its `own` rules."""
    if code != LAYER_NOT_PERSISTENT and code not in _REPORTING_CODES:
        return
    counted = {result.node for result in own if isinstance(result, Examined)}
    for node, facts in evidence.facts(LayerFacts).items():
        layers, examined = NodeLayers(facts), 0
        reported = [result for result in own if result.node == node and isinstance(result, Warn | NotChecked)]
        for position, group in enumerate(layers.groups):
            verdict = layers.verdict(group)
            is_own = code_of(verdict) == code
            if verdict.result in (RETURNS, DOES_NOT_RETURN) and (is_own or code == LAYER_NOT_PERSISTENT):
                examined += max(group.count, 0)
            if is_own and verdict.result != RETURNS and not any(_replaces(result, group, verdict, code) for result in reported):
                yield _result(node, code, group, verdict, sorted(layers.luns[position]))
        if examined and node not in counted:
            yield Examined(node, examined)


def _replaces(result: Warn | NotChecked, group: LayerGroup, verdict: Verdict, code: Code) -> bool:
    # Accepting a doubt must not hide that the layer does not return.
    hides_fault = isinstance(result, NotChecked) and result.can_accept and verdict.result == DOES_NOT_RETURN
    return is_about(result, group, code) and not hides_fault


def is_about(result: Warn | NotChecked, group: LayerGroup, code: Code) -> bool:
    """Return whether a result of the check `code` is known to be about a layer."""
    key = result.key if isinstance(result, Warn) else result.layer
    if code == LAYER_NOT_PERSISTENT:
        return key == _key(code, group)
    if isinstance(result, Warn) and not set(group.luns).isdisjoint(result.luns):
        return True
    if isinstance(result, Warn) and code == mounts.MOUNT_SOURCE_WRONG and group.kind == Kind.NAME:
        # These keys also begin with the mount point if the fault is the mount's own, or that of an encrypted volume.
        return key in group.names or key in (f"{name} {fault}" for name in group.keys for fault in _FAULTS_OF_NAMES)
    return any(key == name or key.startswith(f"{name} ") for name in (*group.names, *group.keys))


def _key(code: Code, group: LayerGroup) -> str:
    name = group.names[0] if group.names else ""
    return f"{group.kind} {name}" if code == LAYER_NOT_PERSISTENT else name


def _result(node: str, code: Code, group: LayerGroup, verdict: Verdict, luns: Sequence[str]) -> Warn | NotChecked:
    noun, name = words_before_name(group.kind), "".join(group.names[:1])
    text = about("{noun} {layer}: {reason}" if noun and name else "{noun}{layer}: {reason}", layer=name, noun=noun, reason=verdict.evidence)
    key, cure = _key(code, group), reported_cure(verdict.cure, verdict.role)
    if verdict.result == DOES_NOT_RETURN:
        return Warn(node, text, cure, luns, key, verdict=verdict, faults=verdict.faults)
    return NotChecked(
        node, text, luns, layer=key, settle=cure, can_accept=not verdict.is_unreadable, verdict=verdict, faults=verdict.faults
    )

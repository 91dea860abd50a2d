"""The comparison of an audit's report with the outcome of the reboot. It is the only module of the lab that knows the report."""

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, NamedTuple

from scripts.hostlab.booting.array import Target
from scripts.hostlab.mutation.disks import Manager
from scripts.hostlab.mutation.rounds import Mutant, Round
from scripts.hostlab.mutation.setups import HOSTS, Layer


class Verdict(StrEnum):
    """What the audit has said of a setup before the reboot."""

    PASSED = "passed"
    RIGHT_LAYER = "warned for the right layer"
    ELSEWHERE = "warned elsewhere"
    NOT_CHECKED = "not checked"


_KINDS = {
    Layer.MOUNT: {"mount", "device-name"},
    Layer.SWAP: {"swap", "device-name"},
    Layer.GUEST: {"guest", "device-name"},
    Layer.PARTITION: {"partition"},
    Layer.LUKS: {"luks", "device-name"},
    Layer.MD: {"md", "device-name"},
    Layer.VOLUME: {"logical-volume", "volume-group", "device-name"},
    Layer.MAP: {"map", "device-name"},
    Layer.SESSION: {"iscsi-session"},
    Layer.NETWORK: {"route", "address", "interface"},
}
"""The report's kinds of layer that a step can break. A step that names a device, or gives it its name, can break that name."""
_KINDS_OF_ACTION = {"disable": {"service"}, "mask": {"service"}, "uninstall": {"service", "software"}}


class Finding(NamedTuple):
    """A warning or a gap. `about` is a kind of layer, or the code of a check that names no layer."""

    about: str
    is_warning: bool


@dataclass(frozen=True)
class Score:
    """The result of a mutant, or of an unchanged setup. `blind_spot` is the topic in the report's `cannot_see` that excuses a pass."""

    manager: Manager
    setup: str
    mutant: Mutant | None
    failed: bool
    verdict: Verdict
    findings: tuple[str, ...] = ()
    blind_spot: str = ""

    @property
    def is_false_pass(self) -> bool:
        return self.failed and self.verdict is Verdict.PASSED and not self.blind_spot


def score(of: Round, status: int, report: Any, works: Mapping[str, bool]) -> Iterator[Score]:
    """Yield the score of each mutant of a round, or of each setup if it has none. `status` is the exit status of the audit."""
    subjects = [(mutant.setup, mutant) for mutant in of.mutants] or [(name, None) for name in of.setups]
    for setup, mutant in subjects:
        # A mutant that has a boot to itself is the cause of everything that happens.
        reach = of.setups if len(of.mutants) == 1 else [setup]
        lost = [name for name in reach if not works[name]]
        findings = findings_of(report, of.manager, lost or reach)
        if status and not findings_of(report, of.manager, of.setups):
            findings = {Finding(f"exit status {status}", is_warning=False)}
        verdict = _verdict(findings, mutant)
        blind_spot = _blind_spot(mutant, report) if mutant and lost and verdict is Verdict.PASSED else ""
        words = tuple(sorted(finding.about if finding.is_warning else f"{finding.about}?" for finding in findings))
        yield Score(of.manager, setup, mutant, bool(lost), verdict, words, blind_spot)


def findings_of(report: Any, manager: Manager, setups: Collection[str]) -> set[Finding]:
    """Return the report's warnings and gaps for these setups, including those that belong to no particular setup."""
    findings, codes_of_layers = set(), set()
    for user in report["layers"]:
        for layer in user["layers"]:
            if layer["result"] != "returns":
                codes_of_layers.add(layer["code"])
                if _concerns(manager, setups, [*user["luns"], *user["names"]]):
                    findings.add(Finding(layer["kind"], layer["result"] == "does-not-return"))
    for check in report["checks"]:
        if check["code"] in codes_of_layers:
            continue
        gaps = check["not_checked"] if check["code"] in report["strict"]["not_checked"] else []
        for entry in (*check["warnings"], *gaps):
            if _concerns(manager, setups, [*entry["luns"], entry.get("evidence", "")]):
                findings.add(Finding(check["code"], entry not in gaps))
    return findings


def _concerns(manager: Manager, setups: Collection[str], texts: Collection[str]) -> bool:
    words = set(re.findall(r"[\w./:-]*\w", " ".join(texts)))
    owners = set()
    for number, setup in enumerate(HOSTS[manager].setups, 1):
        target = Target(setup.name, number)
        if words & {target.wwid(1), target.wwid(2), target.iqn, f"/srv/{setup.name}"}:
            owners.add(setup.name)
    return not owners or not owners.isdisjoint(setups)


def _verdict(findings: Collection[Finding], mutant: Mutant | None) -> Verdict:
    warned = {finding.about for finding in findings if finding.is_warning}
    if mutant is not None and warned & (_KINDS[mutant.layer] | _KINDS_OF_ACTION.get(mutant.change.action, set())):
        return Verdict.RIGHT_LAYER
    if warned:
        return Verdict.ELSEWHERE
    return Verdict.NOT_CHECKED if findings else Verdict.PASSED


def _blind_spot(mutant: Mutant, report: Any) -> str:
    """Return the topic under which the report says that it cannot see the mutated secret, if there is one."""
    is_listed = any(spot["topic"] == mutant.secret for spot in report["cannot_see"])
    return mutant.secret if is_listed else ""

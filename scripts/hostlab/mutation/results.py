"""The recorded audits and reboots of a run, and the work that is still missing. A run resumes by reviewing them."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, TypeVar

import msgspec

from scripts.hostlab.mutation.disks import Manager
from scripts.hostlab.mutation.rounds import Round
from scripts.hostlab.mutation.scoring import Score, findings_of, score
from scripts.hostlab.mutation.setups import Layer

_EMERGENCY = "Dependency failed for local-fs.target"


@dataclass(frozen=True)
class Audit:
    """The audit before a reboot. `code` is a hash of the source tree that has made it."""

    code: str
    status: int
    report: Any


@dataclass(frozen=True)
class Reboot:
    """Whether each setup worked after the reboot, and the evidence of why not."""

    works: dict[str, bool]
    cancelled: tuple[str, ...] = ()
    journal: str = ""


@dataclass(frozen=True)
class Missing:
    """A round that must run. If its reboot is known, it needs only the audit."""

    round: Round
    needs_reboot: bool


Record = TypeVar("Record", Audit, Reboot)


class Results:
    """The records in `directory`. If `code` is given, the audits of any other code count as missing.

    `only` limits that to the rounds of some mutants and unchanged hosts, given by their numbers and their network managers.
    """

    def __init__(self, directory: Path, code: str = "", only: Collection[int | Manager] = ()) -> None:
        self._directory = directory
        self._code = code
        self._only = only

    def save(self, of: Round, record: Audit | Reboot) -> None:
        """Store a record, so that an interruption leaves it complete or absent."""
        path = self._path(of, type(record))
        path.parent.mkdir(parents=True, exist_ok=True)
        path.with_suffix(".new").write_bytes(msgspec.json.format(msgspec.json.encode(record)))
        path.with_suffix(".new").rename(path)

    def review(self, of: Round, reboot: Reboot | None = None) -> Iterator[Score | Missing]:
        """Yield the scores of a round, or the work that they need. `reboot` is the outcome, if a larger round has shown it.

        A mutant that reaches beyond its own setup would be credited to the others. The round is then split until the controls are unharmed.
        """
        reboot = self._load(of, Reboot) or reboot
        if reboot is not None and not all(reboot.works[name] for name in of.controls):
            # The usual causes are a mount that ends the boot in emergency mode, and a file that stops the whole network manager.
            for part in of.split(Layer.MOUNT if _EMERGENCY in reboot.journal else Layer.NETWORK):
                yield from self.review(part)
            return
        audit = self._load(of, Audit)
        if reboot is None or audit is None or self._is_outdated(of, audit):
            yield Missing(of, needs_reboot=reboot is None)
        elif of.controls and findings_of(audit.report, of.manager, of.controls):
            for part in of.split(Layer.NETWORK):
                mutated = {mutant.setup for mutant in part.mutants}
                yield from self.review(
                    part, replace(reboot, works={name: name not in mutated or reboot.works[name] for name in part.setups})
                )
        else:
            for result in score(of, audit.status, audit.report, reboot.works):
                if result.mutant is not None and result.is_false_pass and len(of.mutants) > 1:
                    yield from self.review(Round(of.manager, (result.mutant,)))  # Another mutant may have caused the failure.
                else:
                    yield result

    def _is_outdated(self, of: Round, audit: Audit) -> bool:
        subjects: list[int | Manager] = [mutant.number for mutant in of.mutants] or [of.manager]
        is_chosen = not self._only or any(subject in self._only for subject in subjects)
        return is_chosen and self._code not in ("", audit.code)

    def _load(self, of: Round, kind: type[Record]) -> Record | None:
        path = self._path(of, kind)
        return msgspec.json.decode(path.read_bytes(), type=kind) if path.exists() else None

    def _path(self, of: Round, kind: type) -> Path:
        return self._directory / f"{of.name}.{kind.__name__.lower()}.json"

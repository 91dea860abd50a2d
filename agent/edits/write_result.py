"""The result of a write, and its JSON form."""

from collections.abc import Mapping
from dataclasses import dataclass

from agent.edits.draft import Draft, DraftSummary, LunChange
from agent.edits.renames import Renames
from agent.responses.writes import WriteJson
from store.codes.finding import Finding
from store.document import WWID_PREFIX, Options
from store.replica.clocks import Dot


@dataclass(frozen=True, slots=True)
class WriteResult:
    """The result of a write or a dry run."""

    draft: Draft
    summary: DraftSummary
    edits: tuple[Dot, ...]
    """The edits in order, usually just one. Empty for a dry run or if nothing changed."""
    dry_run: bool
    renames: Renames
    """The input of `agent.reports.used_names`."""
    host_warnings: tuple[Finding, ...] = ()
    """The warnings from the nodes' reports: about LVM's autoactivation, NVMe connects and kept queueing."""

    @property
    def edit(self) -> Dot | None:
        """The last edit. A node that has this edit also has all the earlier ones."""
        return self.edits[-1] if self.edits else None

    @property
    def digest(self) -> str:
        """The digest of the configuration after the write."""
        return self.summary.digest

    @property
    def overrides_digest(self) -> str:
        """The digest of the overrides after the write."""
        return self.summary.overrides_digest

    @property
    def changed(self) -> tuple[str, ...]:
        """The keys that changed."""
        return tuple(sorted(self.draft.changes))

    @property
    def warnings(self) -> tuple[Finding, ...]:
        """The warnings about the write."""
        return (*self.summary.warnings, *self.host_warnings)

    @property
    def diff(self) -> str:
        """The unified diff of the configuration and the overrides."""
        return self.summary.diff

    @property
    def after(self) -> Mapping[str, Options]:
        """The configuration and the overrides after the write, by key."""
        return self.draft.after

    @property
    def luns(self) -> tuple[LunChange, ...]:
        """The existing LUNs that the write removes, disables or changes."""
        return self.summary.luns

    def json(self) -> WriteJson:
        """Return the body of the API response."""
        return {
            "digest": self.digest,
            "overrides_digest": self.overrides_digest,
            "edit": str(self.edit) if self.edit else None,
            "edits": list(map(str, self.edits)),
            "changed": list(self.changed),
            "added": list(self.summary.added),
            "removed": list(self.summary.removed),
            "warnings": [p.problem_json() for p in self.warnings],
            "diff": self.diff,
            "luns": [lun.json() for lun in self.luns],
            "aliases": self._aliases(),
            "dry_run": self.dry_run,
        }

    def _aliases(self) -> dict[str, str]:
        """Return the aliases of the changed LUNs by WWID. A removed LUN has its last alias."""
        removed = {lun.wwid: lun.alias for lun in self.luns if lun.alias and WWID_PREFIX + lun.wwid not in self.after}
        written = {key: options for key, options in self.draft.changes.items() if key.startswith(WWID_PREFIX) and options}
        return removed | {key.removeprefix(WWID_PREFIX): options["alias"] for key, options in written.items() if "alias" in options}

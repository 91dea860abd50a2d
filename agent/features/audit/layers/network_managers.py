"""The network managers of a host: which of them start at boot, which is responsible for a link, and what the last boot proves."""

from collections.abc import Collection, Sequence
from pathlib import Path
from typing import NamedTuple

from apply.cells.audit.boot import Service, Start
from apply.volumes.boot.iscsi_settings import initramfs_may_log_in
from apply.volumes.boot.network.files import mentioning
from apply.volumes.boot.network.naming import naming_evidence
from apply.volumes.boot.network.plan import NetworkHost, Plan, PlannedLink
from apply.volumes.boot.network.running import Flow


class Claim(NamedTuple):
    """A manager that defines a link."""

    plan: Plan
    link: PlannedLink

    @property
    def service(self) -> Service:
        """The unit that starts the link."""
        return self.link.service or self.plan.service


class NetworkManagers:
    """The plans of all managers in one reading. All methods block."""

    def __init__(self, host: NetworkHost, plans: Sequence[Plan], kernel_options: Collection[str]) -> None:
        self._host = host
        self.plans = plans
        self.has_early_login = initramfs_may_log_in(host.root, kernel_options)
        self.started = [plan for plan in plans if plan.service.start is not Start.UNKNOWN and not plan.service.stays_stopped]
        """The managers that start at boot."""
        self.incomplete = [plan for plan in self.started if plan.may_start]
        """The started managers that may set up more than their plans have."""

    def files(self) -> list[Path]:
        """Return the configuration of the managers that start at boot."""
        return [file for plan in self.started for file in plan.files]

    def starting(self, name: str) -> list[Claim]:
        """Return the managers that would start a link."""
        return [claim for claim in self._definitions(name) if claim.link.obstacle is None and not claim.service.stays_stopped]

    def claim(self, name: str) -> Claim | None:
        """Return the manager that is responsible for a link. One whose unit does not start counts only if no other can be."""
        if starting := self.starting(name):
            return starting[0]
        definitions = self._definitions(name)
        for claim in definitions:
            if not claim.service.stays_stopped:
                return claim
        may_be_another = self.has_early_login or any(plan.may_start or plan.rejection for plan in self.started)
        if may_be_another or not definitions:
            return None
        return definitions[0]

    def service(self, name: str) -> Service | None:
        """Return the unit that must start for a link."""
        if claim := self.claim(name):
            return claim.service
        return next((plan.service for plan in self.incomplete if files_about(name, plan)), None)

    def is_attached(self, lower: str, upper: str) -> bool:
        """Return whether a link needs a verdict of its own. That on `upper` already reports a port which its manager omits."""
        claim = self.claim(upper)
        return claim is None or lower in claim.link.lowers or self.claim(lower) is not None

    def planned_links(self) -> dict[str, PlannedLink]:
        """Return the links that would start, by name. For a running link, the responsible manager takes precedence."""
        links = {}
        for plan in self.started:
            for name, link in plan.links.items():
                if link.obstacle is None:
                    links[name] = link
        for name in self._host.links:
            claim = self.claim(name)
            if claim and claim.link.obstacle is None:
                links[name] = claim.link
        return links

    def own_programs(self, plan: Plan) -> list[Path]:
        """Return the admin's own programs among those that a manager runs."""
        return [file for file in plan.programs if self._host.name_of(file).startswith(("/etc/", "/usr/local/", "/opt/", "/root/"))]

    def last_boot_vouches(self, plan: Plan, flows: Sequence[Flow]) -> bool:
        """Return whether the flows' addresses came up during the last boot, from the files that the next boot will use."""
        host = self._host
        times = [flow.source.created or 0.0 for flow in flows]
        if not all(map(host.last_boot.includes, times)):
            return False
        others = [file for other in self.started if other is not plan for file in other.files]
        files = [*plan.files, *plan.programs, *others, *host.units.files(plan.service.unit), *naming_evidence(host)]
        return not host.changed_since(files, min(times))

    def _definitions(self, name: str) -> list[Claim]:
        return [Claim(plan, plan.links[name]) for plan in self.plans if name in plan.links]


def files_about(name: str, plan: Plan) -> list[Path]:
    """Return a manager's files that mention a link, or are named after it."""
    return [file for file in plan.files if file.name == f"ifcfg-{name}" or mentioning([file], name)]

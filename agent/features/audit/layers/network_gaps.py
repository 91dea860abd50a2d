"""The verdicts on a link, an address or a route that the managers' plans lack, or leave in doubt.

Something else may still set it up, so each method looks for such evidence before it reports a fault. `network_verdicts` has the table.
"""

from collections.abc import Sequence
from typing import NamedTuple

from agent.cluster.diagnosis.file_owners import ANY_MANAGER, HOST_MANAGER, MANAGER_FILES
from agent.features.audit.layers.model import fails, not_checked, returns, unreadable
from agent.features.audit.layers.network_links import is_bond_member, unproven
from agent.features.audit.layers.network_managers import Claim, NetworkManagers, files_about
from apply.cells.audit.boot import Start
from apply.cells.audit.layers import DOES_NOT_RETURN, Verdict
from apply.volumes.boot.network.files import mentioning, mentions, with_contents
from apply.volumes.boot.network.naming import pending_name
from apply.volumes.boot.network.plan import NetworkHost, NotSetUp, Plan
from apply.volumes.boot.network.running import BOND, Flow, Link, stack_of
from store.codes.audit.boot import INTERFACE_NOT_STARTED

SETTLE_SCRIPT = f"Move it into {MANAGER_FILES} {ANY_MANAGER}"
"""Applying the files would interrupt a path, and settle nothing, because only a boot vouches for them."""
_BY_LAST_BOOT = "it came up during the last boot, and its files have not changed since"
_SCRIPTS = (
    "etc/rc.local",
    "etc/rc.d/rc.local",
    "etc/systemd/system",
    "etc/network/if-up.d",
    "etc/network/routes",
    "etc/NetworkManager/dispatcher.d",
    "etc/networkd-dispatcher",
    "usr/local/sbin",
)
"""The usual places of an admin's own commands."""


class _PossibleOrigin(NamedTuple):
    """A manager that may set up something that its plan lacks, and the reason to think so."""

    plan: Plan
    reason: str


class VerdictsBeyondPlans:
    """The verdicts that the plans alone do not decide. `flows` are those that need the layer. All methods block."""

    def __init__(self, host: NetworkHost, managers: NetworkManagers) -> None:
        self._host = host
        self._managers = managers

    def doubtful(self, doubt: Verdict, claim: Claim | None, flows: Sequence[Flow], code: str = "") -> Verdict:
        """Return the verdict on something that a plan has, but with a doubt."""
        if claim and self._managers.last_boot_vouches(claim.plan, flows):
            return returns(_BY_LAST_BOOT, code)
        return unproven(doubt.faults, doubt.evidence, code)

    def unstarted(self, link: Link, claim: Claim | None, flows: Sequence[Flow]) -> Verdict:
        """Return the verdict on a link that no plan starts."""
        obstacle = self._start_obstacle(claim) or self._removed_manager(link)
        if any(self._managers.last_boot_vouches(plan, flows) and self._is_described(link, plan) for plan in self._managers.incomplete):
            return returns(_BY_LAST_BOOT, INTERFACE_NOT_STARTED)
        if self._managers.incomplete:
            return _unanswered(self._managers.incomplete[0], INTERFACE_NOT_STARTED)
        if self._managers.has_early_login:
            return not_checked("early-login", f"the initramfs may bring up {link.name}", SETTLE_SCRIPT, INTERFACE_NOT_STARTED)
        if obstacle is not None:
            return fails(*obstacle, INTERFACE_NOT_STARTED)
        if renamed := self.pending_rename(link.name, INTERFACE_NOT_STARTED):
            return renamed
        if other := self._other_origin([str(flow.source.address.ip) for flow in flows], flows):
            return not_checked("no-entry", f"no network manager starts {link.name}, but {other}", SETTLE_SCRIPT, INTERFACE_NOT_STARTED)
        obstacle = NotSetUp("no-entry", f"no network manager starts {link.name} at boot", f"Add it to {MANAGER_FILES} {HOST_MANAGER}")
        return fails(*_with_cause(obstacle, self._managers.started), INTERFACE_NOT_STARTED)

    def missing(self, obstacle: NotSetUp, value: str, flows: Sequence[Flow], claim: Claim | None) -> Verdict:
        """Return the verdict on something that the plans lack. A file that creates it anyway would mention `value`."""
        origins = self._possible_origins(value, claim)
        if any(self._managers.last_boot_vouches(plan, flows) for plan in self._plans_mentioning(value, origins, claim)):
            return returns(_BY_LAST_BOOT)
        if origins:
            return unproven(obstacle.fault, f"it seems that {obstacle.problem}; however, {origins[0].reason}")
        for plan in self._managers.incomplete:
            if claim is None or plan is not claim.plan:
                return _unanswered(plan)
        other = self._other_origin_of_value(value, flows)
        if claim is None and self._managers.has_early_login:
            other = "the initramfs may set it up"
        if other:
            return not_checked(obstacle.fault, f"{obstacle.problem}; however, {other}", SETTLE_SCRIPT)
        return fails(*_with_cause(obstacle, [claim.plan] if claim else []))

    def unless_renamed(self, verdict: Verdict, name: str) -> Verdict:
        """Return the verdict on an address or a route of a link, unless the plans may have that link under its next name."""
        is_lost = verdict.result == DOES_NOT_RETURN and self._managers.claim(name) is None
        if not is_lost:
            return verdict
        return self.pending_rename(name) or verdict

    def pending_rename(self, name: str, code: str = "") -> Verdict | None:
        """Return the doubt about a link if the managers' files already use the next name of the hardware at or below it."""
        files = [file for file in self._managers.files() if file.suffix != ".link"]
        for link in stack_of(name, self._host.links):
            new_name = pending_name(self._host, link)
            if new_name and mentioning(files, new_name):
                reason = f"the next boot may rename {link.name} to {new_name}, so the configuration cannot be compared with what runs"
                settle = f"Check that the configuration gives {new_name} the settings of {link.name}, and reboot while the host is empty"
                return not_checked("pending-rename", reason, settle, code)
        return None

    def _start_obstacle(self, claim: Claim | None) -> NotSetUp | None:
        """Return why a link's manager would not start it. Without a manager, one that rejects its files may be the cause."""
        if claim:
            return claim.link.obstacle
        return next((plan.rejection for plan in self._managers.started if plan.rejection), None)

    def _removed_manager(self, link: Link) -> NotSetUp | None:
        # netplan has a plan for each renderer, and needs only one of them.
        installed = {plan.manager for plan in self._managers.plans if plan.service.start is not Start.UNKNOWN}
        for plan in self._managers.plans:
            if plan.manager not in installed and (file := mentioning(plan.files, link.name)):
                return NotSetUp(
                    "not-installed", f"{self._host.name_of(file)} mentions {link.name}, but {plan.manager} is not installed", "Install it"
                )
        return None

    def _is_described(self, link: Link, plan: Plan) -> bool:
        """Return whether a manager that gives no answer has a file about a link, which also has its MTU unless that is the default."""
        files = files_about(link.name, plan)
        if not files:
            return False
        inherited = [self._host.links[lower].mtu for lower in link.lowers if link.kind != BOND]
        has_default_mtu = link.mtu == min(inherited, default=link.initial_mtu)
        if has_default_mtu or is_bond_member(link, self._host.links):
            return True
        return mentioning(files, str(link.mtu)) is not None

    def _possible_origins(self, value: str, claim: Claim | None) -> list[_PossibleOrigin]:
        origins = []
        if claim and claim.link.may_add:
            origins.append(_PossibleOrigin(claim.plan, claim.link.may_add))
        for plan in self._managers.started:
            if _commands_mention(plan, value):
                origins.append(_PossibleOrigin(plan, "a stanza's command mentions it"))
        return origins

    def _plans_mentioning(self, value: str, origins: Sequence[_PossibleOrigin], claim: Claim | None) -> list[Plan]:
        """Return the managers that mention a value where their plans are incomplete. The last boot can vouch only for these."""
        plans = []
        for plan, _ in origins:
            if _commands_mention(plan, value) or mentioning(self._managers.own_programs(plan), value):
                plans.append(plan)
        if claim is None:
            plans += [plan for plan in self._managers.incomplete if mentioning(plan.files, value)]
        return plans

    def _other_origin_of_value(self, value: str, flows: Sequence[Flow]) -> str:
        words = f"mtu {value}" if value.isdecimal() else value
        # The kernel records only when an address appeared, so anything else may have been changed by hand since.
        is_address = any(value == str(flow.source.address.ip) for flow in flows)
        return self._other_origin([words], flows if is_address else [])

    def _other_origin(self, values: Sequence[str], flows: Sequence[Flow]) -> str:
        """Return a sign that something other than a network manager creates a layer, or an empty string."""
        scripts = with_contents(self._host.root, *_SCRIPTS)
        for value in values:
            if script := mentioning(scripts, value):
                return f"{self._host.name_of(script)} may set it up"
        if flows and all(self._managers.last_boot_vouches(plan, flows) for plan in self._managers.plans):
            return "something else did so during the last boot"
        return ""


def _commands_mention(plan: Plan, value: str) -> bool:
    return mentions("\n".join(plan.commands), value)


def _unanswered(plan: Plan, code: str = "") -> Verdict:
    if plan.is_unreadable:
        return unreadable(plan.may_start, code=code)
    return unproven("unanswered", plan.may_start, code)


def _with_cause(obstacle: NotSetUp, plans: Sequence[Plan]) -> NotSetUp:
    """Return the obstacle with its likely cause, if one of these managers skips a part of its files."""
    skipped = next((plan.skipped for plan in plans if plan.skipped), None)
    return NotSetUp(obstacle.fault, f"{obstacle.problem}, and {skipped.problem}", skipped.cure) if skipped else obstacle

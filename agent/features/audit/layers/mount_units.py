"""The units of mounts and swap areas: whether the next boot starts them, and whether they can start.

An `x-systemd.device-timeout` below 30 seconds in fstab or crypttab is proven only if the device came in that time at the last boot. A
longer one is in doubt if the device came later during that boot. An automount is exempt, because the next access tries again. An
`x-systemd.mount-timeout` or a unit's own timeout below 30 seconds needs a start by systemd that met it.
"""

from collections.abc import Iterator, Sequence

from agent.features.audit.layers.devices import Devices
from agent.features.audit.layers.model import Layer, any_objection, fails, not_checked, returns, unreadable
from agent.features.audit.layers.mount_sources import is_absent_device
from agent.features.audit.layers.mount_table import MountTable
from apply.cells.audit.layers import RETURNS, Verdict
from apply.multipathd.topology import sanitize
from apply.volumes.boot.entries import FSTAB
from apply.volumes.boot.generators import GENERATORS, generator_of
from apply.volumes.boot.units import path_of, unit_name
from store.codes.audit.boot import SERVICE_NOT_ENABLED
from store.shell import shell_command

_ONLY_HERE = "An entry is wrong if this file system moves between nodes, as under a cluster manager. Then accept this warning. Otherwise"


class MountUnits:
    """The verdicts on the mount units and swap units of one host. All methods block."""

    def __init__(self, devices: Devices, table: MountTable) -> None:
        self._devices = devices
        self._boot = devices.boot
        self._units = devices.boot.units
        self._table = table

    def started(self, suffix: str) -> list[str]:
        """Return the units of one type that the boot starts."""
        return sorted(unit for unit in self._units.started if unit.endswith(suffix) and self._units.exists(unit))

    def starter(self, unit: str) -> str:
        """Return the unit after which a mount can be used. With an automount, the first access waits for the mount."""
        automount = _automount_of(unit)
        return automount if self._units.starts(automount) else unit

    def name_obstacle(self, unit: str) -> Verdict | None:
        """Return the verdict on a mount unit that is not named after its place."""
        where = self._units.value(unit, "Mount.Where")
        if not where or unit_name(where, "mount") == unit:
            return None
        return fails("wrong-where", f"systemd refuses {unit}, because its name does not match Where=", "Correct the setting")

    def started_verdict(self, unit: str, *objections: Verdict | None) -> Verdict:
        """Return the verdict on a unit that the boot starts, given the objections to its entry."""
        origin = "the unit that systemd generates from /etc/fstab" if self._units.is_generated(unit) else "its unit"
        of_files = (self._boot.unit_obstacle(unit), self._requirement_obstacle(unit))
        of_last_boot = (self._boot.starts.timeout_doubt(unit), self._boot.starts.doubt(unit))
        return any_objection(*objections, *of_files, *of_last_boot) or returns(f"the boot starts {origin}")

    def not_started(self, unit: str, place: str) -> tuple[Verdict, Sequence[Layer]]:
        """Return the verdict on a mount whose unit the boot does not start, and the targets that should start it."""
        if reason := self._boot.unread_tables.get(FSTAB):
            return unreadable(reason), ()
        targets = [self._boot.service(target, code=SERVICE_NOT_ENABLED) for target in self._linked_targets(unit)]
        has_faulty_target = any(target.verdict.result != RETURNS for target in targets)
        if has_faulty_target and not self._units.is_masked(unit):
            return returns("systemd generates a unit from /etc/fstab, and links it to a target"), targets
        return self._devices.unless_managed(self._why_not_started(unit), place)

    def _why_not_started(self, unit: str) -> Verdict:
        if self._units.is_masked(unit):
            return fails("masked", f"{unit} is masked", f"{_ONLY_HERE}, run `{shell_command('systemctl', 'unmask', '--', unit)}`")
        if self._units.is_generated(unit):
            return fails("not-started", "the boot does not start its entry in /etc/fstab", f"{_ONLY_HERE}, remove `noauto` from the entry")
        if self._units.exists(unit):
            return fails("disabled", f"{unit} is not enabled", f"{_ONLY_HERE}, run `{shell_command('systemctl', 'enable', '--', unit)}`")
        if generator_of(self._boot.root, FSTAB) is not None:
            cure = f"{_ONLY_HERE}, add a line to /etc/fstab, with the option _netdev if the LUN is on a network"
            return fails("no-entry", "neither /etc/fstab nor a unit has an entry for it", cure)
        if self._boot.last.has_systemd:
            problem = f"the boot ignores /etc/fstab, because {GENERATORS[FSTAB]} is missing"
            return fails("generator-missing", problem, "Install or unmask it")
        settle = "Check that its boot mounts the file system after the login"
        return not_checked("other-init", "the host does not boot with systemd", settle)

    def _linked_targets(self, unit: str) -> Iterator[str]:
        for name in (unit, _automount_of(unit)):
            targets = self._units.generated_parents(name)
            if targets and not self._units.is_masked(name):
                yield from targets

    def _requirement_obstacle(self, unit: str) -> Verdict | None:
        """Return the verdict on a unit that requires another mount or a device that the boot cannot provide."""
        for required in self._units.required_by(unit):
            if self._is_lost(required, unit):
                problem = f"it requires {sanitize(path_of(required))}, which does not exist or cannot be mounted"
                return fails("requirement-missing", problem, "Remove that dependency or the other entry, and run `systemctl daemon-reload`")
        return None

    def _is_lost(self, required: str, unit: str) -> bool:
        root = self._boot.root
        path = path_of(required)
        if required.endswith(".device"):
            return is_absent_device(path, root) and path != self._units.value(unit, "Mount.What")  # its own source has a layer
        if required.endswith(".mount") and path not in self._table.by_place:
            return not self._units.exists(required) or is_absent_device(self._units.value(required, "Mount.What"), root)
        return False


def _automount_of(unit: str) -> str:
    return f"{unit.removesuffix('.mount')}.automount"

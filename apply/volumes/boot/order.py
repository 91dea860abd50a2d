"""The order in which the next boot starts its units (`After=` in systemd.unit(5), and the default dependencies of each kind of unit).

Some implicit dependencies are left out, so an order that is found here always exists.
"""

from collections import defaultdict
from collections.abc import Iterator
from functools import cached_property

from apply.volumes.boot.units import Units, mounts_for

_FALSE = frozenset({"0", "no", "false", "off"})
_NETWORK_TYPES = frozenset({"ceph", "cifs", "gfs", "gfs2", "glusterfs", "lustre", "nfs", "nfs4", "ocfs2", "smb3", "sshfs"})
_OF_INITRAMFS = ("-.mount", "usr.mount")


class StartOrder:
    """The order of one scan's units. All calls block."""

    def __init__(self, units: Units) -> None:
        self._units = units
        self._awaited: dict[str, set[str]] = {}

    def waits_for(self, unit: str, earlier: str) -> bool:
        """Return whether a unit starts after another one, directly or through units that the boot starts.

        The caller must know that `earlier` starts at all. A unit that waits for itself is part of an ordering cycle.
        """
        awaited = self._all_awaited(unit)
        in_between = {unit, *(awaited & self._units.started)}
        return earlier in awaited or not in_between.isdisjoint(self._later_than(earlier))

    def _all_awaited(self, unit: str) -> set[str]:
        if unit not in self._awaited:
            awaited, pending = set[str](), [unit]
            while pending:
                names = self._directly_awaited[pending.pop()] - awaited
                awaited |= names
                pending += names & self._units.started
            self._awaited[unit] = awaited
        return self._awaited[unit]

    @cached_property
    def _directly_awaited(self) -> dict[str, set[str]]:
        awaited: dict[str, set[str]] = defaultdict(set)
        for unit in self._units.started:
            own_name = self._units.own_name(unit)
            awaited[own_name].update(self._earlier_than(unit))
            for later in self._later_than(unit):
                awaited[later].add(own_name)
        return awaited

    def _earlier_than(self, unit: str) -> Iterator[str]:
        units = self._units
        yield from map(units.own_name, units.words(unit, "Unit.After"))
        yield from set(mounts_for(units.words(unit, "Unit.RequiresMountsFor", "Unit.WantsMountsFor"))) - {unit}
        if unit.endswith(".service") and self._has_defaults(unit):
            yield from ("sysinit.target", "basic.target")
        if unit.endswith(".mount") and self._has_defaults(unit) and "_netdev" in self._options(unit):
            yield from ("remote-fs-pre.target", "network-online.target")

    def _later_than(self, unit: str) -> Iterator[str]:
        yield from map(self._units.own_name, self._units.words(unit, "Unit.Before"))
        stem, _, kind = unit.rpartition(".")
        if kind == "automount" and self._has_defaults(unit):
            yield "local-fs.target"
        if kind == "mount" and self._has_defaults(unit) and not self._units.starts(f"{stem}.automount"):
            options = self._options(unit)
            if "nofail" not in options:
                yield "remote-fs.target" if "_netdev" in options else "local-fs.target"

    def _has_defaults(self, unit: str) -> bool:
        return unit not in _OF_INITRAMFS and self._units.value(unit, "Unit.DefaultDependencies").lower() not in _FALSE

    def _options(self, unit: str) -> list[str]:
        """Return a mount's options. systemd treats the network file systems as if they had `_netdev`."""
        options = self._units.value(unit, "Mount.Options").split(",")
        is_remote = self._units.value(unit, "Mount.Type").removeprefix("fuse.") in _NETWORK_TYPES
        return [*options, "_netdev"] if is_remote else options

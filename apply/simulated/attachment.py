"""How the paths of the LUN file are attached to the simulated host, and the numbers of their SCSI hosts and targets."""

import re
from collections import Counter
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import replace
from enum import Enum, auto
from itertools import count

from apply.simulated.lun_file import UNDEFINED, HostPortSpec, LunSpec, PathSpec

PCI_ADDRESS = re.compile(r"[0-9a-f]{4}(:[0-9a-f]{2}){2}\.[0-7]")


class Bus(Enum):
    """The attachment of a path. It is `UNKNOWN` if the file names neither a port nor a local adapter."""

    FC = auto()
    ISCSI = auto()
    SAS = auto()
    SATA = auto()
    RAID = auto()
    UNKNOWN = auto()


def bus_of(path: PathSpec) -> Bus:
    """Return how a path is attached."""
    if path.host_wwpn != UNDEFINED or path.target_wwpn != UNDEFINED:
        return Bus.FC
    if path.target_wwnn.startswith(("iqn.", "eui.", "naa.")):
        return Bus.ISCSI
    if not PCI_ADDRESS.fullmatch(path.host_adapter):
        return Bus.UNKNOWN
    if path.protocol == "scsi:sas":
        return Bus.SAS
    if path.port_group is not None:  # a LUN of an array
        return Bus.UNKNOWN
    if path.protocol == "scsi:ata":
        return Bus.SATA
    return Bus.RAID if path.protocol == "scsi:unspec" and path.target_wwnn == UNDEFINED else Bus.UNKNOWN


class _Numbers:
    """Distinct numbers for keys. A key keeps its number until it is no longer wanted."""

    def __init__(self) -> None:
        self.of: dict[Hashable, int] = {}

    def assign(self, wanted: Mapping[Hashable, int], reserved: Sequence[int] = ()) -> None:
        """Give each new key the number that it wants or, if that is taken or `reserved`, the lowest free number."""
        self.of = {key: number for key, number in self.of.items() if key in wanted}
        taken = {*self.of.values(), *reserved}
        for key, number in wanted.items():
            if key not in self.of and number not in taken:
                self.of[key] = number
                taken.add(number)
        free = (number for number in count() if number not in taken)
        for key in wanted:
            if key not in self.of:
                self.of[key] = next(free)


class ScsiNumbering:
    """The SCSI addresses of the paths. Each host port, iSCSI session and local adapter is one SCSI host, and each remote port one target.

    A file need not follow that rule, and the default addresses do not. The file's numbers are used wherever they fit.
    """

    def __init__(self) -> None:
        self._hosts = _Numbers()
        self._targets: dict[Hashable, _Numbers] = {}
        self._sessions: set[Hashable] = set()

    def host_of(self, wwpn: str) -> int:
        """Return the SCSI host of a Fibre Channel port of the last file."""
        return self._hosts.of[wwpn]

    def number(self, luns: Sequence[LunSpec], ports: Sequence[HostPortSpec]) -> dict[str, PathSpec]:
        """Return the paths of a new version of the file with their addresses, by device name."""
        paths = {path.dev: path for lun in luns for path in lun.paths}
        ends = [end for lun in luns for end in _ends(lun)]
        hosts: dict[Hashable, int] = {}
        targets: dict[Hashable, dict[Hashable, int]] = {}
        for path, host, target in ends:
            hosts.setdefault(host, path.hcil[0])
            if target is not None:
                targets.setdefault(host, {}).setdefault(target, path.hcil[2])
        for index, port in enumerate(ports):
            if port.wwpn:
                hosts.setdefault(port.wwpn, index)
        # A session that replaces another gets a new number. Otherwise its disks would look like the old ones with another portal.
        self._hosts.assign(hosts, [self._hosts.of[session] for session in self._sessions - hosts.keys()])
        self._sessions = {host for path, host, target in ends if target is None and bus_of(path) is Bus.ISCSI}
        self._targets = {host: self._targets.get(host) or _Numbers() for host in targets}
        for host, wanted in targets.items():
            self._targets[host].assign(wanted)
        for path, host, target in ends:
            _, channel, number, lun_number = path.hcil
            if target is not None:
                channel, number = 0, self._targets[host].of[target]
            if (address := (self._hosts.of[host], channel, number, lun_number)) != path.hcil:
                paths[path.dev] = replace(path, hcil=address)
        return paths


def _ends(lun: LunSpec) -> list[tuple[PathSpec, Hashable, Hashable | None]]:
    """Return each attached path with the keys of its SCSI host and of its remote port, if it has one.

    The file's number stands in for a missing name. Two paths of a LUN with equal names have different sessions or remote ports.
    """
    ends: list[tuple[PathSpec, Hashable, Hashable | None]] = []
    seen: Counter[Hashable] = Counter()
    for path in lun.paths:
        bus, (host, _, target, _) = bus_of(path), path.hcil
        names: Hashable
        if bus is Bus.FC:
            port = host if path.host_wwpn == UNDEFINED else path.host_wwpn
            names = (port, target if path.target_wwpn == UNDEFINED else path.target_wwpn)
            ends.append((path, port, (names, seen[names])))
        elif bus is Bus.ISCSI:
            names = (host if path.host_adapter == UNDEFINED else path.host_adapter, path.portal or host, path.target_wwnn)
            ends.append((path, (names, seen[names]), None))
        elif bus is not Bus.UNKNOWN:
            names = (path.host_adapter, host)
            ends.append((path, names, None))
        else:
            continue
        seen[names] += 1
    return ends

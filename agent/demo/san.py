"""A simulated SAN, which writes the LUN files of a cluster's simulated hosts. Without a setup from the catalogue, this is its wiring:

    host port n1-hba0, n2-hba0, …  --  fabric A  --  array ports CT0.FC0 and CT1.FC0
    host port n1-hba1, n2-hba1, …  --  fabric B  --  array ports CT0.FC1 and CT1.FC1

To inject a fault, call `fail` or `restore` with the name of a part, and then `write`. The hosts notice it at their next poll.
`hold` keeps a part in one of the `PHASES` that a real host passes within seconds.
"""

import json
import string
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import asdict, dataclass, field
from functools import cached_property
from pathlib import Path

from agent.demo.setups.catalogue import SETUPS, sample
from agent.demo.setups.host_files import (
    host_port_lines,
    local_disk_lines,
    path_end_lines,
    raid_wwid,
    write_namespace_users,
    write_nvme_tree,
)
from agent.demo.setups.wiring import Link, Pool, Port, Wiring
from apply.simulated.users import GuestSpec, Users

STATE_FILE = "san.json"
RAW_LUN, RAW_LUN_INDEX = "raw-01", 199
"""The LUN of the guest on a raw path (`Wiring.raw_guest`). It is not part of the cluster's configuration."""
SLOW_MS = 200
PHASES = ("blocked", "failed", "removed", "scanned", "handled")
"""The phases of a path between a failure and its return to the map, in their order (`apply.simulated.lun_file.Phase`)."""
_PRECEDENCE = ("removed", "failed", "blocked", "scanned", "handled")
"""If the parts of a path are in different phases, the path is in the first of these."""


@dataclass
class SimulatedSan:
    """The cabling, the LUNs and the current faults. `directory` is the cluster's, and its nodes are named n1, n2 and so on."""

    directory: Path
    nodes: int = 3
    luns: int = 12
    guests: bool = False
    """Whether virtual machines and containers run on the LUNs."""
    iops: int = 0
    """The reads per second on each working path to a LUN's optimized ports."""
    vendor: str = "PURE"
    product: str = "FlashArray"
    iscsi: bool = False
    serial: int = 0
    """The array's number. Arrays with different numbers have different ports and WWIDs."""
    setup: str = ""
    """The name of a setup in the catalogue. It takes precedence over `vendor`, `product`, `iscsi` and `serial`."""
    unzoned: list[str] = field(default_factory=list)
    """The parts whose links never existed, such as `n3+CT1`."""
    faults: dict[str, bool] = field(default_factory=dict)
    """The parts and LUNs that are down. The value is True if the kernel has removed their paths."""
    held: dict[str, str] = field(default_factory=dict)
    """The parts that are `blocked`, and thus also in `faults`, or that have returned as far as `scanned` or `handled`."""
    slowed: list[str] = field(default_factory=list)
    """The parts and LUNs whose paths work, but take `SLOW_MS` for each request."""
    sizes: dict[str, int] = field(default_factory=dict)
    """The size in bytes of each LUN that the array has grown. A host sees it after a rescan."""
    exported: int = 0
    """The number of LUNs, in addition to `luns`, that the array has exported since the hosts started. A host sees them after a scan."""
    unmapped: list[str] = field(default_factory=list)
    """The LUNs that the array has removed."""
    reused: dict[str, str] = field(default_factory=dict)
    """The LUNs whose number the array has given to another disk, with that disk's WWID."""
    mounts: dict[str, str] = field(default_factory=dict)
    """The node on which a LUN is mounted below /srv."""
    ports_move: bool = True
    """False during the first seconds of a controller's outage, before its partner answers at its addresses."""

    @classmethod
    def load(cls, directory: Path) -> "SimulatedSan":
        """Return the SAN that was last written to a cluster's directory."""
        return cls(directory, **json.loads((directory / STATE_FILE).read_text()))

    @property
    def node_names(self) -> list[str]:
        return [f"n{number}" for number in range(1, self.nodes + 1)]

    @cached_property
    def wiring(self) -> Wiring:
        if self.setup:
            return SETUPS[self.setup](self.node_names)
        return sample(self.node_names, self.vendor, self.product, self.serial, iscsi=self.iscsi)

    @property
    def wwids(self) -> dict[str, str]:
        """The WWID of each LUN, by its name."""
        return {f"vm-{index + 1:02}": self.pool(index).wwid.format(index + 1) for index in range(self.luns + self.exported)}

    @property
    def has_phases(self) -> bool:
        """Whether the paths pass all `PHASES`. Other paths can only fail or be removed."""
        return self.wiring.transport in ("fc", "iscsi")

    @property
    def array_ports(self) -> list[Port]:
        return self.wiring.visible_array_ports

    def host_ports(self, node: str) -> list[Port]:
        """Return a node's ports."""
        return [port for port in self.wiring.host_ports if port.owner == node]

    def links(self, node: str) -> list[Link]:
        """Return all links that a node is cabled for, including those that are down or not zoned."""
        return self.wiring.links(node)

    def pool(self, index: int) -> Pool:
        """Return the pool of the LUN with this index."""
        return self.wiring.pools[index % len(self.wiring.pools)]

    def device(self, index: int, link: Link) -> str:
        """Return the name of the device that leads over a link to the LUN with this index."""
        links = self.links(link.host.owner)
        return _device(index * len(links) + links.index(link))

    def fail(self, *parts: str, vanish: bool = False) -> None:
        """Fail the paths of these parts or LUNs. With `vanish`, the paths are removed, as the kernel does after `dev_loss_tmo`."""
        self._check(parts)
        self.faults |= dict.fromkeys(parts, vanish)
        self._release(parts)

    def hold(self, phase: str, *parts: str) -> None:
        """Put the paths of these parts into one of the `PHASES`, until `fail`, `restore` or another `hold`. Raises ValueError."""
        if phase not in PHASES:
            raise ValueError(f"unknown phase {phase!r} (phases: {', '.join(PHASES)})")
        is_short = phase not in ("failed", "removed")
        if is_short and not self.has_phases:
            raise ValueError(f"only Fibre Channel and iSCSI paths can be {phase}")
        if phase == "blocked" and not self.wwids.keys().isdisjoint(parts):
            raise ValueError("a LUN cannot be blocked, because the kernel blocks whole remote ports and sessions")
        self.fail(*parts, vanish=phase == "removed")
        if phase in ("scanned", "handled"):
            self.faults = {part: vanish for part, vanish in self.faults.items() if part not in parts}
        if is_short:
            self.held |= dict.fromkeys(parts, phase)

    def _release(self, parts: Collection[str]) -> None:
        self.held = {part: phase for part, phase in self.held.items() if part not in parts}

    def restore(self, *parts: str) -> None:
        """Undo only `fail` and `hold` for these parts, or for all if none is given. Raises ValueError for a part that was not failed."""
        self._check(parts)
        for part in parts:
            if part not in self.faults and part not in self.held:
                raise ValueError(f"{part} was not failed (failed parts: {', '.join(self.faults) or 'none'})")
        self.faults = {part: vanish for part, vanish in self.faults.items() if parts and part not in parts}
        self._release(parts or self.held)

    def slow(self, *parts: str) -> None:
        """Make the paths of these parts or LUNs slow."""
        self._check(parts)
        self.slowed = list(dict.fromkeys((*self.slowed, *parts)))

    def reset(self, *parts: str) -> None:
        """Undo `fail`, `slow` and `unmap` for these parts, or for all if none is given. Raises ValueError for a part without a fault."""
        self._check(parts)
        faulty = list(dict.fromkeys((*self.faults, *self.held, *self.slowed, *self.unmapped)))
        for part in parts:
            if part not in faulty:
                raise ValueError(f"{part} has no fault (parts with a fault: {', '.join(faulty) or 'none'})")
        restored = parts or faulty
        self.faults = {part: vanish for part, vanish in self.faults.items() if part not in restored}
        self._release(restored)
        self.slowed = [part for part in self.slowed if part not in restored]
        self.unmapped = [lun for lun in self.unmapped if lun not in restored]

    def has_uneven_latency(self) -> bool:
        """Return whether some host sends I/O to one LUN over both a slow and a fast path."""
        if self.wiring.transport == "nvme":  # namespaces have no simulated I/O
            return False
        for node in self.node_names:
            working = [link for link, state in self._link_states(node).items() if state == "ready"]
            for index, lun in enumerate(self.wwids):
                if lun in self.faults or lun in self.unmapped:
                    continue
                busy = [link for link in working if link.array in self.pool(index).ports and self._is_optimized(link, index)]
                if {self._is_slow(link, lun) for link in busy} == {True, False}:
                    return True
        return False

    def grow(self, lun: str) -> int:
        """Double the size of a LUN on the array, and return the new size in bytes."""
        self.sizes[lun] = 2 * self.sizes.get(lun, _first_size(self._index(lun)))
        return self.sizes[lun]

    def export(self) -> str:
        """Create a LUN on the array, export it to all hosts, and return its name."""
        self.exported += 1
        return list(self.wwids)[-1]

    def unmap(self, lun: str) -> None:
        """Remove a LUN on the array, without telling the hosts."""
        self._index(lun)
        if lun not in self.unmapped:
            self.unmapped.append(lun)

    def _index(self, lun: str) -> int:
        if lun not in self.wwids:
            raise ValueError(f"unknown LUN {lun!r} (example: vm-01)")
        return list(self.wwids).index(lun)

    def write(self) -> None:
        """Write the LUN files of all nodes, and the state for `load`."""
        state = {name: value for name, value in asdict(self).items() if name not in ("directory", "ports_move")}
        files = {self.directory / node / "luns.toml": self.lun_file(node) for node in self.node_names}
        for file, text in (files | {self.directory / STATE_FILE: json.dumps(state)}).items():
            new = file.with_suffix(".new")
            new.write_text(text)
            new.replace(file)
        for node in self.node_names:
            if self.wiring.transport == "nvme":
                self._write_namespaces(node)
            allow_list = self.directory / node / "etc" / "wwids"
            if self.wiring.local_disks and not allow_list.exists():
                allow_list.write_text(f"/{raid_wwid(node)}/\n")

    def write_device_table(self) -> None:
        """Give each host a multipath.conf that groups the arrays' paths by priority.

        multipathd has no built-in entry for some arrays. It would put each path into a group of its own, where no path can be found slow.
        """
        text = "devices {\n"
        for vendor, product in sorted({(pool.vendor, pool.product) for pool in self.wiring.pools}):
            options = (f'vendor "{vendor}"', f'product "{product}"', "path_grouping_policy group_by_prio", "failback immediate")
            text += "\tdevice {\n" + "".join(f"\t\t{option}\n" for option in options) + "\t}\n"
        for node in self.node_names:
            (self.directory / node / "etc.conf").write_text(text + "}\n")

    def lun_file(self, node: str) -> str:
        """Return the content of a node's LUN file."""
        lines = [line for port in self.host_ports(node) for line in host_port_lines(self.wiring, port, self.faults)]
        links = self._link_states(node)
        for index, name in enumerate(self.wwids if self.wiring.transport != "nvme" else ()):
            lines += [*self._lun(index), *self._users(node, index), *self._array_changes(name, index)]
            lines += [f'mount = "/srv/{name}"'] if self.mounts.get(name) == node else []
            lines += self._paths(name, index, links)
        if self.wiring.raw_guest and node == "n1":
            device = self.device(RAW_LUN_INDEX, self.links(node)[0])
            lines += [*self._lun(RAW_LUN_INDEX), f'direct = "{device}"', 'guest = [{id = 1, name = "legacy", type = "libvirt"}]']
            lines += self._paths(RAW_LUN, RAW_LUN_INDEX, links)
        if self.wiring.local_disks:
            lines += local_disk_lines(node)
        return "\n".join(lines) + "\n"

    def _state(self, parts: Iterable[str]) -> str:
        """Return the state of a path that depends on these parts: `ready`, or one of the `PHASES`."""
        phases = {part: "removed" if vanish else "failed" for part, vanish in self.faults.items()} | self.held
        return min((phases[part] for part in parts if part in phases), key=_PRECEDENCE.index, default="ready")

    def _link_states(self, node: str) -> dict[Link, str]:
        states = {}
        for link in self.links(node):
            causes = self.wiring.cut_by(link, self.faults, ports_move=self.ports_move)
            for part in self.held.keys() - self.faults.keys():  # a returning part has new devices only where it had cut the link
                causes |= self.wiring.cut_by(link, [part], ports_move=self.ports_move)
            states[link] = "removed" if self._is_unzoned(link) else self._state(causes)
        return states

    def _is_unzoned(self, link: Link) -> bool:
        return any(map(link.uses, self.unzoned))

    def _lun(self, index: int) -> Iterator[str]:
        pool = self.pool(index)
        yield from ("[[lun]]", f'wwid = "{pool.wwid.format(index + 1)}"', f'vendor = "{pool.vendor}"', f'product = "{pool.product}"')
        yield from ('rev = "8888"', f"size_bytes = {_first_size(index)}")
        if pool.alua:
            yield 'hwhandler = "1 alua"'

    def _paths(self, lun: str, index: int, links: Mapping[Link, str]) -> Iterator[str]:
        pool, transport, lun_state = self.pool(index), self.wiring.transport, self._state([lun])
        for number, (link, link_state) in enumerate(links.items()):
            if lun_state == "removed" or link.array not in pool.ports or self._is_unzoned(link):
                continue
            scsi_host = number if transport == "iscsi" else self.host_ports(link.host.owner).index(link.host)
            yield from ("[[lun.path]]", f'dev = "{_device(index * len(links) + number)}"')
            yield from self._state_lines(link_state, lun_state)
            yield f'hcil = "{scsi_host}:0:{number}:{index + 1}"'
            yield from path_end_lines(transport, link, lun)
            if not self._is_optimized(link, index):
                yield "prio = 10"
            elif self.iops:
                yield f"iops = {self.iops}"
            if self._is_slow(link, lun):
                yield f"latency_ms = {SLOW_MS}"

    def _state_lines(self, link_state: str, lun_state: str) -> list[str]:
        """Return the lines that describe the state of a path, given that of its link and that of its LUN."""
        phase = lun_state if link_state == "ready" and lun_state != "failed" else link_state
        if not self.has_phases and phase != "removed":
            return [f'state = "{"failed" if "failed" in (link_state, lun_state) else "ready"}"']
        if phase in ("failed", "removed"):
            return [f'phase = "{phase}"', 'fault = "unreachable"']
        lines = ['state = "failed"', 'fault = "lun-refused"'] if lun_state == "failed" else ['state = "ready"']
        return lines if phase == "ready" else [*lines, f'phase = "{phase}"']

    def _is_optimized(self, link: Link, index: int) -> bool:
        # If the owners of a LUN are down, the other controllers take it over.
        owners = [owner for owner in self.pool(index).optimized if self.faults.keys().isdisjoint([owner, self.wiring.array_of(owner)])]
        return not owners or link.array.owner in owners

    def _is_slow(self, link: Link, lun: str) -> bool:
        return any(part in (lun, self.wiring.array_of(link.array.owner)) or link.uses(part) for part in self.slowed)

    def _write_namespaces(self, node: str) -> None:
        """Show the LUNs as NVMe namespaces. An NVMe array announces its changes, so they need no rescan."""
        namespaces, links, root = {}, self._link_states(node), self.directory / node / "multipathd.sock.host"
        is_connected = any(state != "removed" for state in links.values())
        for index, lun in enumerate(self.wwids):
            if is_connected and lun not in self.unmapped:
                namespaces[index + 1] = (self.sizes.get(lun, _first_size(index)), self._state([lun]))
        if self.guests:
            users = {index + 1: Users(volume_group=_group(index), guests=self._guests(node, index)) for index in range(len(self.wwids))}
            write_namespace_users(root, users, [nsid for nsid, (_, state) in namespaces.items() if state != "removed"])
        write_nvme_tree(root / "sys", self.pool(0), links, namespaces)

    def _array_changes(self, lun: str, index: int) -> Iterator[str]:
        """Yield the lines that describe the changes to a LUN that a host does not notice automatically."""
        if lun in self.sizes:
            yield f"array_size_bytes = {self.sizes[lun]}"
        if index >= self.luns:
            yield "needs_scan = true"
        if lun in self.unmapped:
            yield "unmapped = true"
        if lun in self.reused:
            yield f'reused_by = "{self.reused[lun]}"'

    def _users(self, node: str, index: int) -> Iterator[str]:
        """Yield the lines that describe a LUN's users."""
        if not self.guests or index >= self.luns:
            return
        yield f'volume_group = "{_group(index)}"'
        for guest in self._guests(node, index):
            yield f'guest = [{{id = {guest.id}, name = "{guest.name}", type = "{guest.type}"}}]'

    def _guests(self, node: str, index: int) -> tuple[GuestSpec, ...]:
        """Return a LUN's guests on a node. Each of the first `luns` has one guest, spread over the nodes."""
        if index >= self.luns or node != self.node_names[index % self.nodes]:
            return ()
        role = ("web", "db", "mail", "files")[index % 4]
        return (GuestSpec("ct" if index % 6 == 5 else "vm", 101 + index, f"{role}{index // 4 + 1}", "lv", running=True),)

    def _check(self, parts: tuple[str, ...]) -> None:
        links = [link for node in self.node_names for link in self.links(node)]
        for part in parts:
            if part not in (*self.wwids, *self.wiring.parts) and not any(link.uses(part) for link in links):
                raise ValueError(f"unknown part {part!r} (examples: {', '.join(self.wiring.parts)})")


def _group(index: int) -> str:
    """Return the name of the volume group on a LUN."""
    return f"vg{index + 1:02}"


def _first_size(index: int) -> int:
    """Return the size in bytes with which a LUN was created."""
    return (1 + index % 4) << 39


def _device(index: int) -> str:
    """Return the kernel's name for a disk: sda to sdz, then sdaa and so on."""
    letters = ""
    while index >= 0:
        index, letters = index // 26 - 1, string.ascii_lowercase[index % 26] + letters
    return f"sd{letters}"

"""The hosts of a setup with arbitrary users, and with facts that they cannot read."""

import contextlib
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

from agent.demo.setups.wiring import Link
from apply.simulated.tree.writer import Entries, TreeWriter
from scripts.cluster.san import RAW_LUN, SimulatedSan
from tests.agent.cluster.san.setups.oracle import Need

USER_LINES = {
    "nobody": "open = false",
    "process": "open = true",
    "mount": 'mount = "/srv/{id}"',
    "vm": "guest = [{{id = {id}}}]",
    "container": 'volume_group = "vg{id}"\nguest = [{{id = {id}, type = "ct"}}]',
}


class User(NamedTuple):
    """The user of a LUN on a node. With `path`, it uses the LUN's path with that number instead of the map."""

    kind: str = "nobody"
    path: int | None = None


class Fact(NamedTuple):
    """A fact that a host may be unable to read: the pattern of its files or of its fields in the LUN file, or its process."""

    files: str = ""
    fields: str = ""
    process: str = ""
    transports: str = "fc iscsi sas"
    not_checked: str = ""
    """If the fact can only contradict a label or is optional, the code under which a yes must list it."""


FACTS = {
    "port groups": Fact(files=r".*/vpd_pg83", not_checked="controller-labels"),
    "node names": Fact(fields="target_wwnn", transports="fc", not_checked="controller-labels"),
    "fabric names": Fact(files=r".*/fabric_name", transports="fc", not_checked="fabric-labels"),
    "link states": Fact(files=r".*/(port_state|operstate)", transports="fc iscsi nvme", not_checked="link-state"),
    "host ports": Fact(files=r"sys/class/(fc_host|net|sas_host)", transports="fc iscsi sas nvme"),
    "adapters": Fact(fields="pci", transports="fc iscsi nvme"),
    "host addresses": Fact(fields="host_adapter|host_wwpn"),
    "array addresses": Fact(fields="portal|target_wwpn", transports="fc iscsi"),
    "mounts": Fact(files=r"proc/\w+/mountinfo"),
    "open files": Fact(files=r"proc/\d+/fd"),
    "holders": Fact(files=r".*/holders"),
    "disk IDs": Fact(files=r".*/wwid|run/udev", transports="fc iscsi sas nvme"),
    "NVMe states": Fact(files=r".*/(ana_)?state", transports="nvme"),
    "NVMe addresses": Fact(files=r".*/address", transports="nvme"),
    "NVMe names": Fact(files=r".*/subsysnqn", transports="nvme"),
    "multipathd": Fact(process="host"),
    "the whole node": Fact(process="agent", transports="fc iscsi sas nvme"),
}


@dataclass
class Hosts(SimulatedSan):
    """A simulated SAN. `users` has the users of each node by the LUN's index, and `unreadable` the name of a fact by node."""

    users: Mapping[str, Mapping[int, User]] = field(default_factory=dict)
    unreadable: Mapping[str, str] = field(default_factory=dict)

    def needs(self) -> list[Need]:
        """Return what the nodes need from the SAN. The user of a path device ends when the kernel removes that device."""
        needs = []
        for node in self.node_names:
            states = self._link_states(node)
            for index, lun in enumerate(self.wwids):
                user, links = self._user(node, index), self._links_of(node, index)
                if user.path is not None:
                    link = links[user.path % len(links)]
                    user, links = (User(), []) if states[link] == "removed" else (user, [link])
                needs.append(Need(f"{lun} on {node}", [(link.host, link.array) for link in links], user.kind != "nobody"))
        first = self.links("n1")[0]
        if self.wiring.raw_guest and self._link_states("n1")[first] != "removed":
            needs.append(Need(RAW_LUN, [(first.host, first.array)], True))
        return needs

    def lun_file(self, node: str) -> str:
        text = super().lun_file(node)
        if self.wiring.transport == "fc":  # without its port names, a path would otherwise be simulated as a local disk
            text = text.replace("\nhost_wwnn", '\nprotocol = "scsi:fcp"\nhost_wwnn')
        return re.sub(rf"(?m)^({self._fact(node).fields}) = .*\n", "", text)

    def write(self) -> None:
        super().write()
        for node in self.node_names:
            for file in list((self.directory / node).glob("multipathd.sock.host/sys/devices/virtual/nvme-subsystem/**/*")):
                if re.fullmatch(self._fact(node).files, str(file)):
                    file.unlink()
                    file.symlink_to(file.name)

    @contextlib.contextmanager
    def hiding_files(self) -> Iterator[None]:
        """Make the simulated hosts replace unreadable files with links to themselves. Permissions would not stop root."""
        write = TreeWriter.write

        def write_unreadable(writer: TreeWriter, entries: Entries) -> None:
            pattern, shown = re.compile(rf"({self._fact(writer.root.parent.name).files})(/|$)"), {}
            for name, content in entries.items():
                if match := pattern.match(name):
                    shown[match[1]] = Path(Path(match[1]).name)
                else:
                    shown[name] = content
            write(writer, shown)

        with patch.object(TreeWriter, "write", write_unreadable):
            yield

    def _fact(self, node: str) -> Fact:
        return FACTS[self.unreadable[node]] if node in self.unreadable else Fact()

    def _user(self, node: str, index: int) -> User:
        return self.users.get(node, {}).get(index, User())

    def _links_of(self, node: str, index: int) -> list[Link]:
        return [link for link in self.links(node) if link.array in self.pool(index).ports and not any(map(link.uses, self.unzoned))]

    def _users(self, node: str, index: int) -> Iterator[str]:
        if self.guests:
            yield from super()._users(node, index)
            return
        user, links = self._user(node, index), self._links_of(node, index)
        yield USER_LINES[user.kind].format(id=100 * int(node.removeprefix("n")) + index)
        if user.path is not None:
            yield f'direct = "{self.device(index, links[user.path % len(links)])}"'

"""Complete agents in virtual time on hosts with two LUNs, and the ways to harm a host and to take information away."""

import contextlib
import json
import shutil
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any
from unittest.mock import patch

from agent.base.settings.schema import STANDALONE_FILE
from agent.cluster.view.expiry.timers import boot_id
from agent.features.alerts import loop
from agent.features.alerts.destinations import Destination
from agent.features.alerts.message import AlertMessage
from agent.host.readers.subjects import SubjectReader
from agent.host.storage.users import UserScanner
from store.errors import UnavailableError
from tests.agent.sequences.disturbed.agents import OWNER, DisturbedNodes, disturbed_nodes

LUN = "3624a93705c1d7e20aa3b4f1100000001"
OTHER_LUN = "3624a93705c1d7e20aa3b4f1100000002"
PORTS = {"CT0": "00", "CT1": "11"}
"""The ends of the WWPNs of a FlashArray, by controller."""
_USER_FIELDS = {"program": {"open": True}, "mount": {"mount": "/srv/data"}}


@dataclass
class HostLun:
    """One LUN as a host sees it. `fields` are further ones of the simulator's file."""

    user: str = "none"
    ports: tuple[str, ...] = tuple(PORTS)
    down: tuple[str, ...] = ()
    fields: dict[str, Any] = field(default_factory=dict)
    guest_id: int = 0
    """The ID of its guest. By default, that is 100 plus the number of the host."""

    def text(self, wwid: str, host: int) -> str:
        number = int(wwid[-1])
        lun = {"wwid": wwid, "vendor": "PURE", "product": "FlashArray", "size_bytes": 2**34, "open": False}
        text = _table("lun", lun | _USER_FIELDS.get(self.user, {}) | self.fields)
        if self.user == "guest":
            text += _table("lun.guest", {"id": self.guest_id or 100 + host, "name": f"db{host}"})
        for side, (controller, end) in enumerate(PORTS.items()):
            path = {
                "dev": f"sd{'ab'[number - 1]}{'ab'[side]}",
                "state": "faulty" if controller in self.down else "ready",
                "hcil": f"{side}:0:0:{number}",
                "host_wwpn": f"0x21000024ff550{host}0{side}",
                "host_adapter": f"0000:3{side}:00.0",
                "target_wwnn": f"0x524a9375c1d7e2{end}",
                "target_wwpn": f"0x524a9375c1d7e2{end}",
            }
            text += _table("lun.path", path) if controller in self.ports else ""
        return text


def _table(name: str, fields: dict[str, Any]) -> str:
    return f"[[{name}]]\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in fields.items())


class Site:
    """The hosts and their agents. Change `luns`, and then call `show`."""

    def __init__(self, cluster: DisturbedNodes) -> None:
        self.cluster = cluster
        self.nodes = {node.name: node for node in cluster.nodes}
        self.luns = {name: {LUN: HostLun(), OTHER_LUN: HostLun()} for name in self.nodes}
        self.luns["n2"][OTHER_LUN].fields["volume_group"] = "spare"  # a simulated host shows its users only if it has one
        self.alerts: list[AlertMessage] = []
        self.boots = dict.fromkeys(self.nodes, 1)
        self.dropped: set[tuple[str, str]] = set()
        """The nodes whose readers fail, each with the name of the step that caused it."""
        self._away: dict[str, tuple[str, contextlib.ExitStack]] = {}
        self._without_daemon: set[str] = set()

    @property
    def answering(self) -> list[str]:
        """The nodes whose agents can be asked."""
        return [name for name in self.nodes if name not in self._away or self._away[name][0] == "cut-off"]

    def put(self, node: str, name: str, text: str = "") -> None:
        """Write a file below a host's root directory."""
        file = self.cluster.directory / node / "multipathd.sock.host" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)

    def end_processes(self, node: str) -> None:
        """End the processes of a host whose simulator is stopped. As in a kernel, only its holders then keep a device open."""
        root = self.cluster.directory / node / "multipathd.sock.host"
        for process in root.glob("proc/[0-9]*"):
            shutil.rmtree(process)
        counts = [f"253 {device.name[3:]} {len(list(device.glob('holders/*')))}\n" for device in root.glob("sys/block/dm-*")]
        self.put(node, "run/open-counts", "".join(counts))

    def write(self) -> None:
        for name, luns in self.luns.items():
            host = int(name[1])
            ports = (_table("host_port", {"wwpn": f"0x21000024ff550{host}0{side}", "pci": f"0000:3{side}:00.0"}) for side in (0, 1))
            new = self.nodes[name].luns.with_suffix(".new")
            new.write_text("".join([*ports, *(lun.text(wwid, host) for wwid, lun in luns.items())]))
            new.replace(self.nodes[name].luns)

    def show(self, seconds: float) -> None:
        """Let the hosts see their LUNs, and wait."""
        self.write()
        self.cluster.poll()
        self.cluster.wait(seconds)

    @contextlib.contextmanager
    def rebooting(self, node: str) -> Iterator[None]:
        """Shut a host down, and boot it after the block."""
        with self.cluster.restart(node):
            self.cluster.stop(node, "host")
            yield
            self.boots[node] += 1
            self.write()
            self.cluster.start(node, "host")

    def take_away(self, action: str, node: str) -> None:
        """Perform one step of a plan."""
        if action == "stop-multipathd":
            self._stop_daemon(node)
        elif action == "restart-multipathd":
            self._stop_daemon(node)
            self.cluster.poll()
            self.cluster.wait(1)
            self._without_daemon.remove(node)
            self.cluster.start(node, "host")
        elif action.startswith("drop-"):
            self.dropped.add((node, action))
        else:
            self._disturb_agent(action, node)
        self.cluster.poll()

    def bring_back(self, *nodes: str) -> None:
        """End the absence of these agents, or of all."""
        for node in nodes or list(self._away):
            if node in self._away:
                self._away.pop(node)[1].close()

    def _stop_daemon(self, node: str) -> None:
        if node not in self._without_daemon:
            self._without_daemon.add(node)
            program = self.cluster._settings[node].multipath.program
            text = program.read_text()
            self.cluster.stop(node, "host")
            program.write_text(text)  # the tools stay installed
            program.chmod(0o755)

    def _disturb_agent(self, action: str, node: str) -> None:
        # The cluster can pause only one agent, and cut off only one.
        self.bring_back(node, *(name for name, (earlier, _) in self._away.items() if earlier == action and action in ("pause", "cut-off")))
        absence = contextlib.ExitStack()
        self._away[node] = (action, absence)
        if action == "cut-off":
            self.cluster.isolate(node)
            absence.callback(self.cluster.isolate, None)
        else:
            absence.enter_context(getattr(self.cluster, "restart" if action == "stop" else action)(node))
        if action == "restart":
            self.bring_back(node)

    async def deliver(self, message: AlertMessage) -> None:
        self.alerts.append(message)

    @contextlib.contextmanager
    def running(self, *, with_alerts: bool = False) -> Iterator[None]:
        """Run the cluster, and wait until it has learned its paths."""
        for name, node in self.nodes.items():
            self.put(name, STANDALONE_FILE)
            (node.etc / "wwids").write_text(f"/{LUN}/\n/{OTHER_LUN}/\n")
            (node.etc / "conf.d/local.conf").write_text("defaults {\n  no_path_retry queue\n}\n")
        self.write()
        with contextlib.ExitStack() as stack:
            for name, module in list(sys.modules.items()):
                if name.startswith("agent.") and vars(module).get("boot_id") is boot_id:
                    stack.enter_context(patch.object(module, "boot_id", lambda: f"boot-{self.boots.get(OWNER.get())}"))
            stack.enter_context(self._failing(UserScanner, "poll", "drop-users"))
            stack.enter_context(self._failing(SubjectReader, "_read_and_publish", "drop-audit-facts"))
            if with_alerts:
                stack.enter_context(patch.object(loop, "configured_destinations", lambda *_: [Destination("inbox", "inbox", self.deliver)]))
            stack.enter_context(self.cluster.running())
            stack.callback(self._finish)
            self.cluster.run("defaults", "set", "learn-window=0")
            self.cluster.wait(12)
            yield

    def _finish(self) -> None:
        """Resume a paused agent, so that it can stop. Starting the others again would only cost time."""
        with patch.object(self.cluster, "start"):
            self.bring_back()

    def _failing(self, owner: type, method: str, action: str) -> contextlib.AbstractContextManager[Any]:
        real: Callable[..., Any] = getattr(owner, method)

        async def read(*arguments: Any, **options: Any) -> Any:
            if (OWNER.get(), action) in self.dropped:
                raise UnavailableError("the host does not answer", code="unavailable")
            return await real(*arguments, **options)

        return patch.object(owner, method, read)


@contextlib.contextmanager
def new_site(nodes: int = 2, mode: str = "monitor", **settings: Any) -> Iterator[Site]:
    """Yield a site that is not running yet."""
    with disturbed_nodes(nodes, {"multipath": {"mode": mode}, **settings}) as cluster:
        yield Site(cluster)

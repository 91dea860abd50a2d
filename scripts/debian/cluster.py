"""Three nodes with simulated hosts in one root. Node n1 uses the installation's own unit, settings file and directories."""

import json
from typing import Any

from scripts.cluster.nodes import Node, wait_for
from scripts.cluster.sample import LUN_A, LUN_B, write_luns
from scripts.debian.build import CONFFILE
from scripts.debian.root import DebianRoot

PEERS = "peer@n2 peer@n3"
_PEER_UNIT = "[Service]\nType=notify\nExecStart=pathmesh --config /srv/%i/pathmesh.toml agent\n"
_HOST_UNIT = """\
[Service]
ExecStart=pathmesh simulate-host --socket /srv/%i/multipathd.sock --etc-dir /srv/%i/etc --luns /srv/%i/luns.toml \
--program /srv/%i/multipathd
"""
_N1_SETTINGS = """\
[gossip]
listen = "tcp://127.0.0.1:7946"
join_listen = "tcp://127.0.0.1:7947"
[multipath]
socket = "/srv/n1/multipathd.sock"
program = "/srv/n1/multipathd"
udev = "off"
storage_tools = "off"
debounce_ms = 200
"""


class PackagedCluster:
    """The three nodes, run by the installed program."""

    def __init__(self, root: DebianRoot) -> None:
        self._root = root
        self._nodes = [Node(f"n{n}", root.path / f"srv/n{n}", (8000 + n, 8000 + n, 9000 + n)) for n in (1, 2, 3)]
        self._retries = 10

    def create(self) -> None:
        """Set up the cluster as the manual describes, with the LUNs `vm-a` and `vm-b`."""
        self._prepare()
        sh = self._root.sh
        sh("systemctl daemon-reload; systemctl start simulated-host@n{1,2,3}")
        sh("pathmesh init --manage --name n1 --cluster san --start")
        for name in ("n2", "n3"):
            sh(f"pathmesh token create --role admin | pathmesh --config /srv/{name}/pathmesh.toml join - --manage")
        sh(f"systemctl start {PEERS}; pathmesh lun add {LUN_A} --alias vm-a; pathmesh lun add {LUN_B} --alias vm-b")
        self.change()

    def change(self) -> None:
        """Make a change on n1 and wait until all three hosts have it."""
        self._retries += 1
        self._root.sh(f"pathmesh lun set vm-a no-path-retry={self._retries}")
        for node in self._nodes:
            wait_for(
                f"the host of {node.name} has the change",
                lambda node=node: (
                    f"no_path_retry {self._retries}\n" in node.ask_host("show config").replace('"', "").split("multipaths {")[1]
                ),
                60,
                0.3,
            )
        self.wait_in_sync()

    def wait_in_sync(self) -> None:
        """Wait until all three nodes have applied the configuration."""
        self._root.sh("timeout 90 pathmesh config rollout --wait")

    def state(self) -> tuple[Any, ...]:
        """Return the state that n1 must preserve: members, configuration, keys and settings."""
        members = json.loads(self._root.sh("pathmesh node members --json"))["members"]
        rest = self._root.sh(f"pathmesh config export; sha256sum /etc/pathmesh/keys/* /{CONFFILE}")
        return sorted((member["name"], member["actor"], member["role"]) for member in members), rest

    def map_names(self) -> set[str]:
        """Reconfigure the multipathd of n1 and return the names of its maps."""
        self._nodes[0].ask_host("reconfigure")
        return set(self._nodes[0].ask_host('show maps raw format "%n"').split())

    def _prepare(self) -> None:
        path = self._root.path
        for node in self._nodes:
            node.directory.mkdir()
            write_luns(node)
        for node in self._nodes[1:]:
            node.prepare()
            settings = node.directory / "pathmesh.toml"
            settings.write_text(settings.read_text().replace(str(path), ""))
        (path / CONFFILE).write_text(_N1_SETTINGS)
        units = path / "etc/systemd/system"
        (units / "peer@.service").write_text(_PEER_UNIT)
        (units / "simulated-host@.service").write_text(_HOST_UNIT)
        (units / "simulated-host@n1.service").write_text(_HOST_UNIT.replace("/srv/%i/etc", "/etc/multipath"))
        (path / "etc/multipath").mkdir(exist_ok=True)

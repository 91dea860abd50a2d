"""A Pathmesh agent in a lab guest: its settings, process, commands and API, and the host files that it manages."""

import json
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from http.client import RemoteDisconnected
from typing import Any

from scripts.cluster.client import Answer
from scripts.cluster.nodes import wait_for
from scripts.cluster.patience import patient
from scripts.hostlab.machine import Done, Guest, GuestHttp
from scripts.hostlab.network import Net
from scripts.hostlab.san import San
from store.replica.feature_level import MAX_LEVEL
from store.section_config import apply_digest

SOCKET = "/run/pathmesh/pathmesh.sock"
LOG = "/var/log/pathmesh.log"
SETTINGS = "/etc/pathmesh/pathmesh.toml"
CONF_DIR = "/etc/multipath/conf.d"
QUEUEING_DROP_IN = "zz-pathmesh-queueing.conf"
DROP_INS = ("90-pathmesh.conf", "95-pathmesh-overrides.conf", "00-pathmesh-names.conf", QUEUEING_DROP_IN)
WWIDS = "/etc/multipath/wwids"
QUICK = ("polling-interval=1", "max-polling-interval=2", "learn-window=0")
"""Options that make multipathd check paths every second or two, and add new paths to the baseline immediately."""
_SERVICE_ENVIRONMENT = "/run/pathmesh.env"


class Node:
    """A guest that acts as a cluster node."""

    polling: Mapping[str, int] = {"poll_interval_ms": 1000, "debounce_ms": 200}
    """The `[multipath]` settings that make the agent faster than the defaults do."""
    first_apply_seconds = 90.0

    def __init__(self, guest: Guest) -> None:
        self.guest = guest
        self.name = guest.name
        self.san = San(guest)
        self.pid = 0
        self.alerts: dict[str, Any] = {}
        """The `[alerts]` settings that `configure` writes."""
        self._http: GuestHttp | None = None

    def configure(self, **multipath: Any) -> None:
        """Write the settings: a real node's defaults with faster polling, plus the given `[multipath]` values."""
        address = Net.MANAGEMENT.address(self.guest.number)
        tables: dict[str, dict[str, Any]] = {
            "node": {"name": self.name},
            "gossip": {"advertise": f"tcp://{address}:7946", "join_advertise": f"tcp://{address}:7947"},
            "api": {"group": "root", "admin_group": "root"},
            "multipath": {**self.polling, **multipath},
        }
        if self.alerts:
            tables["alerts"] = self.alerts
        lines = [line for name, table in tables.items() for line in (f"[{name}]", *(f"{k} = {json.dumps(v)}" for k, v in table.items()))]
        self.guest.write(SETTINGS, "\n".join(lines) + "\n")

    def start_agent(self, env: Mapping[str, str] | None = None, *, wait: bool = True) -> None:
        """Start the agent and, with `wait`, wait until it has the cluster's state."""
        self.hang_up()
        if self.guest.systemd:
            self.guest.write(_SERVICE_ENVIRONMENT, "".join(f"{name}={value}\n" for name, value in (env or {}).items()))
            self.pid = int(self.guest.run("systemctl start pathmesh && systemctl show --value -p MainPID pathmesh", seconds=120).out)
        else:
            self.pid = self.guest.start(["pathmesh", "agent"], LOG, env)
        if wait:
            self.wait_ready()

    def wait_ready(self, seconds: float = 180.0) -> None:
        """Wait until the agent reports that it is ready."""
        wait_for(f"{self.name}'s agent is ready", lambda: self.ask("GET", "/readyz").status == 200, seconds, 0.2)

    def stop_agent(self, signal: str = "TERM", seconds: float = 30.0) -> None:
        """Signal the agent and wait until it has exited."""
        self.hang_up()
        if self.pid:
            self.guest.run(["kill", f"-{signal}", str(self.pid)], check=False)
            wait_for(f"{self.name}'s agent is gone", lambda: not self.guest.exists(f"/proc/{self.pid}"), seconds, 0.1)
        self.pid = 0

    def log(self) -> str:
        """Return the agent's log."""
        return self.guest.read(LOG)

    def run(self, *words: str, check: bool = True, stdin: str = "", seconds: float = 60.0) -> Done:
        """Run a pathmesh command in the guest. With `check`, raises CommandFailed if it fails."""
        return self.guest.run(["pathmesh", *words], check=check, stdin=stdin.encode(), seconds=patient(seconds))

    def ask(self, method: str, path: str, body: Any = None, **headers: str) -> Answer:
        """Send a request to the agent's API. Raises OSError if the agent is unreachable."""
        request_headers = {name.replace("_", "-"): value for name, value in headers.items()}
        data = None
        if isinstance(body, str):
            data, request_headers["content-type"] = body.encode(), "text/plain"
        elif body is not None:
            data, request_headers["content-type"] = json.dumps(body).encode(), "application/json"
        reused = self._http is not None
        if self._http is None:
            self._http = GuestHttp(self.guest, SOCKET)
        try:
            self._http.request(method, path, data, request_headers)
            response = self._http.getresponse()
            return Answer(response.status, {k.lower(): v for k, v in response.getheaders()}, response.read())
        except Exception as error:
            self.hang_up()
            if reused and method == "GET" and isinstance(error, RemoteDisconnected):
                return self.ask(method, path, body, **headers)  # The agent closes idle connections.
            raise error if isinstance(error, OSError) else ConnectionResetError(repr(error)) from error

    def get(self, path: str) -> Any:
        """Send a GET request and return its JSON body. Raises KeyError unless the status is 200."""
        answer = self.ask("GET", path)
        if answer.status != 200:
            raise KeyError(f"{path}: {answer.status} {answer.body[:300]!r}")
        return answer.json

    def hang_up(self) -> None:
        """Close the connection to the agent. The next request opens a new one."""
        if self._http is not None:
            self._http.close()
        self._http = None

    # -- agent status -------------------------------------------------------------------------------------------------

    def lun(self, wwid: str) -> Any:
        """Return a LUN's row from the status document. Raises KeyError if it is missing."""
        for row in self.get("/v1/status")["luns"]:
            if row["wwid"] == wwid:
                return row
        raise KeyError(f"{self.name}'s status has no {wwid}")

    def path_ids(self, wwid: str) -> set[str]:
        """Return the identities of a LUN's paths on this node. Raises KeyError if the node has no map for it."""
        for lun_map in self.get(f"/v1/nodes/{self.name}/maps")["maps"]:
            if lun_map["wwid"] == wwid:
                return {path["id"] for group in lun_map["path_groups"] for path in group["paths"]}
        raise KeyError(f"{self.name} has no map of {wwid}")

    def apply(self, of: str = "") -> Any:
        """Return the apply cell of the node `of`, by default this node."""
        return next(n for n in self.get("/v1/status")["nodes"] if n["node"] == (of or self.name))["apply"]

    def codes(self, of: str = "") -> set[str]:
        """Return the error codes of a node's last apply."""
        return {error["code"] for error in self.apply(of)["errors"]}

    # -- host state ---------------------------------------------------------------------------------------------------

    def drop_ins(self) -> list[str]:
        """Return the names of the managed drop-in files that exist."""
        return [name for name in self.guest.run(f"ls -A {CONF_DIR} 2>/dev/null", check=False).out.split() if name in DROP_INS]

    def allowed(self) -> set[str]:
        """Return the WWIDs in the allow-list's active lines."""
        text = self.guest.run(f"cat {WWIDS} 2>/dev/null", check=False).out
        return {line[1:].partition("/")[0] for line in text.splitlines() if line.startswith("/")}

    def allow_by_hand(self, wwid: str) -> None:
        """Add a LUN to the allow-list manually, as an admin would, and wait for multipathd to create its map."""
        self.guest.run(f"multipath -a {wwid} >/dev/null")
        self.reconfigure()
        wait_for(f"{self.name} has a map of {wwid}", lambda: wwid in self.maps(), 30, 0.2)

    def reconfigure(self) -> None:
        """Reconfigure multipathd and wait until it has finished, because it replies before it reads its files."""
        self.guest.run("multipathd reconfigure >/dev/null")

        def idle() -> bool:
            answer = self.guest.run("multipathd show daemon").out
            return "idle" in answer and "pending" not in answer

        wait_for(f"{self.name}'s multipathd has read its files", idle, 60, 0.1)

    def maps(self) -> dict[str, str]:
        """Return the names of multipathd's maps, keyed by WWID."""
        reply = self.guest.run("multipathd show maps json").json()
        return {lun_map["uuid"]: lun_map["name"] for lun_map in reply["maps"]}

    def disk(self, wwid: str, alias: str = "") -> str:
        """Return a map's device path, by alias or by its persistent name, after udev has created it and settled."""
        device = f"/dev/mapper/{alias}" if alias else f"/dev/disk/by-id/dm-uuid-mpath-{wwid}"
        probe = ["sh", "-c", f"test -b {device} && udevadm settle"]
        wait_for(f"{self.name} has {device}", lambda: self.guest.run(probe, check=False).code == 0, 60, 0.2)
        return device


def each(nodes: "list[Node]", work: Callable[[Node], object]) -> None:
    """Run `work` for all nodes in parallel. The first error is raised after all calls have finished."""
    with ThreadPoolExecutor(len(nodes)) as pool:
        for future in [pool.submit(work, node) for node in nodes]:
            future.result()


def make_cluster(nodes: "list[Node]", **multipath: Any) -> None:
    """Create a cluster on the first node, join the others, and wait until all agents see each other."""
    first = nodes[0]
    each(nodes, lambda node: node.configure(**multipath))
    mode_option = f"--{multipath.get('mode', 'manage')}"
    first.run("init", "--cluster", "lab", mode_option)
    first.start_agent()
    if len(nodes) > 1:
        result = first.run("token", "create", "--uses", str(len(nodes) - 1), "--role", "admin", "--json")
        token = result.json()["token"]

        def join(node: Node) -> None:
            node.run("join", token, mode_option)
            node.start_agent()

        each(nodes[1:], join)
    for node in nodes:
        wait_online(node, len(nodes))


def begin(nodes: "list[Node]", *commands: tuple[str, ...], **multipath: Any) -> None:
    """Create a cluster with the `QUICK` options, run `commands` on its first node, and wait until all nodes are in sync."""
    make_cluster(nodes, **multipath)
    for words in (("defaults", "set", *QUICK), *commands):
        nodes[0].run(*words)
    wait_in_sync(nodes, nodes[0].first_apply_seconds)


def wait_online(viewer: Node, count: int, seconds: float = 60.0) -> None:
    """Wait until `viewer` sees `count` nodes online."""

    def online() -> bool:
        return bool(sum(n["state"] == "online" for n in viewer.get("/v1/nodes")["nodes"]) == count)

    wait_for(f"{viewer.name} sees {count} nodes online", online, seconds, 0.2)


def wanted(node: Node) -> set[str]:
    """Return the digests that an apply cell may report for the current configuration, one for each rendering version."""
    config = node.get("/v1/status")["config"]
    return {apply_digest(config["digest"], config["overrides_digest"], rendering) for rendering in range(1, MAX_LEVEL + 1)}


def wait_in_sync(nodes: "list[Node]", seconds: float = 90.0) -> None:
    """Wait until every node sees that all nodes have applied the first node's current configuration."""
    digests = wanted(nodes[0])

    def settled() -> bool:
        cells = [row["apply"] for viewer in nodes for row in viewer.get("/v1/status")["nodes"]]
        return all(cell["state"] == "in-sync" and cell["applied"] in digests for cell in cells)

    try:
        wait_for("all nodes are in sync", settled, seconds, 0.2)
    except AssertionError as error:
        states = {row["node"]: row["apply"] for row in nodes[0].get("/v1/status")["nodes"]}
        raise AssertionError(f"{error}: {json.dumps(states)[:1500]}") from None


def wait_cells(viewers: "list[Node]", wwid: str, state: str, cells: Mapping[str, str] | None = None, seconds: float = 45.0) -> None:
    """Wait until every viewer shows the LUN with the overall `state` and the per-node states in `cells`."""
    deadline = time.monotonic() + seconds
    for viewer in viewers:

        def reads(viewer: Node = viewer) -> bool:
            row = viewer.lun(wwid)
            return row["state"] == state and all(row["nodes"][n]["state"] == s for n, s in (cells or {}).items())

        try:
            wait_for(f"{viewer.name}: {wwid} {state} {dict(cells or {})}", reads, max(1.0, deadline - time.monotonic()), 0.1)
        except AssertionError as error:
            raise AssertionError(f"{error}; {json.dumps(viewer.lun(wwid))[:1800]}") from None

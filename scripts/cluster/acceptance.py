"""The acceptance scenario: ten steps that check the promised behaviour on three real nodes.

Subclasses provide the operations that depend on the type of host.
"""

import json
import re
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Generic, Protocol, TypeVar

from scripts.cluster.client import Answer
from scripts.cluster.nodes import wait_for

CONFIG_DROP_INS = ("90-pathmesh.conf", "95-pathmesh-overrides.conf")


class ScenarioNode(Protocol):
    """The node interface that the scenario requires."""

    @property
    def name(self) -> str: ...

    def ask(self, method: str, path: str, body: Any = None, **headers: str) -> Answer: ...

    def get(self, path: str) -> Any: ...


N = TypeVar("N", bound=ScenarioNode)


class AcceptanceScenario(ABC, Generic[N]):
    """The ten steps, run in order on a started cluster. A failing step raises AssertionError, KeyError or OSError."""

    lun_a: str
    """A LUN that nodes 1 and 2 use through a storage. Every node has two paths to it."""
    lun_b: str
    hand_made: str
    """An unmanaged LUN that is added manually to the allow-list of node 1."""
    patience: float = 30.0
    """The time allowed for a change to appear on all nodes, in seconds."""
    pause: float = 0.05
    """The polling interval, in seconds."""

    def __init__(self, nodes: list[N]) -> None:
        self.nodes = nodes
        self.n1, self.n2, self.n3 = nodes[:3]

    def steps(self) -> Iterator[tuple[str, Callable[[], None]]]:
        """Yield the description and the check of each step."""
        yield "a change on one node gives all nodes the same configuration version", self.config_reaches_all
        yield "every map is healthy on every node", self.all_healthy
        yield "a failed path degrades its LUN only on its own node, and recovers", self.path_fails
        yield "a lost path is reported until the remaining paths are accepted", self.path_is_lost
        yield "a manually added allow-list line survives adding and removing its LUN", self.hand_made_survives
        yield "a node without multipath-tools reports the problem, and other nodes are unaffected", self.tools_are_gone
        yield "a killed node is offline and its LUNs are unknown until it restarts", self.node_is_killed
        yield "concurrent changes conflict only on the same LUN, and the conflict can be resolved", self.partition_heals
        yield "a change based on an outdated configuration version is rejected", self.stale_digest
        yield "clearing the configuration removes everything managed by Pathmesh and keeps the manual line", self.emptied

    def play(self, say: Callable[[str], None]) -> bool:
        """Run the steps, report each result through `say`, and return whether all passed.

        The run stops at the first failure, because each step depends on the previous one.
        """
        run_start = time.monotonic()
        for number, (description, verify) in enumerate(self.steps(), 1):
            step_start = time.monotonic()
            try:
                verify()
            except (AssertionError, KeyError, OSError) as error:
                say(f"{number:2} FAILED  {description}\n   {type(error).__name__}: {str(error)[:3000]}")
                return False
            say(f"{number:2} ok  {description}  ({time.monotonic() - step_start:.1f} s)")
        say(f"all ten steps passed ({time.monotonic() - run_start:.0f} s)")
        return True

    # -- host operations that subclasses implement --------------------------------------------------------------------

    @abstractmethod
    def run(self, node: N, *words: str, status: int = 0) -> str:
        """Run a pathmesh command on the node and return its output. Raises AssertionError unless it exits with `status`."""

    @abstractmethod
    def allow_by_hand(self, node: N, wwid: str) -> None:
        """Add a LUN to the allow-list manually, as an admin would."""

    @abstractmethod
    def allowed(self, node: N) -> set[str]:
        """Return the WWIDs in the allow-list's active lines."""

    @abstractmethod
    def drop_in(self, node: N, name: str) -> str | None:
        """Return the text of a managed drop-in file, or None if it does not exist."""

    @abstractmethod
    def fail_path(self, node: N) -> None:
        """Fail the first path of LUN A."""

    @abstractmethod
    def mend_path(self, node: N) -> None:
        """Restore the path that `fail_path` failed."""

    @abstractmethod
    def remove_path(self, node: N) -> None:
        """Remove the second path of LUN B."""

    @abstractmethod
    def return_path(self, node: N) -> None:
        """Add back the path that `remove_path` removed."""

    @abstractmethod
    def remove_tools(self, node: N) -> None:
        """Remove multipath-tools and stop multipathd."""

    @abstractmethod
    def return_tools(self, node: N) -> None:
        """Restore multipath-tools and start multipathd."""

    @abstractmethod
    def kill(self, node: N) -> None:
        """Kill the agent without a clean shutdown."""

    @abstractmethod
    def start(self, node: N) -> None:
        """Start the agent."""

    @abstractmethod
    def partition(self, *sides: list[N]) -> None:
        """Partition the network so that only nodes on the same side can communicate."""

    @abstractmethod
    def heal(self) -> None:
        """Remove the network partition."""

    def look_at_host(self, node: N) -> None:
        """Verify the state of the host itself, after the node is in sync for the first time."""

    def look_at_data(self, moment: str) -> None:
        """Verify the consumers of the LUNs.

        Called at the end of each step while a configuration exists, and at the worst point of each injected fault.
        """

    def let_go(self, node: N) -> None:
        """Stop using LUN A. Called after the configuration is emptied and LUN B is pruned."""

    # -- 1, 2 ---------------------------------------------------------------------------------------------------------

    def config_reaches_all(self) -> None:
        self.allow_by_hand(self.n1, self.hand_made)
        self.run(self.n1, "defaults", "set", "polling-interval=1", "max-polling-interval=2", "no-path-retry=12", "learn-window=0")
        self.run(self.n1, "lun", "add", self.lun_a, "--alias", "vmpool-a")
        self.run(self.n1, "lun", "add", self.lun_b, "--alias", "vmpool-b")
        self.run(self.n1, "storage", "add", "multipath", "san")
        self.run(self.n1, "storage", "add", "lvm", "san-lvm", f"base=san:{self.lun_a}", "vgname=vg_san", "nodes=n1,n2")
        self.in_sync()
        digests = {node.get("/v1/status")["config"]["digest"] for node in self.nodes}
        assert len(digests) == 1, f"different digests: {digests}"
        for line in ('alias "vmpool-a"', 'no_path_retry "12"'):
            assert line in self._common_drop_in(), f"{line} is not in {self._common_drop_in()}"
        for node in self.nodes:
            assert {self.lun_a, self.lun_b} <= self.allowed(node), f"{node.name}: {self.allowed(node)}"
            self.look_at_host(node)
        self.look_at_data("in sync")

    def all_healthy(self) -> None:
        for wwid in (self.lun_a, self.lun_b):
            self.reads(wwid, "healthy", {node.name: "healthy" for node in self.nodes})
        row = self.lun(self.n2, self.lun_a)
        assert row["expected_nodes"] == ["n1", "n2"], row
        assert {"storage": "san-lvm", "type": "lvm", "via": "san"} in row["consumers"], row
        assert all(row["nodes"][node.name]["paths"]["expected"] == 2 for node in self.nodes), row
        self.look_at_data("healthy")

    # -- 3, 4 ---------------------------------------------------------------------------------------------------------

    def path_fails(self) -> None:
        self.fail_path(self.n2)
        self.reads(self.lun_a, "degraded", {"n1": "healthy", "n2": "degraded", "n3": "healthy"})
        for viewer in self.nodes:
            assert self.lun(viewer, self.lun_b)["state"] == "healthy"
        cell = self.lun(self.n3, self.lun_a)["nodes"]["n2"]
        assert cell["paths"]["usable"] == 1 and cell["paths"]["failed"] == 1, cell
        assert cell["redundancy"] == "single", cell
        self.look_at_data("one path failed")
        self.mend_path(self.n2)
        self.reads(self.lun_a, "healthy")
        self.look_at_data("mended")

    def path_is_lost(self) -> None:
        before = self.path_ids(self.n3, self.lun_b)
        self.remove_path(self.n3)
        self.reads(self.lun_b, "degraded", {"n1": "healthy", "n2": "healthy", "n3": "degraded"})
        left = self.path_ids(self.n3, self.lun_b)
        lost = sorted(before - left)
        assert len(lost) == 1 and len(left) == 1, (before, left)
        for viewer in self.nodes:
            cell = self.lun(viewer, self.lun_b)["nodes"]["n3"]
            assert "path-lost" in cell["reasons"] and cell["missing_paths"] == lost, cell
        assert lost[0] in self.run(self.n1, "status")
        self.run(self.n1, "lun", "accept", self.lun_b, "--node", "n3", "--reason", "one path of n3 was taken out on purpose")
        self.reads(self.lun_b, "healthy")
        self.return_path(self.n3)

        def expected_again() -> bool:
            return bool(self.lun(self.n1, self.lun_b)["nodes"]["n3"]["paths"]["expected"] == 2)

        self.wait("the second path is expected again", expected_again)
        assert self.path_ids(self.n3, self.lun_b) == before, "a path came back under another identity"
        self.in_sync()
        self.look_at_data("a path taken out and back")

    # -- 5 ------------------------------------------------------------------------------------------------------------

    def hand_made_survives(self) -> None:
        assert self.hand_made in self.allowed(self.n1)
        self.run(self.n1, "lun", "add", self.hand_made)
        for node in self.nodes:
            self.wait(f"{node.name} has the managed entry", lambda node=node: self.hand_made in self.allowed(node))
        self.in_sync()
        self.run(self.n1, "lun", "rm", self.hand_made)
        for node in self.nodes[1:]:
            self.wait(f"{node.name} has lost the managed entry", lambda node=node: self.hand_made not in self.allowed(node))
        self.in_sync()
        assert self.hand_made in self.allowed(self.n1), "the hand-made entry is gone"
        assert {self.lun_a, self.lun_b} <= self.allowed(self.n1)
        self.look_at_data("managed and unmanaged")

    # -- 6, 7 ---------------------------------------------------------------------------------------------------------

    def tools_are_gone(self) -> None:
        self.remove_tools(self.n3)

        def not_installed_errors() -> Any:
            apply = self.node(self.n1, "n3")["apply"]
            return apply["state"] == "failed" and [error for error in apply["errors"] if error["code"] == "not-installed"]

        [error] = self.wait("n3 reports that multipath-tools is not installed", not_installed_errors)
        assert error["hint"], error
        for name in ("n1", "n2"):
            assert self.node(self.n1, name)["apply"]["state"] == "in-sync"
        assert self.lun(self.n1, self.lun_a)["nodes"]["n1"]["state"] == "healthy"
        self.look_at_data("without a daemon on n3")
        self.return_tools(self.n3)
        self.in_sync()
        self.reads(self.lun_b, "healthy", viewers=[self.n1])
        self.look_at_data("with the daemon again")

    def node_is_killed(self) -> None:
        self.kill(self.n2)
        for viewer in (self.n1, self.n3):
            self.sees(viewer, "n2", "offline")
            row = self.reads(self.lun_a, None, {"n2": "unknown"}, viewers=[viewer])
            assert row["state"] != "healthy", row
            assert row["nodes"]["n2"]["last"]["state"] == "healthy", row
        self.look_at_data("without the agent of n2")
        self.start(self.n2)
        for viewer in self.nodes:
            self.sees(viewer, "n2", "online")
        self.reads(self.lun_a, "healthy", {node.name: "healthy" for node in self.nodes})
        self.look_at_data("with the agent again")

    # -- 8, 9 ---------------------------------------------------------------------------------------------------------

    def partition_heals(self) -> None:
        key = f"wwid/{self.lun_a}"
        self.partition([self.n1], self.nodes[1:])
        for node in self.nodes[1:]:
            self.sees(self.n1, node.name, "offline")
            self.sees(node, "n1", "offline")
        self.run(self.n1, "lun", "set", self.lun_a, "no-path-retry=18", "--reason", "on the one side")
        self.run(self.n2, "lun", "set", self.lun_a, "no-path-retry=24", "--reason", "on the other side")
        self.run(self.n1, "lun", "set", self.lun_b, "comment=written alone")
        self.run(self.n3, "defaults", "set", "max-polling-interval=3")
        self.heal()
        for node in self.nodes:
            self.wait(f"{node.name} shows the conflict", lambda node=node: self.conflicts(node) == [key])
            self.run(node, "conflicts", status=4)
            self.run(node, "lun", "set", self.lun_a, "comment=x", status=4)
        self.in_sync()
        self._common_drop_in(except_keyword="no_path_retry")  # a map in use keeps its longer queueing during the conflict
        assert "comment" in self.n2.get(f"/v1/config/wwids/{self.lun_b}")["options"], "an edit of another LUN is lost"
        assert self.n1.get("/v1/config/defaults")["options"]["max-polling-interval"] == "3"
        self.run(self.n3, "resolve", key, "--take", "1")
        for node in self.nodes:
            self.wait(f"{node.name} shows no conflict", lambda node=node: self.conflicts(node) == [])
        self.in_sync()
        self.wait("the nodes have the same file", lambda: len(self._drop_in_texts()) == 1)
        for viewer in self.nodes:
            for node in self.nodes:
                self.sees(viewer, node.name, "online")
        self.look_at_data("healed")

    def stale_digest(self) -> None:
        before = self.n1.ask("GET", "/v1/config", accept="text/plain")
        self.run(self.n1, "lun", "set", self.lun_b, "comment=newer")
        after = self.n1.ask("GET", "/v1/config", accept="text/plain")
        answer = self.n1.ask("PATCH", f"/v1/config/wwids/{self.lun_b}", {"set": {"comment": "stale"}}, if_match=before.digest)
        assert answer.status == 412, answer
        assert answer.json["code"] == "stale-digest" and f'"{answer.json["digest"]}"' == after.digest, answer.json
        self.run(self.n1, "lun", "set", self.lun_b, "comment=stale", "--digest", before.digest.strip('"'), status=4)
        assert self.n1.ask("GET", "/v1/config", accept="text/plain").body == after.body, "something changed"
        self.in_sync()
        self.look_at_data("a stale write refused")

    # -- 10 -----------------------------------------------------------------------------------------------------------

    def emptied(self) -> None:
        """Empty the configuration. A LUN in use is not pruned, and its map keeps its name, until its consumer releases it."""
        digest = self.n1.ask("GET", "/v1/config", accept="text/plain").digest
        answer = self.n1.ask("PUT", "/v1/config", {"sections": []}, if_match=digest)
        assert answer.status == 200, answer
        for node in self.nodes:
            self.wait(f"{node.name} has pruned LUN B", lambda node=node: self.lun_b not in self.allowed(node))
        self.look_at_data("an empty configuration")
        for node in self.nodes:
            self.let_go(node)
            self.wait(f"{node.name} has pruned LUN A", lambda node=node: self.lun_a not in self.allowed(node))
            self.wait(f"{node.name} has no drop-ins", lambda node=node: not any(self.drop_in(node, name) for name in CONFIG_DROP_INS))
            left = {self.hand_made} if node is self.n1 else set()
            assert self.allowed(node) == left, f"{node.name}: {self.allowed(node)}"
        self.in_sync()

    # -- helpers ------------------------------------------------------------------------------------------------------

    def wait(self, what: str, look: Callable[[], Any]) -> Any:
        """Poll `look` until it returns a truthy value, and return that value."""
        return wait_for(what, look, self.patience, self.pause)

    def in_sync(self) -> None:
        """Wait until every node sees that all nodes have applied the same desired configuration."""

        def settled() -> bool:
            cells = [node["apply"] for viewer in self.nodes for node in viewer.get("/v1/status")["nodes"]]
            same = len({cell["desired"] for cell in cells}) == 1
            return same and all(cell["state"] == "in-sync" and cell["desired"] == cell["applied"] for cell in cells)

        try:
            wait_for("all nodes are in sync", settled, 2 * self.patience, self.pause)
        except AssertionError as error:
            states = {node["node"]: node["apply"] for node in self.n1.get("/v1/status")["nodes"]}
            raise AssertionError(f"{error}: {json.dumps(states)[:1500]}") from None

    def reads(self, wwid: str, state: str | None, cells: Mapping[str, str] | None = None, *, viewers: list[N] | None = None) -> Any:
        """Wait until every viewer shows the expected states for a LUN, and return the last row read.

        `state` is the LUN's overall state, or None for any. `cells` maps node names to the LUN's state on those nodes.
        """
        row: Any = None
        for viewer in viewers or self.nodes:

            def matching_row(viewer: N = viewer) -> Any:
                row = self.lun(viewer, wwid)
                good = state in (None, row["state"]) and all(row["nodes"][n]["state"] == s for n, s in (cells or {}).items())
                return row if good else None

            try:
                row = self.wait(f"{viewer.name}: {wwid} {state or ''} {dict(cells or {})}", matching_row)
            except AssertionError as error:
                raise AssertionError(f"{error}; {json.dumps(self.lun(viewer, wwid))[:1800]}") from None
        return row

    def sees(self, viewer: N, name: str, state: str) -> None:
        """Wait until `viewer` shows the named node in the given state."""
        self.wait(f"{viewer.name} sees {name} {state}", lambda: self.node(viewer, name)["state"] == state)

    def lun(self, viewer: N, wwid: str) -> Any:
        """Return a LUN's row from the viewer's status document. Raises KeyError if it is missing."""
        return _find_row(viewer.get("/v1/status")["luns"], "wwid", wwid)

    def node(self, viewer: N, name: str) -> Any:
        """Return a node's row from the viewer's status document. Raises KeyError if it is missing."""
        return _find_row(viewer.get("/v1/status")["nodes"], "node", name)

    def path_ids(self, node: N, wwid: str) -> set[str]:
        """Return the path identities that a node reports for a LUN. Raises KeyError if the node has no map for it."""
        lun_map = _find_row(node.get(f"/v1/nodes/{node.name}/maps")["maps"], "wwid", wwid)
        return {path["id"] for group in lun_map["path_groups"] for path in group["paths"]}

    def conflicts(self, node: N) -> list[str]:
        """Return the keys that have an unresolved conflict."""
        return [conflict["key"] for conflict in node.get("/v1/conflicts")["conflicts"]]

    def _drop_in_texts(self) -> set[str]:
        """Return the distinct main drop-in files of the nodes, without their headers."""
        return {(self.drop_in(node, CONFIG_DROP_INS[0]) or "").partition("\n\n")[2] for node in self.nodes}

    def _common_drop_in(self, except_keyword: str = "") -> str:
        """Return the main drop-in file without its header, and assert that it is identical on all nodes."""
        texts = self._drop_in_texts()
        if except_keyword:
            texts = {re.sub(rf"\t+{except_keyword} .*\n", "", text) for text in texts}
        assert len(texts) == 1, f"the nodes have different files: {texts}"
        return texts.pop()


def _find_row(rows: list[Any], key: str, value: str) -> Any:
    for row in rows:
        if row[key] == value:
            return row
    raise KeyError(f"no {key} {value} among {[row[key] for row in rows]}")

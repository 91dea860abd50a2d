"""Agents that run tasks on simulated hosts, as real processes or in virtual time."""

import json
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from scripts.cluster.nodes import Cluster, Node, together, wait_for
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import add_luns
from tests.cluster.agents import QUICK


class TaskSite:
    """Nodes on a simulated SAN, with the means to create tasks and to see their effect on the hosts. n1 sends all requests.

    `wait_for` is the function with which to wait for this kind of node.
    """

    def __init__(self, nodes: Sequence[Any], san: SimulatedSan, wait_for: Callable[..., Any]) -> None:
        self.nodes = nodes
        self.san = san
        self.wait_for = wait_for
        self._unused = iter(san.wwids.items())

    def post(self, path: str, body: Mapping[str, object]) -> Any:
        """Send a request that must succeed, and return its JSON body."""
        return json.loads(self.nodes[0].client.request("POST", path, body=body).body)

    def take_lun(self) -> tuple[str, str]:
        """Return the name and the WWID of a configured LUN that no test has used."""
        return next(self._unused)

    def create(self, operation: str, **request: object) -> str:
        """Create a task and return its ID."""
        return str(self.post(f"/v1/tasks/{operation}", request)["task"]["id"])

    def wait(self, task: str, **states: str) -> dict[str, Any]:
        """Wait until the nodes have these states in a task, and return their reports by node."""
        last: dict[str, Any] = {}

        def reached() -> bool:
            last.update({part["node"]: part for part in self.nodes[0].get(f"/v1/tasks/{task}")["nodes"]})
            if all(last[name]["state"] == state for name, state in states.items()):
                return True
            raise KeyError({name: (part["state"], part["message"]) for name, part in last.items()})

        self.wait_for(f"the task has the states {states}", reached, 90)
        return last

    def disks(self, node: Node, wwid: str) -> list[dict[str, Any]]:
        return [disk for disk in json.loads(node.ask_host("show scsi disks")) if disk["wwid"] == wwid]

    def map_size(self, node: Node, wwid: str) -> int | None:
        size: int | None = json.loads(node.ask_host(f"show scsi map {wwid}"))
        return size

    def queues(self, node: Node, wwid: str) -> bool:
        features = dict(line.split(" ", 1) for line in node.ask_host('show maps raw format "%w %f"').splitlines())
        return "queue_if_no_path" in features[wwid]

    def traces(self, node: Node, wwid: str) -> set[str]:
        """Return the parts of a LUN that exist on a host."""
        allowed = f"/{wwid}/" in (node.etc / "wwids").read_text().splitlines()
        parts = {"allow-list": allowed, "map": self.map_size(node, wwid), "devices": self.disks(node, wwid)}
        return {name for name, exists in parts.items() if exists}


class TaskCluster(TaskSite):
    """A site of real processes."""

    def __init__(self, directory: Path, roles: tuple[str, ...], luns: int) -> None:
        self.cluster = Cluster(directory, 1 + len(roles), settings=QUICK)
        self._roles = roles
        super().__init__(self.cluster.nodes, SimulatedSan(directory, 1 + len(roles), luns), partial(wait_for, every=0.1))

    def start(self) -> None:
        first, *others = self.nodes
        self.san.write()
        for node in self.nodes:
            node.start_host()
        first.run("init", "--manage")
        first.start_agent()
        for node, role in zip(others, self._roles, strict=True):
            node.run("join", "--manage", first.ask("POST", "/v1/members/tokens", {"role": role}).json["token"])
            node.start_agent(wait=False)
        together(*self.nodes)
        add_luns(self.cluster, self.san)

    def post(self, path: str, body: Mapping[str, object]) -> Any:
        answer = self.nodes[0].ask("POST", path, body)
        assert answer.status == 200, answer
        return answer.json

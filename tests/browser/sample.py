"""The sample cluster that the browser tests share, and its restoration between tests."""

from dataclasses import dataclass

from scripts.cluster.nodes import Cluster, Node, wait_for
from scripts.cluster.sample import device


@dataclass(frozen=True)
class Sample:
    """A cluster with its initial configuration and overrides."""

    cluster: Cluster
    config: str
    overrides: str

    def settle(self) -> None:
        """Wait until every node sees all nodes online, in sync and healthy, with the initial configuration and all paths."""
        wait_for("every node sees the sample, healthy", lambda: all(self._settled(node) for node in self.cluster.nodes), 60)

    def _settled(self, node: Node) -> bool:
        status, nodes = node.get("/v1/status"), node.get("/v1/nodes")["nodes"]
        return (
            status["cluster_state"] == "healthy"
            and len(status["luns"]) == 2
            and all(c["paths"]["usable"] == c["paths"]["expected"] == 2 for lun in status["luns"] for c in lun["nodes"].values())
            and len(nodes) == len(self.cluster.nodes)
            and all(each["state"] == "online" and not each["maintenance"] for each in nodes)
            and all(each["apply"]["state"] == "in-sync" and each["daemon"] == "running" for each in nodes)
            and config_text(node) == self.config
            and node.get("/v1/overrides")["text"] == self.overrides
            and not node.get("/v1/conflicts")["conflicts"]
            and node.get("/v1/rollout")["done"]
        )

    def restore(self) -> None:
        """Restore the paths of every host and the initial configuration."""
        for node in self.cluster.nodes:
            for number in (0, 1):
                for fabric in (1, 2):
                    node.ask_host(f"add path {device(number, fabric)}")
                    node.ask_host(f"reinstate path {device(number, fabric)}")
        wait_for_same_config(self.cluster)
        first = self.cluster.nodes[0]
        for path, text in (("/v1/config", self.config), ("/v1/overrides", self.overrides)):
            found = first.ask("GET", path, accept="text/plain")
            if found.body.decode() != text:
                answer = first.ask("PUT" if text else "DELETE", path, text or None, if_match=found.digest)
                assert answer.status == 200, answer


def wait_for_same_config(cluster: Cluster) -> None:
    """Wait until every node has the same configuration."""

    def same() -> bool:
        return len({(n.ask("GET", "/v1/config").digest, n.ask("GET", "/v1/overrides").digest) for n in cluster.nodes}) == 1

    wait_for("one configuration on every node", same)


def config_text(node: Node) -> str:
    """Return the node's configuration as text."""
    return node.ask("GET", "/v1/config", accept="text/plain").body.decode()

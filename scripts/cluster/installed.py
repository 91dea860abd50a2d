"""A smoke test of an installed `pathmesh` program, whose path is the only argument.

It covers `init` with its migrations, the agent, an apply, and the web page.
"""

import contextlib
import http.client
import sys
import tempfile
from pathlib import Path

from agent.web.static_files import load_files
from scripts.cluster import nodes
from scripts.cluster.sample import LUN_A, write_luns


def check_installation(directory: Path) -> None:
    """Run a one-node cluster in `directory`. Raises AssertionError if a check fails."""
    cluster = nodes.Cluster(directory, 1, web=True)
    (node,) = cluster.nodes
    write_luns(node)
    with nodes.running(cluster), contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.web_port, timeout=30)) as page:
        node.run("lun", "add", LUN_A, "--alias", "installed")
        nodes.wait_for("the map is made", lambda: "installed" in node.ask_host("show maps"), 60)
        assert node.name in node.run("status").stdout
        for name, file in load_files().items():
            page.request("GET", f"/static/{name}")
            assert page.getresponse().read() == file.data, f"the page lacks {name}"
    assert "Traceback" not in node.log("agent"), node.log("agent")


if __name__ == "__main__":
    nodes.PATHMESH = Path(sys.argv[1])
    with tempfile.TemporaryDirectory() as temporary:
        check_installation(Path(temporary))

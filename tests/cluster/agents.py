"""Settings and commands for agents that run as real processes."""

from typing import Any

from click.testing import CliRunner

from agent.cli.root import root
from scripts.cluster.nodes import Node

QUICK: dict[str, dict[str, Any]] = {"multipath": {"poll_interval_ms": 200, "debounce_ms": 0}}


def run(node: Node, words: str) -> tuple[int, str]:
    done = CliRunner().invoke(root, ["--socket", str(node.socket), *words.split()], catch_exceptions=False)
    return done.exit_code, done.output

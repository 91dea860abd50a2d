"""Two complete agents in virtual time. Commands go to n1 unless they name another node."""

import time
from collections.abc import Callable
from dataclasses import replace
from typing import Any
from unittest.mock import patch

from scripts.cluster.san import SimulatedSan
from tests.agent.cluster.san.setups.cluster import VirtualCluster


class Site:
    """A cluster with the LUNs vm-01 and vm-02."""

    def __init__(self, cluster: VirtualCluster, san: SimulatedSan) -> None:
        self.cluster, self.san = cluster, san
        self.get, self.wait = cluster.get, cluster.wait

    def run(self, line: str, status: int = 0, *, on: str = "n1", at: dict[int, Callable[[], Any]] | None = None, stdin: str = "") -> str:
        """Run a command and return its output. `at` has the actions to take at so many seconds after its start."""
        started, actions = time.monotonic(), dict(at or {})

        def sleep(seconds: float) -> None:
            elapsed = time.monotonic() - started
            assert elapsed < 600, "the command does not end"
            for due in [due for due in actions if due <= elapsed]:
                actions.pop(due)()
            self.wait(4 * seconds)  # fewer requests make the test cheaper

        with patch("time.sleep", sleep):
            result = self.cluster.run(*line.split(), "--socket", str(self.cluster._settings[on].api.socket), check=False, stdin=stdin)
        assert result.returncode == status, result.stdout + result.stderr
        assert not actions, result.stdout + result.stderr
        return result.stdout if "--json" in line else result.stdout + result.stderr

    def open_trial(self, line: str, stdin: str = "") -> str:
        """Start a trial, press Ctrl-C, and return the trial's ID."""

        def interrupt() -> None:
            raise KeyboardInterrupt

        assert "--continue` or `pathmesh config rollout" in self.run(line, 130, at={0: interrupt}, stdin=stdin)
        self.wait(5)
        return self.get("/v1/trials")["trials"][0]["id"]

    def start(self, node: str, **multipath: str) -> None:
        """Start a stopped agent with these settings, and let it catch up."""
        settings = self.cluster._settings[node]
        self.cluster._start(node, "agent", self.cluster._run_agent(replace(settings, multipath=replace(settings.multipath, **multipath))))
        self.wait(30)

    def files(self, node: str) -> str:
        """Return the text of a host's drop-ins."""
        return "".join(file.read_text() for file in sorted((self.cluster.directory / node / "etc" / "conf.d").iterdir()))

    def fail(self, *parts: str) -> None:
        """Let exactly these parts of the SAN be down."""
        self.san.restore()
        self.san.fail(*parts)
        self.san.write()

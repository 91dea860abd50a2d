"""A cluster of complete agents on a simulated SAN, and the questions that it is asked after each step."""

import contextlib
import json
from collections.abc import Callable, Iterator
from subprocess import CompletedProcess
from typing import Any
from unittest.mock import patch

from scripts.comparison.helpers import helper
from scripts.comparison.recording import Recorder

SETTLED_SECONDS = 90
"""Longer than a LUN stays `recovering`, and than an unreachable node needs to be reported."""
ALERTED_SECONDS = 50
"""Long enough for a failed path to be found and alerted."""
_DETAILED_PROBLEMS = 3
_NAGIOS_STATUSES = range(4)
_FOUNDED = 1_800_000_000.0
"""A time shortly before the virtual clock starts. The cluster is founded outside virtual time."""


class Site:
    """The nodes n1, n2 and so on, of which n1 answers. `alerts` returns all alerts that have been sent so far."""

    def __init__(self, recorder: Recorder, cluster: Any, hosts: Any, alerts: Callable[[], list[Any]]) -> None:
        self.recorder, self.cluster, self.hosts = recorder, cluster, hosts
        self._alerts, self._recorded_alerts = alerts, 0

    def run(self, *words: str) -> CompletedProcess[str]:
        result: CompletedProcess[str] = self.cluster.run(*words, check=False)
        return result

    def run_locally(self, *words: str) -> CompletedProcess[str]:
        """Run a command that reads the host of n1 itself. Its simulated multipathd answers only on the cluster's event loop."""
        with patch("asyncio.run", self.cluster._loop.run_until_complete):
            return self.run("--config", str(self.cluster.directory / "n1/pathmesh.toml"), *words)

    def ports_of(self, controller: str) -> list[str]:
        """Return the addresses of a controller's ports."""
        return list(dict.fromkeys(port.address for port in self.hosts.array_ports if port.owner == controller))

    def step(self, name: str, seconds: float = ALERTED_SECONDS, *, brief: bool = False) -> Any:
        """Show the SAN's state to the hosts, let time pass, and record the answers. Return the problems of the status."""
        self.hosts.write()
        self.wait(seconds)
        return self.ask(name, brief=brief)

    def wait(self, seconds: float) -> None:
        self.cluster.poll()
        self.cluster.wait(seconds)

    def ask(self, step: str, *, brief: bool = False) -> Any:
        """Record the answers as a new step, and return the problems of the status. `brief` asks only for the main answers."""
        recorder, run = self.recorder, self.run
        recorder.begin(step)
        problems = recorder.formats(run, "status").get("problems", [])
        recorder.command(run, "check", statuses=_NAGIOS_STATUSES)
        recorder.command(run, "metrics")
        recorder.command(run, "audit --strict --json")
        recorder.command(self.run_locally, "audit --local --strict --json")
        self._ask_to_stop("LAST-CONTROLLER", self.hosts.array_ports[-1].owner, "--json")
        alerts = self._alerts()
        recorder.document("alerts", alerts[self._recorded_alerts :])
        self._recorded_alerts = len(alerts)
        if not brief:
            self._ask_for_details(problems)
        return problems

    def _ask_to_stop(self, label: str, controller: str, *options: str) -> None:
        question = " ".join(("san ok-to-stop {}", *options))
        self.recorder.command(self.run, question.format(" ".join(self.ports_of(controller))), label=question.format(label))

    def _ask_for_details(self, problems: list[Any]) -> None:
        recorder, run = self.recorder, self.run
        self._ask_to_stop("FIRST-CONTROLLER", self.hosts.array_ports[0].owner)
        for question in ("doctor", "incidents", "matrix", "san ls", "guest ls", f"lun show {self.hosts.wwids['vm-01']}"):
            recorder.formats(run, question)
        for question in ("status -v", "audit --no-refresh", "audit --no-refresh -v", "audit --no-refresh -o tsv"):
            recorder.command(run, question)
        for question in ("check --json", "check --checkmk"):
            recorder.command(run, question, statuses=_NAGIOS_STATUSES)
        for question in ("audit --local --strict", "audit --local --strict -o tsv"):
            recorder.command(self.run_locally, question)
        recorder.document("GET /v1/status/headlines", self.cluster.get("/v1/status/headlines"))
        for number, problem in enumerate(problems[:_DETAILED_PROBLEMS], start=1):
            for question in ("status {}", "status {} --json", "accept {} --dry-run --reason intended"):
                recorder.command(run, question.format(problem["id"]), label=question.format(f"ID{number}"))


@contextlib.contextmanager
def running(recorder: Recorder, setup: str, *, nodes: int = 3, luns: int = 3, **options: Any) -> Iterator[Site]:
    """Yield a healthy cluster on one of the demo's setups. The guests 101, 102 and so on use the LUNs, on the nodes in turn."""
    directory = recorder.directory
    inbox, program = directory / "alerts", directory / "alert"
    inbox.touch()
    program.write_text(f"#!/bin/sh\ncat >> '{inbox}'\n")
    program.chmod(0o755)
    found_cluster = helper("VirtualCluster")  # its module must be imported while the clock is real
    with patch("time.time", lambda: _FOUNDED):
        cluster = found_cluster(directory, nodes, {"alerts": {"program": program, "gather_seconds": 20}})
    hosts = helper("NightHosts")(directory, nodes, luns, guests=True, setup=setup, **options)
    for node in hosts.node_names:  # as in the demo, so that the guards do not read this machine's devices
        host_root = directory / node / "multipathd.sock.host"
        host_root.mkdir()
        (host_root / "standalone").touch()
    hosts.write()
    hosts.write_device_table()
    with cluster.running():
        helper("configure")(cluster.run, hosts)
        cluster.wait(65)  # `ok-to-stop` counts a path after a minute
        yield Site(recorder, cluster, hosts, lambda: [json.loads(line) for line in inbox.read_text().splitlines()])

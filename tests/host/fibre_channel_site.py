"""A cluster of two Fibre Channel hosts that write all the time, and the observations that the tests make on it."""

import json
import time
from collections.abc import Callable
from typing import Any

from scripts.cluster.nodes import wait_for
from scripts.hostlab.fibre_channel.lab import FcLab
from scripts.hostlab.fibre_channel.san import FABRICS, lun_wwid
from scripts.hostlab.node import Node, begin, each, wait_cells, wait_in_sync
from store.codes.maps import RECOVERING

BUSY, IDLE = lun_wwid(0), lun_wwid(1)
PATHS = 8
"""The paths of both LUNs on one host."""
WAIT_SECONDS = 180
ALERTS = "/run/pathmesh/alerts"
WRITER_LOG = "/run/writer.log"
WRITER = """
import itertools, mmap, os, sys, time
disk, offset = os.open(sys.argv[1], os.O_RDWR | os.O_DIRECT), int(sys.argv[2]) << 20
written, read = mmap.mmap(-1, 4096), mmap.mmap(-1, 4096)
for number in itertools.count():
    written[:8] = number.to_bytes(8)
    os.pwrite(disk, written, offset)
    os.preadv(disk, [read], offset)
    assert read[:] == written[:]
    print(number, flush=True)
    time.sleep(0.2)
"""
"""A program that writes a block and reads it back, until the first error."""


def wait(what: str, condition: Callable[[], Any]) -> Any:
    return wait_for(what, condition, WAIT_SECONDS, 1)


class Site:
    def __init__(self, lab: FcLab) -> None:
        self.san = lab.san
        self.nodes = lab.hosts
        self.n1 = lab.hosts[0]

    def set_up(self) -> None:
        for node in self.nodes:
            node.guest.write("/usr/local/bin/save-alert", f"#!/bin/sh\ncat >> {ALERTS}\n")
            node.guest.run("chmod 755 /usr/local/bin/save-alert")
            node.alerts = {"program": "/usr/local/bin/save-alert", "gather_seconds": 1}
            node.polling = {**node.polling, "flap_failures": 100}  # the tests fail the same paths one after the other
        # multipathd raises dev_loss_tmo to the time for which I/O is queued.
        queueing = ("defaults", "set", "no-path-retry=10")
        begin(self.nodes, queueing, ("lun", "add", BUSY, "--alias", "busy"), ("lun", "add", IDLE, "--alias", "idle"))
        self.wait_healthy()
        for controller in ("c0", "c1"):
            self.n1.run("san", "label", *self.wwpns(controller), "--controller", controller)
        for fabric in FABRICS:
            self.n1.run("san", "label", *self.wwpns(fabric), "--fabric", fabric)
        for node in self.nodes:
            node.guest.start(["python3", "-c", WRITER, node.disk(BUSY, "busy"), str(node.guest.number)], WRITER_LOG)

    def wwpns(self, *parts: str) -> list[str]:
        return [self.san.wwpn(port) for port in self.san.ports(*parts)]

    def name(self, part: str) -> str:
        """Return Pathmesh's name of a port or a controller of the lab."""
        wwpns = self.wwpns(part)
        return wwpns[0] if len(wwpns) == 1 else part

    def set_timeouts(self, fast_io_fail: str, dev_loss: str) -> None:
        """Configure the timeouts, and wait until all remote ports of the array have them."""
        self.n1.run("defaults", "set", f"fast-io-fail-tmo={fast_io_fail}", f"dev-loss-tmo={dev_loss}")
        wait_in_sync(self.nodes, WAIT_SECONDS)
        show = "cd /sys/class/fc_remote_ports && for port in $(grep -l Target */roles); do cat ${port%/*}/*_tmo; done"
        for node in self.nodes:
            wait("the timeouts apply", lambda node=node: set(node.guest.run(show).out.split()) == {fast_io_fail, dev_loss})

    # -- the hosts' own view ------------------------------------------------------------------------------------------

    def device_states(self, node: Node) -> list[str]:
        return node.guest.run("cat /sys/block/sd*/device/state", check=False).out.split()

    def device_instances(self, node: Node) -> set[str]:
        """Return a number for each path device that the kernel never gives to another device."""
        return set(node.guest.run("cat /sys/block/sd*/diskseq").out.split())

    def ready_paths(self, node: Node) -> int:
        return node.guest.run("multipathd show paths raw format '%t %T'").out.count("active ready")

    def wait_for_writes(self) -> None:
        """Wait until each host has completed another write. A writer that has met an error writes no more."""

        def wait_for_write(node: Node) -> None:
            last = f"tail -n 1 {WRITER_LOG}"
            before = node.guest.run(last).out
            assert not before or before.strip().isdecimal(), before
            wait(f"{node.name} writes", lambda: (now := node.guest.run(last).out) != before and now.strip().isdecimal())

        each(self.nodes, wait_for_write)

    # -- Pathmesh's view ----------------------------------------------------------------------------------------------

    def problems(self) -> dict[str, Any]:
        """Return the problems that any node shows, by ID."""
        return {problem["id"]: problem for node in self.nodes for problem in node.get("/v1/status")["problems"]}

    def incidents(self, node: Node) -> dict[str, Any]:
        return {incident["id"]: incident for incident in node.get("/v1/incidents")["incidents"]}

    def alerts(self) -> list[Any]:
        """Return the alerts that were sent since the last `wait_quiet`, the oldest first. A node that cannot reach n1 sends its own."""
        lines = [line for node in self.nodes for line in node.guest.run(f"cat {ALERTS}", check=False).out.splitlines()]
        return sorted(map(json.loads, lines), key=lambda alert: alert["time"])

    def ok_to_stop(self, *parts: str) -> Any:
        return self.n1.run("san", "ok-to-stop", *map(self.name, parts), "--settle", "0", "--json", check=False).json()

    def wait_ok_to_stop(self, part: str) -> None:
        """Wait for a yes. The output of a failed test shows the reasons for the other answers."""

        def is_yes() -> bool:
            reply = self.ok_to_stop(part)
            print(reply)
            return reply["answer"] == "yes"

        wait(f"{part} may be stopped", is_yes)

    def wait_healthy(self) -> None:
        for wwid in (BUSY, IDLE):
            wait_cells(self.nodes, wwid, "healthy", {node.name: "healthy" for node in self.nodes}, WAIT_SECONDS)

    def wait_quiet(self) -> None:
        """Wait until nothing is left of earlier faults, and forget their alerts."""
        self.wait_healthy()
        wait("no problem is left", lambda: not self.problems())
        for node in self.nodes:
            wait("all incidents have ended", lambda node=node: all(incident["end"] for incident in self.incidents(node).values()))
        wait("the last alert is resolved", lambda: all(alert["kind"] == "resolved" for alert in self.alerts()[-1:]))
        each(self.nodes, lambda node: node.guest.run(f"rm -f {ALERTS}"))


class Watch:
    """The problems that the nodes have shown while a test was waiting, and the incidents that have grown meanwhile."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._earlier = {node.name: site.incidents(node) for node in site.nodes}
        self.shown: list[list[Any]] = []
        """The problems in each reply of a node, except while a LUN is recovering: for that one poll, it lists its former problem too."""

    def until(self, what: str, condition: Callable[[], Any]) -> None:
        def check() -> Any:
            for node in self._site.nodes:
                status = node.get("/v1/status")
                if not any(RECOVERING in cell["reasons"] for lun in status["luns"] for cell in lun["nodes"].values()):
                    self.shown.append(status["problems"])
            return condition()

        wait(what, check)

    def during(self, seconds: float) -> None:
        """Keep watching, to show that something does not happen."""
        end = time.monotonic() + seconds
        self.until("the time has passed", lambda: time.monotonic() > end)

    def new_failures(self, node: Node) -> list[Any]:
        """Return the incident of each new failure. Failures of one part within ten minutes share an incident."""
        failures = []
        for key, incident in self._site.incidents(node).items():
            earlier = self._earlier[node.name].get(key, {"failures": 0})
            failures += [incident] * (incident["failures"] - earlier["failures"])
        return failures

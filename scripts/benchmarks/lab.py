"""Path failure benchmark on virtual machines that run a real kernel, multipathd and agent.

Detection is the time from the kernel event (PATH_FAILED on the map, or a removed disk) to the update of the node's own cell.
Propagation is the time from that update to its arrival on the last peer. The poll interval is set too long to affect either.
"""

import tempfile
from collections.abc import Callable
from pathlib import Path

from scripts.benchmarks.support.harness import log_progress
from scripts.benchmarks.support.table import ResultRow, Statistic, Target
from scripts.hostlab.checks.fault_latency import FaultTiming, Stopwatch
from scripts.hostlab.lab import running
from scripts.hostlab.node import Node, begin, each, wait_cells
from scripts.hostlab.san import lun

NODES = 3
LUN = lun(1)
NEVER_MS = 3_000_000
READER = "while :; do dd if=/dev/mapper/measured of=/dev/null bs=4k count=1 iflag=direct 2>/dev/null; sleep 0.02; done"


def measure(quick: bool) -> list[ResultRow]:
    """Inject faults on each node in turn. Raise `LabError`, naming the missing part, if the lab is not built."""
    rounds = 6 if quick else 15
    names = [f"n{number}" for number in range(1, NODES + 1)]
    with tempfile.TemporaryDirectory(prefix="pathmesh-lab-") as directory, running(Path(directory) / "lab", names) as lab:
        return _measure([Node(guest) for guest in lab.guests], rounds)


def _measure(nodes: list[Node], rounds: int) -> list[ResultRow]:
    each(nodes, lambda node: node.san.up(1))
    both_paths = ("--set", "path-selector=round-robin 0")  # Both paths are optimized and share a group, so I/O alternates between them.
    begin(nodes, ("lun", "add", LUN, "--alias", "measured", *both_paths), poll_interval_ms=NEVER_MS, flap_failures=100)
    wait_cells(nodes, LUN, "healthy", {node.name: "healthy" for node in nodes})
    watches = {node.name: Stopwatch(nodes, node, LUN) for node in nodes}

    def fail(node: Node) -> tuple[Callable[[], None], Callable[[], None]]:
        device = node.san.paths(LUN)[0].device
        return lambda: node.san.offline(device), lambda: node.san.online(device)

    def remove(node: Node) -> tuple[Callable[[], None], Callable[[], None]]:
        device = node.san.paths(LUN)[1].device

        def delete() -> None:
            # `san.delete` waits for udev. By then, a later report has replaced the first one, and the stopwatch would time that.
            node.guest.start(["sh", "-c", f"echo 1 > /sys/block/{device}/device/delete"], "/var/log/delete.log")

        return delete, node.san.rescan

    def turns(label: str, faults: Callable[[Node], tuple[Callable[[], None], Callable[[], None]]]) -> list[FaultTiming]:
        samples = []
        for number in range(rounds):
            node = nodes[number % len(nodes)]
            inject, repair = faults(node)
            samples.append(watches[node.name].measure(inject))
            log_progress(f"lab: {label} on {node.name}: {samples[-1].detected_ms:.0f} + {samples[-1].spread_ms:.0f} ms")
            repair()
            wait_cells(nodes, LUN, "healthy")
        return samples

    idle = turns("offline, found by multipathd's checker", fail)
    gone = turns("removed", remove)
    for node in nodes:
        node.guest.start(["sh", "-c", READER], "/var/log/reader.log")
    busy = turns("offline under I/O", fail)
    return [
        *_rows("path offline, idle map", idle, announced="multipathd's checker, every 1 s to 2 s"),
        *_rows("path offline, map in use", busy, announced="the next I/O"),
        *_rows("disk removed", gone),
    ]


def _rows(label: str, samples: list[FaultTiming], announced: str = "") -> list[ResultRow]:
    uncertain = max(sample.uncertain for sample in samples) / 1e6
    note = f"clocks of the guests agree to {uncertain:.2f} ms"
    shown = tuple(sample.shown_ms for sample in samples)
    rows = [
        ResultRow(f"lab: {label}: kernel's event -> own cell", "ms", tuple(sample.detected_ms for sample in samples)),
        ResultRow(f"lab: {label}: own cell -> the last of {NODES}", "ms", tuple(sample.spread_ms for sample in samples)),
        ResultRow(f"lab: {label}: kernel's event -> all matrices", "ms", shown, Target(Statistic.WORST, 1000), note=note),
    ]
    if announced:
        rows.insert(
            0, ResultRow(f"lab: {label}: fault -> kernel's event", "ms", tuple(sample.announced_ms for sample in samples), note=announced)
        )
    return rows

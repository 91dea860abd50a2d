"""Scan benchmark: the CPU time of each of an agent's readers, on a synthetic host and on one of ten times the size.

The smaller host has the size of the `host` benchmark's guests. Its /sys and /proc are regular files, and it has no LVM.
A second pair of hosts has the same numbers of NVMe namespaces in one subsystem, and one map.
"""

from collections.abc import Callable
from pathlib import Path

from scripts.benchmarks.host.large_guest import FILES_PER_PROCESS, LUNS, OTHER_PROCESSES
from scripts.benchmarks.load.fabric_cluster import Scenario, lun_file
from scripts.benchmarks.load.namespaces import write_subsystem
from scripts.benchmarks.support.steps import step, stepped_node, stop_audit
from scripts.benchmarks.support.table import ResultRow
from scripts.cluster.nodes import wait_for

FACTOR = 10
SHOWN_MS = 2.0
"""Readers that are faster than this on the larger host share one row."""
_FIRST_OTHER_PID = 100_000


def measure(quick: bool) -> list[ResultRow]:
    """Measure both sizes. The limit of each row is the smaller host."""
    return _rows(LUNS, 3 if quick else 9)


def attempt() -> list[ResultRow]:
    """Run one round with 1 and 10 LUNs, as a smoke test."""
    return _rows(1, 1)


def _rows(luns: int, rounds: int) -> list[ResultRow]:
    return [*_compare(_time_maps, "LUNs", luns, rounds), *_compare(_time_namespaces, "namespaces", luns, rounds)]


def _compare(time_readers: Callable[[int, int], list[dict[str, float]]], disks: str, luns: int, rounds: int) -> list[ResultRow]:
    small, large = time_readers(luns, rounds), time_readers(FACTOR * luns, rounds)
    slowest_first = sorted(large[0], key=lambda name: -min(times[name] for times in large))
    shown = [name for name in slowest_first if min(times[name] for times in large) >= SHOWN_MS]
    others = slowest_first[len(shown) :]

    def row(title: str, names: list[str]) -> ResultRow:
        values, limit = (tuple(sum(times[name] for name in names) for times in size) for size in (large, small))
        return ResultRow(f"scans, {FACTOR * luns} against {luns} {disks}: {title}", "ms", values, limit=limit)

    return [*(row(name, [name]) for name in shown), row(f"{len(others)} other readers", others)]


def _time_maps(luns: int, rounds: int) -> list[dict[str, float]]:
    """Return each round's milliseconds by reader."""
    with stepped_node(lun_file(Scenario(1, luns, guests_per_lun=2)), luns) as node:
        stop_audit(node)
        _add_processes(node.host_root, OTHER_PROCESSES * luns // LUNS)

        def sees_all_guests() -> bool:
            step(node, "time_readers")
            return len(node.get("/v1/guests")["guests"]) == 2 * luns

        wait_for("the agent sees all guests", sees_all_guests, 120)
        return [step(node, "time_readers") for _ in range(rounds)]


def _time_namespaces(count: int, rounds: int) -> list[dict[str, float]]:
    """Return each round's milliseconds by reader, on a host whose namespaces are unused."""
    with stepped_node(lun_file(Scenario(1, 1)), 1) as node:
        stop_audit(node)
        write_subsystem(node.host_root, count)

        def sees_all_namespaces() -> bool:
            step(node, "time_readers")
            return [subsystem["nodes"][node.name]["namespace_count"] for subsystem in node.get("/v1/status")["subsystems"]] == [count]

        wait_for("the agent sees all namespaces", sees_all_namespaces, 120)
        return [step(node, "time_readers") for _ in range(rounds)]


def _add_processes(root: Path, count: int) -> None:
    """Add processes that use no disk, and give all processes their open files and one mount namespace."""
    for pid in range(_FIRST_OTHER_PID, _FIRST_OTHER_PID + count):
        (root / f"proc/{pid}/fd").mkdir(parents=True)
    for process in root.glob("proc/[0-9]*"):
        (process / "ns").mkdir()
        (process / "ns/mnt").symlink_to("mnt:[1]")
        (process / "root").symlink_to("/")
        (process / "mountinfo").write_text("1 1 8:0 / / rw - ext4 /dev/root rw\n")
        for descriptor in range(100, 100 + FILES_PER_PROCESS):
            (process / f"fd/{descriptor}").symlink_to(f"socket:[{descriptor}]")

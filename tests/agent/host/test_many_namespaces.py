"""The cost of reading a host grows in proportion to its NVMe namespaces. It is counted in operations, because times vary."""

import contextlib
import cProfile
import os
import pstats
from unittest.mock import patch

import pytest

from apply.health.baseline import Baseline, learn_paths
from apply.host.kernel.nvme import NativeSubsystems
from apply.volumes.inventory.reader import Inventory
from apply.volumes.usage import classify_device
from scripts.benchmarks.load.namespaces import CONTROLLERS, write_subsystem
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS
from tests.agent.cluster.san.setups.nodes import virtual_nodes


def operations(work):
    """Return the number of calls that `work` makes, and the number of directory entries that it lists."""
    listed, listdir, scandir = [], os.listdir, os.scandir

    def counting(original):
        def list_directory(path):
            with contextlib.suppress(OSError):
                listed.append(len(listdir(path)))
            return original(path)

        return list_directory

    with patch("os.listdir", counting(listdir)), patch("os.scandir", counting(scandir)), cProfile.Profile() as profile:
        work()
    return pstats.Stats(profile).total_calls, sum(listed)


@pytest.mark.slow
def test_ten_times_the_namespaces_cost_at_most_twelve_times_the_operations():
    def read_everything():
        cluster.poll()
        cluster.run("audit", check=False)
        inventory = Inventory(root)
        assert {classify_device(f"259:{nsid}", root, inventory)[0] for nsid in range(1, count + 1)} == {"namespace"}

    costs = []
    with virtual_nodes(1) as cluster:
        (cluster.directory / "n1/luns.toml").write_text("")
        root = cluster.directory / "n1/multipathd.sock.host"
        with cluster.running():
            for count in (1, 11, 101):
                write_subsystem(root, count)
                cluster.wait(2 * POLL_SECONDS)
                read_everything()  # the first reading imports modules and fills caches
                cluster.wait(POLL_SECONDS)
                costs.append(operations(read_everything))
            [subsystem] = cluster.get("/v1/status")["subsystems"]
    assert subsystem["nodes"]["n1"]["namespace_count"] == 101
    for fixed, small, large in zip(*costs, strict=True):
        assert large - fixed <= 12 * (small - fixed)


def test_learning_the_paths_of_ten_times_the_namespaces_makes_at_most_twelve_times_the_comparisons():
    class Name(str):
        __slots__, __hash__ = (), str.__hash__

        def __eq__(self, other):  # the profiler counts no comparison of plain strings
            return str.__eq__(self, other)

    def calls(count):
        learned, returning = (tuple(Name(f"eui.{number} {path}") for number in range(count)) for path in "ab")
        baseline = Baseline(learned, given_up=returning)
        return operations(lambda: learn_paths(baseline, [*map(Name, learned), *returning], 0.0, 60.0))[0]

    assert calls(200) <= 12 * calls(20)


def test_a_namespace_that_is_removed_during_a_scan_does_not_hide_the_controllers_of_the_others(tmp_path):
    write_subsystem(tmp_path, 2)
    subsystems = NativeSubsystems(tmp_path / "sys")
    with patch("os.listdir", side_effect=FileNotFoundError):
        assert not subsystems.is_over_fabric("nvme0n1")
    assert len(subsystems.controllers("nvme0n2")) == CONTROLLERS

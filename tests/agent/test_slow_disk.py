"""The information of `pathmesh doctor` about a slow state directory."""

import json
from unittest.mock import patch

import pytest

from store.database.pending_calls import RECENT_SECONDS, PendingCalls
from store.database.sqlite import Database
from tests.agent.cluster.san.setups.nodes import virtual_nodes


def test_only_recent_waits_count_and_not_the_time_spent_computing(tmp_path):
    calls = PendingCalls(tmp_path)
    with patch("store.database.pending_calls.time") as clock:
        clock.monotonic.return_value = 0.0
        clock.thread_time.return_value = 0.0

        def write(waiting, computing=0.0):
            clock.monotonic.return_value += waiting + computing
            clock.thread_time.return_value += computing

        calls.timed(write, 0.5, 3.0)
        assert calls.slowest_recent_write() is None
        calls.timed(write, 4.0)
        calls.timed(write, 2.0)
        assert calls.slowest_recent_write() == 4.0
        write(RECENT_SECONDS - 1)
        assert calls.slowest_recent_write() == 2.0
        write(1)
        assert calls.slowest_recent_write() is None


@pytest.mark.slow
def test_doctor_names_the_slowest_write_and_keeps_its_exit_status():
    with virtual_nodes(1) as cluster:
        [node] = cluster.nodes
        node.luns.touch()
        commit = Database._commit_edits

        def commit_slowly(*arguments):
            cluster._loop._selector.now += 2.5
            return commit(*arguments)

        def slow_disks():
            advice = json.loads(node.run("doctor", "--json").stdout)["recommendations"]
            return [item for item in advice if item["code"] == "disk-slow"]

        with cluster.running():
            cluster.wait(15)
            assert not slow_disks()
            with patch.object(Database, "_commit_edits", commit_slowly):
                node.run("defaults", "set", "no-path-retry=20")
            cluster.wait(15)
            [item] = slow_disks()
            assert item["severity"] == "info" and "/n1/state" in item["message"] and "took 2." in item["message"]

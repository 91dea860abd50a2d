"""Alerts of complete agents on a network that passes small messages, but loses the large ones with a node's report."""

import contextlib
from unittest.mock import patch

import pytest

from agent.features.alerts import loop
from agent.features.alerts.destinations import Destination
from scripts.cluster.san_sample import configure
from store.health.streams import MergeResult
from tests.agent.cluster.san.setups.hosts import Hosts
from tests.agent.cluster.san.setups.nodes import virtual_nodes

pytestmark = pytest.mark.slow


@contextlib.contextmanager
def running():
    """Yield two healthy nodes, their hosts, and a function that lets time pass and returns the new alerts. n1 is the sender."""
    inbox = []

    async def send(message):
        inbox.append((message["node"], message["kind"], message["severity"]))

    def alerts_after(seconds):
        inbox.clear()
        hosts.write()
        cluster.poll()
        cluster.wait(seconds)
        return list(inbox)

    with virtual_nodes(2, {"alerts": {"program": "/bin/true", "gather_seconds": 10, "grace_seconds": 20}}) as cluster:
        hosts = Hosts(cluster.directory, 2, 1, setup="pure-fc")
        hosts.write()
        with patch.object(loop, "configured_destinations", return_value=[Destination("inbox", "inbox", send)]), cluster.running():
            configure(cluster.run, hosts)
            assert alerts_after(40) == []
            yield cluster, hosts, alerts_after


def losing_reports(cluster):
    return patch.object(cluster._nodes["n1"].runner.engine.health, "merge_delta", return_value=MergeResult.OLD)


def test_a_node_whose_report_is_lost_sends_its_error_once():
    with running() as (cluster, hosts, alerts_after):
        with losing_reports(cluster):
            hosts.fail("n2-hba0")
            hosts.fail("n2-hba1")
            assert alerts_after(20) == [("n2", "problem", "error")]
            assert alerts_after(35) == [("n1", "problem", "warning")]
            assert alerts_after(25) == [("n2", "change", "error")], "the queued I/O has started to fail"
        assert alerts_after(30) == []
        hosts.restore()
        assert alerts_after(40) == [("n1", "resolved", "ok")]


def test_nothing_is_resolved_while_a_newer_report_is_missing():
    with running() as (cluster, hosts, alerts_after):
        hosts.fail("n1-hba0")
        assert alerts_after(4) == [("n1", "problem", "warning")]
        hosts.restore()
        assert alerts_after(2) == []
        with losing_reports(cluster):
            hosts.fail("n2-hba0")
            assert alerts_after(45) == [("n1", "change", "warning")]

"""The log distinguishes a dry run from a change."""

import pytest
from structlog.testing import capture_logs

from tests.agent.cluster.san.setups.nodes import virtual_nodes


@pytest.mark.slow
def test_a_dry_run_is_not_logged_as_a_write():
    with virtual_nodes(1) as cluster:
        cluster.nodes[0].luns.touch()
        with cluster.running():
            for options, event in ((["--dry-run"], "dry run"), ([], "write")):
                with capture_logs() as logs:
                    cluster.run("defaults", "set", "no-path-retry=5", *options)
                    cluster.wait(1)
                assert [entry["event"] for entry in logs if "method" in entry][-1] == event

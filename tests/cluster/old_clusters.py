"""Clusters of real agents that an earlier revision has founded."""

import contextlib
import os
from unittest.mock import patch

import pytest

from scripts.cluster.nodes import Cluster, wait_for
from scripts.revisions import extract_revision


class OldCode:
    """An unpacked revision. An agent runs it if it starts with `env`."""

    def __init__(self, revision, directory):
        try:
            extract_revision(revision, directory)
        except OSError as error:
            pytest.skip(str(error))
        self.env = {"PYTHONPATH": str(directory)}

    def client(self):
        """Return a context in which all commands run this revision."""
        return patch.dict(os.environ, self.env)


@contextlib.contextmanager
def old_cluster(revision, directory, san, settings=None):
    """Yield a running cluster on a SAN, and its `OldCode`. The simulated hosts run this version, because they read today's LUN files."""
    old = OldCode(revision, directory / "old")
    cluster = Cluster(directory, len(san.node_names), settings=settings)
    san.write()
    try:
        for node in cluster.nodes:
            node.start_host()
        with old.client():
            _found(cluster)
        yield cluster, old
    finally:
        cluster.stop()


def _found(cluster):
    """Do as `Cluster.start` does, but without an option for the mode, which early revisions lack."""
    first, *others = cluster.nodes
    first.run("init", "--cluster", "demo")
    first.start_agent()
    for node in others:
        node.run("join", "-", stdin=first.run("token", "create", "--role", "admin").stdout)
        node.start_agent()
    cluster.wait_online()


def problems(node):
    """Return the code and the nodes of each warning and error."""
    return [(problem["code"], problem["nodes"]) for problem in node.get("/v1/status")["problems"] if problem["severity"] != "info"]


def wait_in_sync(cluster):
    """Wait until each agent has compared its host with the configuration."""
    for node in cluster.nodes:
        wait_for(f"{node.name} is in sync", lambda node=node: node.get("/v1/apply")["apply"]["state"] == "in-sync", 120)

"""The acceptances of a cluster in virtual time."""

from tests.agent.cluster.san.setups.cluster import POLL_SECONDS

SETTLED = 6 * POLL_SECONDS
"""Longer than a LUN stays `recovering`."""


def acceptances(night):
    return night.json("accept", "--list")["acceptances"]

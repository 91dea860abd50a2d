"""Fixtures shared by the host-side tests."""

import os

import pytest

from scripts.hostlab.checks import dropin


@pytest.fixture(scope="session")
def real_parser() -> None:
    """Skip the test if the multipath-tools parser cannot run, or fail if the environment requires the parser."""
    reason = dropin.why_not()
    if reason and os.environ.get(dropin.REQUIRE):
        pytest.fail(reason)
    if reason:
        pytest.skip(reason)

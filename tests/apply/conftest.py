"""Fixtures shared by the host-side tests."""

import os

import pytest

from scripts.hostlab.checks import dropin
from scripts.hostlab.image import RELEASES


def _require_parser(of: str = "") -> None:
    """Skip the test if the multipath-tools parser cannot run, or fail if the environment requires the parser."""
    reason = dropin.why_not(of)
    if reason and os.environ.get(dropin.REQUIRE):
        pytest.fail(reason)
    if reason:
        pytest.skip(reason)


@pytest.fixture(scope="session")
def real_parser() -> None:
    """The parser of this machine's Debian release."""
    _require_parser()


@pytest.fixture(scope="module", params=RELEASES)
def debian(request: pytest.FixtureRequest) -> str:
    """Each Debian release whose parser can run, by its codename."""
    _require_parser(request.param)
    return request.param

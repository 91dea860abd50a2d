"""The outcome of a test whose guests cannot run on this machine."""

import os

import pytest


def skip_or_fail(reason: str) -> None:
    if reason and os.environ.get("PATHMESH_REQUIRE_LAB"):
        pytest.fail(reason)
    if reason:
        pytest.skip(reason)

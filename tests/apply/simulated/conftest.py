"""A fixture with a simulated host in a temporary directory."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from tests.apply.simulated.harness import Host, make_lun


@pytest.fixture
def host(tmp_path: Path) -> Host:
    """A host that is not started yet."""
    return Host(tmp_path)


@pytest.fixture(scope="session")
def host_in() -> type[Host]:
    """Return a factory that creates a host in a directory, for tests that need several."""
    return Host


@pytest.fixture(scope="session")
def lun_of() -> Callable[..., dict[str, Any]]:
    """Return the same factory as `lun`, with session scope for Hypothesis tests."""
    return make_lun


@pytest.fixture
def lun() -> Callable[..., dict[str, Any]]:
    """Return a factory for LUNs with two paths."""
    return make_lun

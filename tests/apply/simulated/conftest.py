"""A fixture with a simulated host in a temporary directory."""

from pathlib import Path

import pytest

from tests.apply.simulated.harness import Host


@pytest.fixture
def host(tmp_path: Path) -> Host:
    """A host that is not started yet."""
    return Host(tmp_path)

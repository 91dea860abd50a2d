"""Fixtures for a host that ran multipath before Pathmesh was installed, with a simulated multipathd."""

from collections.abc import Callable
from pathlib import Path

import pytest

from tests.apply.reconcile.old_host import OldHost


@pytest.fixture
def old_host(tmp_path: Path) -> OldHost:
    """Return a host with user-friendly names."""
    return OldHost(tmp_path / "h")


@pytest.fixture
def another_host(tmp_path: Path) -> Callable[[], OldHost]:
    """Return a factory for additional hosts."""
    numbers = iter(range(1000))
    return lambda: OldHost(tmp_path / f"h{next(numbers)}")

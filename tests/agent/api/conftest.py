"""Shared fixtures for the API tests: a node with an empty configuration, and a factory for health cells."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from store.health.cells import MULTIPATH_MAP, Cell

NOW = 1_700_000_000.0


@pytest.fixture(autouse=True)
def no_wait_for_peers(monkeypatch: pytest.MonkeyPatch) -> None:
    """Skip the wait for peers at startup, because the planted members never respond."""
    monkeypatch.setattr("agent.api.startup_gate.MAX_CATCH_UP_SECONDS", 0)


@pytest.fixture
def api(lone: Any) -> Iterator[Any]:
    """Return the module's node, and clear its configuration before and after the test."""
    lone.clear()
    yield lone
    lone.observe()
    lone.clear()


@pytest.fixture(scope="session")
def map_cell() -> Callable[..., Cell]:
    """Return a factory for the cell of a map with two paths."""

    def make(wwid: str, state: str = "healthy", *, usable: int = 2, vendor: str = "PURE", reasons: tuple[str, ...] = ()) -> Cell:
        paths = [f"fc:0x21000000000000{n:02x}>0x5001438024200{n:03x}" for n in range(2)]
        detail = {
            "alias": None,
            "vendor": vendor,
            "product": "FlashArray",
            "size_bytes": 2**30,
            "allowed": True,
            "redundancy": "full" if usable == 2 else "single",
            "paths": {
                "usable": usable,
                "active": usable,
                "standby": 0,
                "marginal": 0,
                "failed": 0,
                "visible": usable,
                "expected": 2,
                "expected_source": "learned",
            },
            "missing_paths": paths[usable:],
            "queueing": "off",
            "path_list": [
                {"id": path, "class": "active", "group": 1, "chk": "ready", "dm": "active", "dev_state": "running"}
                for path in paths[:usable]
            ],
            "baseline": paths,
        }
        return Cell(MULTIPATH_MAP, wwid, state, reasons, detail, {"sysfs": "dm-0", "devs": {paths[0]: "sda", paths[1]: "sdb"}}, NOW)

    return make

"""A volume group that is being set up is no alert and no incident, but one that stays missing or vanishes is both."""

from typing import Any

import pytest

from agent.cluster.problems import awaited_groups
from agent.features.incidents.observation import Observation
from store.codes.storages import PV_MISSING, VG_ELSEWHERE, VG_MISSING
from store.health.cells import STORAGE, Cell
from tests.agent.reports.reported_san import A0, NODES, San, ports

pytestmark = pytest.mark.anyio
CELLS = {
    "m": Cell(STORAGE, "vm", "missing", (VG_MISSING,), {"type": "lvm", "vg": "data"}),
    "e": Cell(STORAGE, "vm", "missing", (VG_ELSEWHERE,), {"type": "lvm", "vg": "data", "elsewhere": ["n1"]}),
    "h": Cell(STORAGE, "vm", "healthy", (), {"type": "lvm", "vg": "data", "size_bytes": 100}),
    "p": Cell(STORAGE, "vm", "degraded", (PV_MISSING,), {"type": "lvm", "vg": "data", "size_bytes": 100}),
}


@pytest.fixture
async def san(memory_cluster: Any) -> San:
    san = San(memory_cluster(*NODES))
    await san.n1.writer.record({"storage/vm": {"type": "lvm", "vgname": "data"}})
    return san


async def is_reported(san: San, states: str) -> bool:
    """Report one state for each node, and return whether that is an alert and an incident."""
    san.extra = {node: [CELLS[letter]] for node, letter in zip(NODES, states, strict=True)}
    await san.report(ports())
    alerts, faults = await san.alerts(100), Observation(san.problems).faults
    assert bool(alerts) == bool(faults)
    return bool(faults)


@pytest.mark.parametrize(
    ("quiet", "reported"), [("mmm hmm hem hhh", "mmm"), ("mmm hhh", "hhe"), ("", "hhe"), ("mmm", "pmm")], ids=lambda states: states or "-"
)
async def test_only_a_new_group_is_awaited(san: San, quiet: str, reported: str) -> None:
    for states in quiet.split():
        assert not await is_reported(san, states), states
    assert await is_reported(san, reported)


@pytest.mark.parametrize(("limit", "states"), [("CREATION_SECONDS", "mmm"), ("DISCOVERY_SECONDS", "hhe")])
async def test_the_wait_ends(san: San, monkeypatch: pytest.MonkeyPatch, limit: str, states: str) -> None:
    assert not await is_reported(san, "mmm") and not await is_reported(san, states)
    assert san.n1.status()["findings"]
    monkeypatch.setattr(awaited_groups, limit, 0)
    assert await is_reported(san, states)


async def test_an_awaited_group_does_not_hold_back_the_end_of_another_alert(san: San) -> None:
    san.extra = {node: [CELLS["m"]] for node in NODES}
    await san.report(ports(A0))
    assert len(await san.alerts(100)) == 1
    await san.report(ports())
    assert [alert["kind"] for alert in await san.alerts(100)] == ["resolved"]

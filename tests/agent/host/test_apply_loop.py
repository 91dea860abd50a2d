"""The delay until the next reconcile: it backs off after failures, up to the interval of a host that is in sync."""

import asyncio
from types import SimpleNamespace
from typing import Any

import pytest

from agent.base.settings.schema import MultipathSettings
from agent.cluster.view.last_snapshot import LastSnapshot
from agent.host.apply_loop import DRIFT_CHECK_SECONDS, ApplyLoop
from agent.host.shared_state import HostState
from apply.cells.apply_outcome import ApplyError, ApplyOutcome, ApplyState
from apply.reconcile.backoff import INITIAL_BACKOFF_SECONDS, MAX_BACKOFF_SECONDS
from scripts.cluster.patience import patient
from scripts.memory_records import MemoryRecords
from store.codes.entry import Code
from store.codes.host import WWID_CREATE_FAILED
from store.errors import UnavailableError

WWID = "3624a9370e92ace0b12e941bf000cb4d5"

pytestmark = pytest.mark.anyio


class FixedOutcomeLoop(ApplyLoop):
    """An apply loop whose reconciles all end in the given state."""

    def __init__(self, state: ApplyState, errors: tuple[ApplyError, ...] = ()) -> None:
        async def converge(_desired: object, *, force: bool) -> ApplyOutcome:
            return ApplyOutcome(state, "d1", errors=errors)

        async def advance(*_: object) -> None:
            return None

        async def build(_config: object, *, explicit: bool) -> None:
            return None

        config: Any = SimpleNamespace(apply_digest="d1", hold=None, clock={}, document={f"wwid/{WWID}": {"alias": "data"}})
        parts: dict[str, Any] = {
            "reconciler": SimpleNamespace(converge=converge, last_snapshot=None, awaiting_paths=frozenset(), file_owners={}),
            "records": MemoryRecords(),
            "desired_states": SimpleNamespace(build=build),
            "applied_clock": SimpleNamespace(advance=advance),
            "view": SimpleNamespace(config=config, host_config=config),
            "last_snapshot": LastSnapshot(),
            "on_host_changed": lambda: None,
            "engine": SimpleNamespace(replica=SimpleNamespace(unconfirmed_keys=set())),
            "removal_gate": SimpleNamespace(hold_reason=lambda: None),
        }
        super().__init__(HostState("n1", MultipathSettings(debounce_ms=0)), report_outcome=lambda _: None, **parts)

    async def _finds_other_cluster(self) -> bool:
        return False

    async def delays(self, times: int) -> list[float]:
        """Reconcile `times` times and return the delay after each, in seconds."""
        return [await self._apply_once() for _ in range(times)]


async def test_a_failure_is_retried_with_backoff() -> None:
    assert (
        await FixedOutcomeLoop(ApplyState.FAILED).delays(7)
        == [INITIAL_BACKOFF_SECONDS * 2**n for n in range(5)] + [MAX_BACKOFF_SECONDS] * 2
    )


async def test_a_missing_map_is_awaited_so_that_its_error_ends_when_it_appears() -> None:
    errors = (ApplyError(Code("wwid-blacklisted"), "", wwid="late"), ApplyError(Code("alias-conflict"), "", wwid="other"))
    loop = FixedOutcomeLoop(ApplyState.FAILED, errors)
    await loop.delays(1)
    assert loop._state.awaited_maps == {"late"}


async def test_a_map_in_use_is_rechecked_as_often_as_a_host_in_sync() -> None:
    assert await FixedOutcomeLoop(ApplyState.IN_SYNC).delays(2) == [DRIFT_CHECK_SECONDS] * 2
    assert await FixedOutcomeLoop(ApplyState.TEARDOWN).delays(6) == [
        INITIAL_BACKOFF_SECONDS,
        2 * INITIAL_BACKOFF_SECONDS,
        4 * INITIAL_BACKOFF_SECONDS,
        *[DRIFT_CHECK_SECONDS] * 3,
    ]


async def test_an_apply_that_is_requested_during_the_shutdown_is_refused() -> None:
    loop = FixedOutcomeLoop(ApplyState.IN_SYNC)
    loop.on_stop()
    with pytest.raises(UnavailableError, match="the agent is stopping"):
        await asyncio.wait_for(loop.apply_now(), patient(5))


async def test_an_error_names_its_lun_by_alias() -> None:
    loop = FixedOutcomeLoop(ApplyState.FAILED, (ApplyError(WWID_CREATE_FAILED, f"the map of {WWID} was not created", wwid=WWID),))
    await loop.delays(1)
    assert loop._state.outcome is not None
    assert [(error.message, error.wwid) for error in loop._state.outcome.errors] == [(f"the map of data ({WWID}) was not created", WWID)]

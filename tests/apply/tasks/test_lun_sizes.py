"""The states of a LUN in which its size is unknown."""

import pytest

from apply.cells.tasks import StepState
from apply.multipathd.client import MalformedReply
from apply.multipathd.map_states import MAP_STATES_COMMAND
from apply.tasks.lun_sizes import CannotContinue, read_map, read_sizes
from tests.apply.tasks.fake_host import MIB, FakeHost

pytestmark = pytest.mark.anyio

WWID = "3600a"


async def refusal(host):
    with pytest.raises(CannotContinue) as stop:
        await read_sizes(host.task_host(), WWID)
    return stop.value.state, stop.value.progress.code


async def test_a_map_without_paths_waits_for_them():
    host = FakeHost()
    host.add_lun(WWID, MIB, map_name="pool")
    assert await refusal(host) == (StepState.WAITING, "resize-path-down")


async def test_a_lun_that_reports_no_size_is_not_taken_for_empty():
    host = FakeHost()
    host.add_lun(WWID, MIB, "sda")
    vars(host.table["sda"]).update(size=0, refuses_capacity=True)
    assert await refusal(host) == (StepState.WAITING, "resize-sizes-differ")


async def test_a_map_whose_name_has_passed_to_another_lun_does_not_count_as_missing():
    host = FakeHost()
    host.add_lun("3600b", MIB, "sdx", map_name="pool")
    ask = host.ask

    async def with_outdated_list(command):
        reply = await ask(command)
        return reply.replace("3600b", WWID) if command == MAP_STATES_COMMAND else reply

    host.ask = with_outdated_list
    with pytest.raises(MalformedReply):
        await read_map(host.task_host(), WWID)

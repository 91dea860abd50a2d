"""A change of the prioritizer, from multipathd's configuration to the health of a map."""

import pytest

from apply.config.model import Lun, Model
from apply.health.maps.inputs import PollContext
from tests.apply.reconcile.restartable_host import A, RestartableHost, desired
from tests.support.stand_ins import make_collector

pytestmark = pytest.mark.anyio


@pytest.fixture
async def host(tmp_path):
    async with RestartableHost(tmp_path / "h").running() as running:
        await running.converge(desired(Lun(A, "data")))
        context = PollContext("n1", Model(luns={A: Lun(A, "data")}))
        running.collector = make_collector(running, running.records, lambda: context)
        yield running


async def is_optimized(host, priority):
    host.visible(A)
    host.luns.write_text(host.luns.read_text().replace("hcil =", f"prio = {priority}\nhcil ="))
    host.asked.clear()
    [cell] = [cell for cell in await host.collector.poll() if cell.id == A]
    return "no-optimized" not in cell.reasons


async def test_the_poll_that_sees_other_priorities_knows_the_new_prioritizer(host):
    assert await is_optimized(host, 50)
    host.paths.main_conf.write_text("defaults {\ndetect_prio no\nprio ontap\n}\n")
    await host.read_files()
    assert await is_optimized(host, 4)
    assert await is_optimized(host, 4) and "show config local" not in host.asked
    assert not await is_optimized(host, 1)


async def test_an_unreadable_configuration_hides_no_health(host):
    ask = host.ask

    async def garbling(command):
        return "devices {\n" if command.startswith("show config") else await ask(command)

    host.ask = garbling
    assert await is_optimized(host, 50)
    assert not await is_optimized(host, 10)


async def test_an_outage_is_reported_without_another_query(host):
    await is_optimized(host, 50)
    host.luns.write_text(host.luns.read_text().replace("hcil =", 'state = "faulty"\nhcil ='))
    host.asked.clear()
    assert [cell.state for cell in await host.collector.poll() if cell.id == A] == ["failed"]
    assert "show config local" not in host.asked

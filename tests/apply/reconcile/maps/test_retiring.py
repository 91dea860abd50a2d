"""An apply while a task retires a LUN."""

from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest

from apply.cells.apply_outcome import ApplyOutcome, ApplyState
from apply.config.model import Lun, Model
from apply.files.allow_list_file import disable
from apply.files.render import render_drop_ins
from apply.reconcile.maps.retiring import with_saved_sections
from tests.apply.reconcile.maps.foreign_map_host import DATA, DEVICES, FOREIGN, OTHER, ForeignMapHost, data, desired, other

pytestmark = pytest.mark.anyio


@pytest.fixture
async def host(tmp_path: Path) -> AsyncIterator[ForeignMapHost]:
    async with ForeignMapHost(tmp_path, "0.9.4").running() as host:
        await host.apply(data(), other())
        yield host


async def apply_retiring(host: ForeignMapHost, *luns: Lun, dead: bool = False) -> ApplyOutcome:
    host.asked.clear()
    retiring = frozenset({DATA})
    outcome = await host.agent().converge(replace(desired(*luns), retiring=retiring, dead=retiring if dead else frozenset()))
    assert (outcome.state, outcome.errors) == (ApplyState.IN_SYNC, ())
    return outcome


async def test_the_edit_changes_nothing_until_the_task_has_ended(host: ForeignMapHost) -> None:
    await apply_retiring(host, other())
    assert host.commands == [] and DATA in host.active
    await apply_retiring(host, other("7"))
    assert (await host.show("data", "%Q"), await host.show("other", "%Q")) == ("5 chk", "7 chk")
    await host.apply(other("7"))
    assert DATA not in host.active and DATA not in await host.names()


async def test_the_teardown_after_the_last_lun_waits_for_the_task(host: ForeignMapHost) -> None:
    await host.apply(data())
    await apply_retiring(host)
    assert host.commands == [] and await host.show("data", "%Q") == "5 chk"
    await host.apply()
    assert DATA not in host.active and [file.name for file in host.paths.conf_dir.iterdir()] == ["10-local.conf"]


async def test_another_lun_can_take_the_name(host: ForeignMapHost) -> None:
    await apply_retiring(host, Lun(OTHER, "data"))
    names = await host.names()
    assert (names[OTHER], names[DATA]) == ("data", DATA)


async def test_a_map_that_disappears_between_two_steps_of_the_task_is_no_failure(host: ForeignMapHost) -> None:
    await disable(host.paths.wwids, [DATA])
    outcome = await apply_retiring(host, other("7"))
    assert DATA not in await host.names() and DATA not in host.active
    assert not [note for note in outcome.notes if note.wwid == DATA]


async def test_a_dead_lun_does_not_queue_again_even_if_its_setting_changes(host: ForeignMapHost) -> None:
    host.write_local('no_path_retry "fail"')
    await host.apply(Lun(DATA, "data"), other(), now=True)
    host.use(DATA)
    host.change(*DEVICES[DATA], state="faulty")
    assert await host.show("data", "%Q") == "off"
    host.write_local('no_path_retry "queue"')
    await apply_retiring(host, other("7"), dead=True)
    assert 'disablequeueing map "data"' in host.commands and await host.show("data", "%Q") == "off"


@pytest.mark.parametrize("last", [False, True])
@pytest.mark.parametrize("lun", [data(), Lun(FOREIGN, None, options={"no_path_retry": "5"})], ids=["alias", "foreign-line"])
async def test_a_removed_lun_keeps_its_options_while_its_map_is_in_use(host: ForeignMapHost, lun: Lun, last: bool) -> None:
    await host.apply(lun, other())
    host.use(lun.wwid)
    remaining = {} if last else {OTHER: other("7")}
    state, model = desired(*remaining.values()), Model(luns=remaining, empty=last)
    state = replace(state, rendering=lambda names: render_drop_ins(model, digest="d", tools_version=(0, 9, 4), retained=names))
    for _ in range(2):
        await host.agent().converge(state)
        assert await host.show(lun.alias or lun.wwid, "%Q") == "5 chk"
    host.used.clear()
    host.change()
    await host.agent().converge(state)
    assert not any(lun.wwid in file.read_text() for file in host.paths.conf_dir.iterdir())


async def test_retiring_the_last_known_lun_does_not_put_a_restored_node_in_sync(host: ForeignMapHost) -> None:
    host.asked.clear()
    outcome = await host.agent().converge(replace(desired(), retiring=frozenset({DATA}), may_remove=False))
    assert (outcome.state, host.commands) == (ApplyState.PENDING, [])


def test_the_shared_options_of_a_map_in_use_outlast_the_last_configured_lun() -> None:
    verified = desired(data()).rendered
    verified = verified.with_main(replace(verified.main, defaults={"recheck_wwid": "yes"}, overrides={"dev_loss_tmo": "infinity"}))
    retained = render_drop_ins(Model(empty=True), digest="d2", tools_version=(0, 9, 4), retained={DATA: "data"})
    main = with_saved_sections(replace(desired(), rendered=retained, empty=True), verified.files, [DATA]).rendered.main
    assert (main.defaults.get("recheck_wwid"), main.overrides) == ("yes", {"dev_loss_tmo": "infinity"})

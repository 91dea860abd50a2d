"""Protection of other maps during an apply, which waits, repairs or reports, on simulated hosts of both releases."""

from collections.abc import AsyncIterator, Collection, Mapping
from pathlib import Path

import pytest

from apply.cells.apply_outcome import ApplyOutcome, ApplyState
from apply.config.model import Lun
from apply.multipathd.control import DaemonControl
from apply.reconcile.maps.reconfigure_guard import RESUME_SECONDS
from apply.reconcile.reconciler import SIDE_EFFECT_SECONDS
from tests.apply.reconcile.maps.foreign_map_host import (
    DATA,
    DEVICES,
    FOREIGN,
    LARGER,
    OTHER,
    SIZE,
    SMALLER,
    TIMING,
    ForeignMapHost,
    data,
    desired,
    other,
)

pytestmark = pytest.mark.anyio

QUEUES = "1 queue_if_no_path"


class Crash(BaseException):
    """A simulated crash of the agent."""


def errors(outcome: ApplyOutcome) -> list[tuple[str, str]]:
    return [(error.code, error.wwid) for error in outcome.errors]


def notes(outcome: ApplyOutcome) -> list[tuple[str, str]]:
    return [(note.code, note.wwid) for note in outcome.notes]


def crash() -> None:
    raise Crash


@pytest.fixture(params=["0.9.4", "0.11.1"])
async def host(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[ForeignMapHost]:
    async with ForeignMapHost(tmp_path, request.param).running() as running:
        outcome = await running.apply(data(), other())
        assert (outcome.state, outcome.notes) == (ApplyState.IN_SYNC, ())
        yield running


# Sizes


@pytest.mark.parametrize("wwid", [DATA, FOREIGN])
@pytest.mark.parametrize("sizes", [(LARGER, SIZE), (SIZE, SMALLER), (SMALLER, SMALLER), (0, SMALLER)])
async def test_an_edit_waits_for_a_map_that_it_would_damage(host: ForeignMapHost, wwid: str, sizes: tuple[int, int]) -> None:
    files = {file: file.read_bytes() for file in host.paths.conf_dir.iterdir()}
    for device, size in zip(DEVICES[wwid], sizes, strict=True):
        host.change(device, size_bytes=size)
    assert (await host.apply(data(), other())).state is ApplyState.IN_SYNC, "without an edit there is nothing to wait for"
    for now in (False, True):
        outcome = await host.apply(data(), other("13"), now=now)
        assert (outcome.state, errors(outcome), host.commands) == (ApplyState.PENDING, [("map-at-risk", wwid)], [])
    assert ("map data " if wwid == DATA else f"map {FOREIGN}") in outcome.errors[0].message
    assert {file: file.read_bytes() for file in host.paths.conf_dir.iterdir()} == files
    assert (await host.agent().preview(desired(data(), other("13")))).refused[0].code == "map-at-risk"
    host.change(*DEVICES[wwid], size_bytes=SIZE)
    assert ((await host.apply(data(), other("13"))).state, await host.show("other", "%Q")) == (ApplyState.IN_SYNC, "13 chk")


async def test_the_repair_in_the_hint_works_while_the_apply_waits(host: ForeignMapHost) -> None:
    host.change("sdaa", size_bytes=LARGER)
    (error,) = (await host.apply(data(), other("13"))).errors
    assert "on n1 with `echo 1 | tee /sys/block/sdab/device/rescan`" in error.hint and "`multipathd resize map data`" in error.hint
    assert f"`pathmesh lun resize {DATA}`" in error.hint
    host.change("sdab", size_bytes=LARGER)
    await host.client.ask("resize map data")
    outcome = await host.apply(data(), other("13"))
    assert (outcome.state, outcome.notes, await host.show("data", "%S %Q")) == (ApplyState.IN_SYNC, (), "96M 5 chk")


@pytest.mark.parametrize("unmapped", [("sdaa",), ("sdaa", "sdab")])
async def test_an_unmapped_lun_has_not_shrunk(host: ForeignMapHost, unmapped: tuple[str, ...]) -> None:
    host.change(*unmapped, size_bytes=0, state="faulty")
    assert (await host.apply(data(), other("13"))).state is ApplyState.IN_SYNC


@pytest.mark.parametrize("remaining", [(other(),), ()])
@pytest.mark.parametrize("changed", [("sdaa",), ("sdaa", "sdab")])
async def test_the_removal_of_a_map_waits_for_its_sizes_only_while_it_is_used(
    host: ForeignMapHost, remaining: tuple[Lun, ...], changed: tuple[str, ...]
) -> None:
    host.change(*changed, size_bytes=SMALLER)
    host.use(DATA)
    assert (errors(await host.apply(*remaining)), host.commands) == ([("map-at-risk", DATA)], [])
    host.used.clear()
    host.change()
    outcome = await host.apply(*remaining)
    assert (outcome.state, outcome.notes, DATA in await host.names()) == (ApplyState.IN_SYNC, (), False)


async def test_the_removal_of_a_map_waits_for_the_sizes_of_another(host: ForeignMapHost) -> None:
    host.change(*DEVICES[FOREIGN], size_bytes=SMALLER)
    assert (errors(await host.apply(other())), host.commands) == ([("map-at-risk", FOREIGN)], [])


@pytest.mark.parametrize(("point", "reconfigures"), [("apply.installed", 0), ("apply.pruned", 1)])
async def test_sizes_that_change_during_an_apply_stop_its_next_reconfigure(host: ForeignMapHost, point: str, reconfigures: int) -> None:
    host.hooks[point] = lambda: host.change(*DEVICES[DATA], size_bytes=SMALLER)
    assert (errors(await host.apply(data())), host.reconfigures) == ([("map-at-risk", DATA)], reconfigures)
    assert (errors(await host.apply(data())), host.reconfigures, await host.show("data", "%S")) == ([("map-at-risk", DATA)], 0, "64M")
    host.change(*DEVICES[DATA], size_bytes=SIZE)
    assert ((await host.apply(data())).state, await host.names()) == (ApplyState.IN_SYNC, {DATA: "data", FOREIGN: FOREIGN})


async def test_a_rollback_does_not_shrink_a_map(host: ForeignMapHost) -> None:
    host.hooks["apply.rollback.restored"] = lambda: host.change(*DEVICES[DATA], size_bytes=SMALLER)
    outcome = await host.apply(data(), Lun(OTHER, "other", options={"path_selector": "unknown 0"}))
    assert (outcome.state, errors(outcome)[-1], await host.show("data", "%S")) == (ApplyState.FAILED, ("map-at-risk", DATA), "64M")
    host.change(*DEVICES[DATA], size_bytes=SIZE)
    assert ((await host.apply(data(), other())).state, await host.show("other", "%Q")) == (ApplyState.IN_SYNC, "12 chk")


async def test_crash_recovery_does_not_shrink_a_map(host: ForeignMapHost) -> None:
    host.hooks["apply.installed"] = crash
    with pytest.raises(Crash):
        await host.apply(data(), other("13"))
    host.change(*DEVICES[DATA], size_bytes=SMALLER)
    assert (errors(await host.apply(data(), other("13"))), host.commands) == ([("map-at-risk", DATA)], [])


async def test_a_changed_file_of_the_host_is_not_loaded_while_a_map_is_at_risk(host: ForeignMapHost) -> None:
    await host.client.ask("del map other")
    host.write_local('no_path_retry "queue"\npolling_interval 7')
    host.change(*DEVICES[DATA], size_bytes=SMALLER)
    outcome = await host.apply(data(), other())
    assert (errors(outcome), notes(outcome), host.commands) == ([("wwid-create-failed", OTHER)], [("map-at-risk", DATA)], [])


class Kernel:
    """A fake kernel with exact sizes by device. `refused` contains the disks that multipathd does not list."""

    def __init__(self, sizes: Mapping[str, int], refused: Mapping[str, str]) -> None:
        self.sizes, self.refused = sizes, refused

    def map_sizes(self, maps: Mapping[str, str]) -> Mapping[str, int]:
        return dict.fromkeys(maps, SIZE)

    def path_size(self, dev: str) -> int | None:
        return self.sizes.get(dev, SIZE)

    def disks_except(self, known: Collection[str]) -> Mapping[str, str]:
        return {device: wwid for device, wwid in self.refused.items() if device not in known}


@pytest.mark.parametrize(
    "kernel",
    [Kernel({"sdaa": SIZE + 512}, {}), Kernel({"sdaa": SIZE - 512, "sdab": SIZE - 512}, {}), Kernel({"sdz": LARGER}, {"sdz": DATA})],
)
async def test_sizes_that_only_the_kernel_knows_make_an_edit_wait(host: ForeignMapHost, kernel: Kernel) -> None:
    host.extras["sizes"] = kernel
    assert errors(await host.apply(data(), other("13"))) == [("map-at-risk", DATA)]


async def test_the_sizes_of_paths_are_read_only_where_they_can_stop_a_reconfigure(host: ForeignMapHost) -> None:
    """That is in the plan, and immediately before the command. Sizes that multipathd rounds are no side effect."""
    read = []

    class CountingKernel(Kernel):
        def path_size(self, dev: str) -> int | None:
            read.append(dev)
            return SIZE + 512

    host.extras["sizes"] = CountingKernel({}, {})
    outcome = await host.apply(data(), other("13"))
    assert (outcome.state, outcome.changed, outcome.notes) == (ApplyState.IN_SYNC, True, ())
    assert read.count("sdaa") == 2


async def test_a_path_with_a_stale_size_is_not_mistaken_for_a_smaller_lun(host: ForeignMapHost) -> None:
    host.change("sdab", size_bytes=SMALLER, state="faulty")
    (error,) = (await host.apply(data(), other("13"))).errors
    assert "its paths differ in size" in error.message
    assert error.hint.startswith("Restore any failed paths") and "--force" not in error.hint and "resize map" not in error.hint


# --force


async def test_a_forced_apply_shrinks_the_map_and_reports_it_for_a_while(host: ForeignMapHost) -> None:
    host.change(*DEVICES[DATA], size_bytes=SMALLER)
    outcome = await host.apply(data(), other("13"), force=True)
    assert (outcome.state, notes(outcome), await host.show("data", "%S")) == (ApplyState.IN_SYNC, [("map-harmed", DATA)], "32M")
    assert f"shrunk from {SIZE} to {SMALLER} bytes" in outcome.notes[0].message
    host.now += SIDE_EFFECT_SECONDS - 1
    assert (await host.apply(data(), other("13"))).notes == outcome.notes
    host.now += 1
    assert (await host.apply(data(), other("13"))).notes == ()


async def test_a_forced_apply_is_not_rolled_back_for_the_map_that_it_loses(host: ForeignMapHost) -> None:
    host.change("sdaa", "sdca", size_bytes=LARGER)
    outcome = await host.apply(data(), other("13"), force=True)
    assert (errors(outcome), notes(outcome)) == ([("wwid-create-failed", DATA)], [("map-harmed", DATA), ("map-harmed", FOREIGN)])
    assert "its paths differ in size" in outcome.errors[0].message and await host.show("other", "%Q") == "13 chk"
    host.change("sdab", "sdcb", size_bytes=LARGER)
    outcome = await host.apply(data(), other("13"), now=True)
    assert (outcome.state, outcome.notes, host.commands) == (ApplyState.IN_SYNC, (), [f'add map "{DATA}"'])
    await host.apply(data(), other("13"))
    assert host.commands == [], "a map that was created again needs no repair"


async def test_a_used_map_gets_its_queueing_back_after_a_forced_apply(host: ForeignMapHost) -> None:
    host.use(DATA)
    host.change("sdaa", size_bytes=LARGER)
    outcome = await host.apply(data(), other("13"), force=True)
    assert (outcome.differing, ("map-harmed", DATA) in notes(outcome)) == ({DATA}, True)
    assert ((await host.apply(data(), other("13"))).state, host.commands) == (ApplyState.IN_SYNC, [])
    host.change("sdab", size_bytes=LARGER)
    await host.client.ask("resize map data")
    assert await host.show("data", "%Q") == "on"
    assert ((await host.apply(data(), other("13"))).differing, await host.show("data", "%Q")) == (frozenset(), "5 chk")
    assert notes(await host.apply(data(), other("13"))) == [("map-harmed", DATA)] and host.commands == []


@pytest.mark.parametrize(("wwid", "name"), [(DATA, "data"), (FOREIGN, FOREIGN)])
async def test_queueing_from_the_files_of_the_host_is_restored_after_a_forced_apply(host: ForeignMapHost, wwid: str, name: str) -> None:
    plain = Lun(DATA, "data")
    host.use(wwid)
    host.change(DEVICES[wwid][0], size_bytes=LARGER)
    await host.apply(plain, other(), force=True)
    await host.apply(plain, other())
    assert (host.commands, await host.show(name, "%f")) == ([], "0")
    host.change(DEVICES[wwid][1], size_bytes=LARGER)
    await host.apply(plain, other())
    assert await host.show(name, "%f") == QUEUES
    await host.apply(plain, other())
    assert host.commands == []


async def test_restoring_queueing_keeps_the_io_that_it_would_lose(host: ForeignMapHost) -> None:
    host.write_local("polling_interval 5")
    host.use(DATA)
    host.use(FOREIGN)
    host.change("sdaa", size_bytes=LARGER)
    await host.apply(data(), other("13"), force=True)
    host.change("sdab", size_bytes=LARGER)
    host.change(*DEVICES[FOREIGN], state="faulty")
    assert await host.show(FOREIGN, "%Q %f") == f"- {QUEUES}"
    assert ("queueing-kept", FOREIGN) in notes(await host.apply(data(), other("13")))
    assert (await host.show("data", "%Q"), await host.show(FOREIGN, "%Q %f")) == ("5 chk", f"on {QUEUES}")


async def test_queueing_changed_outside_pathmesh_is_repaired_only_on_request(host: ForeignMapHost) -> None:
    host.use(DATA)
    host.change("sdaa", size_bytes=LARGER)
    daemon = DaemonControl(host.client, TIMING)
    await daemon.reconfigure()
    await daemon.wait_idle()
    host.change("sdab", size_bytes=LARGER)
    await host.client.ask("resize map data")
    outcome = await host.apply(data(), other())
    assert (outcome.differing, host.commands) == ({DATA}, [])
    assert "without a time limit, although no_path_retry is '5'" in outcome.notes[0].message
    assert ((await host.apply(data(), other(), now=True)).notes, await host.show("data", "%Q")) == ((), "5 chk")


# Other side effects


async def test_changes_that_the_edit_did_not_ask_for_are_reported(host: ForeignMapHost) -> None:
    host.change(*DEVICES[DATA], size_bytes=LARGER)
    host.change("sdbb", marginal=True)
    host.write_local('no_path_retry "7"')
    outcome = await host.apply(data(), other("13"))
    assert (outcome.state, notes(outcome)) == (ApplyState.IN_SYNC, [("map-harmed", FOREIGN), ("map-changed", DATA), ("map-changed", OTHER)])
    expected = ("from `on` to `7 chk`", "grew", "sdbb as marginal")
    assert all(text in note.message for text, note in zip(expected, outcome.notes, strict=True))
    assert host.commands == ["reconfigure"]


async def test_a_removed_map_of_another_program_that_comes_back_is_reported(host: ForeignMapHost) -> None:
    await host.client.ask(f"del map {FOREIGN}")
    await host.client.ask("del map data")
    outcome = await host.apply(data(), other("13"))
    assert notes(outcome) == [("map-changed", FOREIGN)] and "created" in outcome.notes[0].message


async def test_a_path_that_leaves_or_comes_back_is_reported_although_the_kernel_always_has_it(host: ForeignMapHost) -> None:
    host.extras["sizes"] = Kernel({}, {"sdab": DATA})
    blacklist = host.paths.conf_dir / "20-local.conf"
    blacklist.write_text('blacklist {\ndevnode "^sdab$"\n}\n')
    outcome = await host.apply(data(), other("13"))
    assert notes(outcome) == [("map-changed", DATA)] and "no longer uses sdab" in outcome.notes[0].message
    blacklist.unlink()
    outcome = await host.apply(data(), other("14"), now=True)
    assert notes(outcome) == [("map-changed", DATA)] and "now also uses sdab" in outcome.notes[0].message


# disablequeueing


@pytest.mark.parametrize("name", ["data", FOREIGN])
@pytest.mark.parametrize("state", ["faulty", "ready"])
@pytest.mark.parametrize("edited", [(other("13"),), ()])
async def test_disabled_queueing_stays_disabled(host: ForeignMapHost, name: str, state: str, edited: tuple[Lun, ...]) -> None:
    host.change(*DEVICES[DATA], *DEVICES[FOREIGN], state=state)
    await host.client.ask(f"disablequeueing map {name}")
    outcome = await host.apply(data(), *edited)
    assert await host.show(name, "%Q %f") == "off 0"
    assert host.commands == ["reconfigure", f'disablequeueing map "{name}"'] * (1 if edited else 2)
    assert "map-harmed" not in dict(notes(outcome))


async def test_disabled_queueing_survives_a_reconfigure_that_multipathd_delays(
    host: ForeignMapHost, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def delay(_: DaemonControl) -> None:
        return None

    await host.client.ask("disablequeueing map data")
    with monkeypatch.context() as patch:
        patch.setattr(DaemonControl, "reconfigure", delay)
        await host.apply(data(), Lun(OTHER, "other"))
    await DaemonControl(host.client, TIMING).reconfigure()
    await host.apply(data(), Lun(OTHER, "other"))
    assert await host.show("data", "%Q %f") == "off 0"


async def test_a_waiting_apply_still_reports_maps_that_differ(host: ForeignMapHost) -> None:
    await host.client.ask("disablequeueing map data")
    host.change("sdca", size_bytes=LARGER)
    outcome = await host.apply(data(), other("13"))
    assert (outcome.state, outcome.differing) == (ApplyState.PENDING, {DATA})


async def test_queueing_that_was_restored_is_not_disabled_again(host: ForeignMapHost) -> None:
    await host.client.ask("disablequeueing map data")
    await host.apply(data(), other("13"))
    await host.client.ask("restorequeueing map data")
    await host.apply(data(), other("14"))
    assert (host.commands, await host.show("data", "%f")) == (["reconfigure"], QUEUES)


async def test_a_new_setting_ends_disabled_queueing(host: ForeignMapHost) -> None:
    await host.apply(data("fail"), other())
    await host.client.ask("disablequeueing map other")
    outcome = await host.apply(data("queue"), other("13"))
    assert (host.commands, outcome.notes) == (["reconfigure"], ())


async def test_disabled_queueing_survives_the_reload_of_a_renamed_map(host: ForeignMapHost) -> None:
    await host.client.ask("disablequeueing map data")
    await host.apply(Lun(DATA, "renamed", options={"no_path_retry": "5"}), other())
    assert await host.show("renamed", "%Q %f") == "off 0"


@pytest.mark.parametrize(("downtime", "features"), [(10.0, "0"), (RESUME_SECONDS + 1, QUEUES)])
async def test_queueing_is_disabled_again_after_a_crash_unless_that_was_long_ago(
    host: ForeignMapHost, monkeypatch: pytest.MonkeyPatch, downtime: float, features: str
) -> None:
    async def die(*_: object) -> None:
        raise Crash

    await host.client.ask("disablequeueing map data")
    with monkeypatch.context() as patch, pytest.raises(Crash):
        patch.setattr(DaemonControl, "wait_idle", die)
        await host.apply(data(), other("13"))
    host.now += downtime
    await host.apply(data(), other("13"))
    assert (await host.show("data", "%f"), await host.records.load("apply.reconfigure")) == (features, {})


# Missing maps


async def test_a_missing_map_is_created_on_request_and_only_if_it_is_configured(host: ForeignMapHost) -> None:
    await host.client.ask("del map data")
    await host.client.ask(f"del map {FOREIGN}")
    assert (errors(await host.apply(data(), other())), host.commands) == ([("wwid-create-failed", DATA)], [])
    outcome = await host.apply(data(), other(), now=True)
    assert (outcome.state, host.commands, await host.names()) == (ApplyState.IN_SYNC, [f'add map "{DATA}"'], {DATA: "data", OTHER: "other"})


async def test_an_edit_creates_a_map_that_its_reconfigure_did_not(host: ForeignMapHost) -> None:
    ask = host.ask

    async def loses_the_map(command: str) -> str:
        if command == "show config local" and host.commands == ["reconfigure"] and DATA in await host.names():
            await host.client.ask("del map data")
        return await ask(command)

    host.ask = loses_the_map  # type: ignore[method-assign]
    outcome = await host.apply(data(), other("13"))
    assert (outcome.state, host.commands) == (ApplyState.IN_SYNC, ["reconfigure", f'add map "{DATA}"'])


async def test_no_map_is_created_on_a_path_that_is_used_directly(host: ForeignMapHost) -> None:
    async def direct_use(devices: Collection[str]) -> str:
        return "sdab is mounted on /srv" if "sdab" in devices else ""

    host.extras["direct_use"] = direct_use
    await host.client.ask("del map data")
    outcome = await host.apply(data(), other(), now=True)
    assert (errors(outcome), host.commands) == ([("wwid-create-failed", DATA)], [])
    assert "sdab is mounted on /srv" in outcome.errors[0].message


async def test_the_golden_record_of_an_interrupted_reconfigure_is_resumed(host: ForeignMapHost) -> None:
    golden = Path(__file__).parents[3] / "data" / "golden" / "reconfigure-1" / "last.record"
    await host.records.change("apply.reconfigure", {"last": golden.read_bytes()})
    await host.apply(data(), other())
    assert host.commands == ['disablequeueing map "data"']

"""A host whose storage driver needs its own `find_multipaths`: the choice, its persistence, and the removal of LUNs."""

import shutil
from dataclasses import replace
from functools import partial

import pytest

from apply.cells.apply_outcome import ApplyOutcome, ApplyState
from apply.config.model import Lun, Model
from apply.files.find_multipaths import choose_find_multipaths
from apply.files.render import MAIN_DROP_IN, render_drop_ins
from apply.reconcile.desired import DesiredState
from apply.reconcile.maps.unlisted_luns import find_multipaths_notes
from scripts.memory_records import MemoryRecords
from tests.apply.reconcile.maps.fake_daemon import make_snapshot
from tests.apply.reconcile.old_host import OldHost

pytestmark = pytest.mark.anyio

FIXED, OTHER, VOLUME = (f"3600140500000000000000000000000{number:02x}" for number in (1, 2, 3))
PINNED = 'find_multipaths "strict"'


def set_value(host: OldHost, value: str, name: str = "10-local.conf") -> None:
    host.write(name, f"defaults {{\n\tfind_multipaths {value}\n}}\n")


def desired(host: OldHost, *wwids: str, setting: str | None = None, overrides: str = "") -> DesiredState:
    model = Model(luns={wwid: Lun(wwid, alias=f"lun{wwid[-1]}") for wwid in wwids}, overrides=overrides, empty=not wwids)
    choice = choose_find_multipaths(host.paths, setting, overrides)
    render = partial(render_drop_ins, model, digest="d", tools_version=(0, 9, 4), pin_strict=choice.pinned)
    state = DesiredState("d", render(), model.enabled_wwids, True, empty=model.empty, rendering=lambda names: render(retained=names))
    return replace(state, find_multipaths=choice)


async def apply(host: OldHost, *wwids: str, setting: str | None = None, overrides: str = "") -> ApplyOutcome:
    """Apply as a newly started agent, and assert that the apply succeeds."""
    host.asked.clear()
    outcome = await host.agent().converge(desired(host, *wwids, setting=setting, overrides=overrides))
    assert (outcome.state, outcome.errors) == (ApplyState.IN_SYNC, ())
    return outcome


def codes(outcome: ApplyOutcome) -> list[str]:
    return [note.code for note in outcome.notes if note.code.startswith("find-multipaths")]


@pytest.mark.parametrize(
    ("value", "setting", "pinned", "volume_has_map", "code"),
    [
        ("no", None, False, True, "find-multipaths-host"),
        ("greedy", None, False, True, "find-multipaths-host"),
        ("yes", None, True, False, "find-multipaths-pinned"),
        ("strict", None, True, False, None),
        ("no", "strict", True, False, None),
        ("yes", "host", False, True, "find-multipaths-host"),
        ("strict", "host", False, False, "find-multipaths-host"),
    ],
)
async def test_the_first_write_chooses(
    old_host: OldHost, value: str, setting: str | None, pinned: bool, volume_has_map: bool, code: str | None
) -> None:
    set_value(old_host, value)
    old_host.visible(FIXED)
    async with old_host.running():
        await apply(old_host, FIXED, setting=setting)
        assert (PINNED in old_host.files()[MAIN_DROP_IN]) is pinned
        old_host.visible(FIXED, VOLUME)
        assert (VOLUME in await old_host.names()) is volume_has_map
        assert codes(await apply(old_host, FIXED, setting=setting)) == ([code] if code else [])


@pytest.mark.parametrize(("first", "later"), [("no", "strict"), ("strict", "no")])
async def test_the_choice_lasts_until_the_configuration_is_empty(old_host: OldHost, first: str, later: str) -> None:
    set_value(old_host, first)
    old_host.visible(FIXED)
    async with old_host.running():
        await apply(old_host, FIXED)
        written = old_host.files()
        set_value(old_host, later)
        (old_host.paths.conf_dir / MAIN_DROP_IN).unlink()
        await apply(old_host, FIXED)
        assert old_host.files() == written, "a deleted file is written as it was"
        old_host.records = MemoryRecords()
        shutil.rmtree(old_host.paths.state_dir)
        await apply(old_host, FIXED)
        assert old_host.files() == written and old_host.reconfigures == 0, "the database was lost"
        await old_host.agent().converge(desired(old_host), force=True)
        assert old_host.files() == {}
        await apply(old_host, FIXED)
        assert (PINNED in old_host.files()[MAIN_DROP_IN]) is (later == "strict")


async def test_an_upgraded_node_keeps_strict_and_warns_until_the_setting_decides(old_host: OldHost) -> None:
    set_value(old_host, "no")
    old_host.visible(FIXED)
    async with old_host.running():
        await old_host.converge(Lun(FIXED, alias="lun1"))  # always pins, as older versions do
        written = old_host.files()
        assert codes(await apply(old_host, FIXED)) == []
        assert PINNED in written[MAIN_DROP_IN] and old_host.files() == written and old_host.reconfigures == 0

        old_host.visible(FIXED, VOLUME)
        with old_host.luns.open("a") as file:
            file.write(f'[[lun]]\nwwid = "{OTHER}"\nvendor = "ATA"\nproduct = "SSD"\nsize_bytes = 67108864\n')
            file.write('[[lun.path]]\ndev = "sdz"\nhcil = "9:0:0:0"\n')
        (warning,) = (await apply(old_host, FIXED)).notes
        assert warning.message.startswith(f"no map for {VOLUME}, because") and "10-local.conf" in warning.message
        assert 'multipath.find_multipaths = "host"' in warning.hint and old_host.files() == written

        assert codes(await apply(old_host, FIXED, setting="host")) == ["find-multipaths-host"]
        maps = await old_host.names()
        assert VOLUME in maps
        assert codes(await apply(old_host, FIXED, setting="strict")) == []
        assert old_host.files() == written and await old_host.names() == maps, "no map is lost by switching back"


async def test_a_removed_lun_whose_map_returns_is_not_removed_again(old_host: OldHost) -> None:
    set_value(old_host, "no")
    old_host.visible(FIXED)
    async with old_host.running():
        await apply(old_host, FIXED, OTHER, VOLUME)
        old_host.visible(FIXED, OTHER)
        preview = await old_host.agent().preview(desired(old_host, FIXED))
        assert (preview.disable, preview.released) == ((OTHER, VOLUME), ())
        await apply(old_host, FIXED)
        assert await old_host.names() == {FIXED: "lun1", OTHER: OTHER} and old_host.active == [FIXED, OTHER]
        await apply(old_host, FIXED)
        assert old_host.reconfigures == 0


async def test_a_file_that_is_read_later_is_no_error_if_the_host_keeps_its_value(old_host: OldHost) -> None:
    old_host.visible(FIXED)
    set_value(old_host, "no", "99-driver.conf")
    async with old_host.running():
        await apply(old_host, FIXED)
        (error,) = (await old_host.agent(settle=0.05).converge(desired(old_host, FIXED, setting="strict"))).errors
        assert error.code == "overridden-locally" and 'multipath.find_multipaths = "host"' in error.hint


async def test_strict_in_the_overrides_is_not_reported_as_the_hosts_value(old_host: OldHost) -> None:
    set_value(old_host, "no")
    old_host.visible(FIXED)
    overrides = f"defaults {{\n\t{PINNED}\n}}\n"
    async with old_host.running():
        await apply(old_host, FIXED, overrides=overrides)
        old_host.visible(FIXED, VOLUME)
        (warning,) = (await apply(old_host, FIXED, overrides=overrides)).notes
        assert warning.code == "find-multipaths-pinned" and "from the overrides" in warning.hint


@pytest.mark.parametrize(("wwids", "notes"), [((FIXED,), 1), ((), 0)])
def test_the_value_of_the_host_is_noted_only_while_something_is_configured(old_host: OldHost, wwids: tuple[str, ...], notes: int) -> None:
    assert len(list(find_multipaths_notes(desired(old_host, *wwids, setting="host"), make_snapshot()))) == notes

"""Maps that exist before Pathmesh first writes to a host, which keep their names with any configuration."""

import itertools
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from apply.cells.apply_outcome import ApplyError, ApplyOutcome, ApplyState
from apply.config.model import Lun
from apply.files.friendly_names import aliases_in
from apply.files.render import MAIN_DROP_IN, NAMES_DROP_IN
from apply.reconcile.journal_store import JournalStore
from apply.reconcile.prober import check_boot_names
from store.codes.host import FOREIGN_MAP_AFFECTED

pytestmark = pytest.mark.anyio

ROOT, NEW, OTHER, AWAY = (f"3600000000000000{n:02x}" for n in range(4))


class Crash(BaseException):
    """A simulated crash of the process."""


async def test_the_first_lun_gets_its_name_and_the_others_keep_theirs(old_host: Any) -> None:
    """The host boots from a LUN whose map is in use and has the name that multipathd assigned."""
    old_host.visible(ROOT, NEW, OTHER, held=[ROOT])
    old_host.used[ROOT] = "mounted on /"
    async with old_host.running():
        before = await old_host.names()
        assert before == {ROOT: "mpatha", NEW: "mpathb", OTHER: "mpathc"}
        shown = await old_host.preview(Lun(NEW, "vmdata"))
        assert (shown.refused, aliases_in(shown.friendly_names.content.decode())) == ((), {ROOT: "mpatha", OTHER: "mpathc"})
        outcome = await old_host.converge(Lun(NEW, "vmdata"))
        assert (outcome.state, outcome.errors, old_host.reconfigures) == (ApplyState.IN_SYNC, (), 1)
        assert await old_host.names() == {ROOT: "mpatha", NEW: "vmdata", OTHER: "mpathc"}
        text = old_host.files()[NAMES_DROP_IN]
        assert aliases_in(text) == {ROOT: "mpatha", OTHER: "mpathc"}
        assert "exceptions" not in text and ROOT not in old_host.files()[MAIN_DROP_IN]
        assert (await JournalStore(old_host.records).load()).owned == {}, "multipathd had written all lines itself"
        again = await old_host.converge(Lun(NEW, "vmdata"))
        assert (again.state, again.changed, old_host.reconfigures) == (ApplyState.IN_SYNC, False, 0)


async def test_maps_that_strict_would_drop_get_an_unmanaged_line(old_host: Any) -> None:
    old_host.visible(ROOT, NEW)
    async with old_host.running():
        old_host.paths.wwids.write_text("")
        assert (await old_host.preview(Lun(NEW))).append == (ROOT, NEW)
        assert (await old_host.converge(Lun(NEW))).state is ApplyState.IN_SYNC
        assert (old_host.active, await old_host.names()) == ([ROOT, NEW], {ROOT: "mpatha", NEW: NEW})
        assert (await JournalStore(old_host.records).load()).owned.keys() == {NEW}
        assert (await old_host.converge()).state is ApplyState.IN_SYNC
        assert (old_host.active, await old_host.names()) == ([ROOT, NEW], {ROOT: "mpatha", NEW: "mpathb"}), "the host's own behaviour"
        assert (await JournalStore(old_host.records).load()).owned == {}


async def test_everything_is_as_before_once_nothing_is_configured_any_more(old_host: Any) -> None:
    old_host.visible(ROOT, NEW, held=[ROOT])
    old_host.used[ROOT] = "mounted on /"
    async with old_host.running():
        before = await old_host.names()
        await old_host.converge(Lun(NEW, "vmdata"))
        outcome = await old_host.converge()
        assert (outcome.state, outcome.errors, old_host.files()) == (ApplyState.IN_SYNC, (), {})
        assert await old_host.names() == before


@pytest.mark.parametrize("lost", ["bindings", "setting"])
async def test_a_name_that_multipathd_would_not_give_again_stays_while_it_is_used(old_host: Any, lost: str) -> None:
    old_host.visible(ROOT, NEW, OTHER, held=[ROOT])
    old_host.used[ROOT] = "mounted on /"
    async with old_host.running():
        await old_host.converge(Lun(NEW, "vmdata"))
        if lost == "bindings":
            old_host.paths.bindings.write_text(f"mpatha {OTHER}\n")
        else:
            old_host.write("10-local.conf", "")
        outcome = await old_host.converge()
        assert (outcome.state, [error.code for error in outcome.errors]) == (ApplyState.TEARDOWN, ["prune-deferred"])
        assert "'mpatha'" in outcome.errors[0].message
        assert ((await old_host.names())[ROOT], old_host.files().keys()) == ("mpatha", {NAMES_DROP_IN})
        assert ((await old_host.converge()).state, old_host.reconfigures) == (ApplyState.TEARDOWN, 0)
        old_host.used.clear()
        assert ((await old_host.converge()).state, old_host.files()) == (ApplyState.IN_SYNC, {})


async def test_a_map_in_use_that_never_had_a_counted_name_gets_none(old_host: Any) -> None:
    """One LUN was allowed manually and another is configured without an alias. Both are named and mounted by WWID."""
    old_host.visible(ROOT)
    async with old_host.running():
        await old_host.converge(Lun(NEW))
        old_host.paths.wwids.write_text(old_host.paths.wwids.read_text() + f"/{OTHER}/\n")
        old_host.visible(ROOT, NEW, OTHER, held=[NEW, OTHER])
        old_host.used = {NEW: "mounted on /new", OTHER: "mounted on /other"}
        before = {ROOT: "mpatha", NEW: NEW, OTHER: OTHER}
        assert await old_host.names() == before
        for _ in range(2):
            outcome = await old_host.converge()
            assert (outcome.state, {error.wwid for error in outcome.errors}) == (ApplyState.TEARDOWN, {NEW, OTHER})
            assert await old_host.names() == before
        assert old_host.reconfigures == 0
        old_host.used.clear()
        assert (await old_host.converge()).state is ApplyState.IN_SYNC
        assert (old_host.files(), (await old_host.names())[OTHER]) == ({}, "mpathc")


async def test_a_name_leaves_the_file_when_another_file_gives_one(old_host: Any) -> None:
    old_host.visible(ROOT, NEW, OTHER)
    async with old_host.running():
        await old_host.converge(Lun(NEW, "vmdata"))
        old_host.write("20-mine.conf", f'multipaths {{\n\tmultipath {{\n\t\twwid "{ROOT}"\n\t\talias "system"\n\t}}\n}}\n')
        assert (await old_host.converge(Lun(NEW, "vmdata"))).state is ApplyState.IN_SYNC
        assert aliases_in(old_host.files()[NAMES_DROP_IN]) == {OTHER: "mpathc"}
        assert await old_host.names() == {ROOT: "system", NEW: "vmdata", OTHER: "mpathc"}
        assert ROOT in old_host.active


async def test_a_lun_that_is_configured_later_is_renamed_only_while_it_is_free(old_host: Any) -> None:
    old_host.visible(ROOT, NEW, OTHER)
    old_host.used[OTHER] = "open 1 times"
    luns = (Lun(NEW, "vmdata"), Lun(OTHER, "backup"))
    async with old_host.running():
        await old_host.converge(Lun(NEW, "vmdata"))
        before = old_host.files()
        refused = await old_host.converge(*luns)
        assert (refused.state, [error.code for error in refused.errors]) == (ApplyState.FAILED, ["foreign-map-affected"])
        assert "'mpathc'" in refused.errors[0].message and "accept_renames" in refused.errors[0].hint
        assert (await old_host.converge(Lun(NEW, "vmdata"), Lun(OTHER))).state is ApplyState.FAILED, "its WWID is another name too"
        assert old_host.files() == before
        old_host.used.clear()
        assert (await old_host.converge(*luns, may_remove=False)).state is ApplyState.IN_SYNC, "nothing is taken away"
        assert aliases_in(old_host.files()[NAMES_DROP_IN]) == {ROOT: "mpatha"}
        assert await old_host.names() == {ROOT: "mpatha", NEW: "vmdata", OTHER: "backup"}


async def test_a_first_write_that_fails_is_undone_with_all_names(old_host: Any) -> None:
    old_host.visible(ROOT, NEW, held=[ROOT])
    wanted = old_host.desired(Lun(NEW, "vmdata"))
    main = wanted.rendered.files[MAIN_DROP_IN]
    bad = replace(main, content=main.content + b'overrides {\n\tpath_checker "nonsense"\n}\n')
    async with old_host.running():
        before = await old_host.names()
        broken = replace(wanted, rendered=replace(wanted.rendered, files={MAIN_DROP_IN: bad}))
        outcome = await old_host.agent(settle=0.15).converge(broken)
        assert (outcome.state, "apply.rollback.restored" in old_host.points) == (ApplyState.FAILED, True)
        assert (old_host.files(), await old_host.names()) == ({}, before)
        assert (await old_host.converge(Lun(NEW, "vmdata"))).state is ApplyState.IN_SYNC
        assert await old_host.names() == {ROOT: "mpatha", NEW: "vmdata"}


async def test_a_lun_that_is_away_at_the_first_write_has_its_name_when_it_returns(old_host: Any) -> None:
    old_host.visible(ROOT, NEW, AWAY)
    async with old_host.running():
        name = (await old_host.names())[AWAY]
        old_host.visible(ROOT, NEW)
        write_boot_file(old_host, "fstab", f"/dev/mapper/{name} /srv ext4 nofail 0 0\n")
        refused = await old_host.converge(Lun(NEW, "vmdata"), accept_renames=True)
        assert [error.wwid for error in refused.errors] == [AWAY]
        await old_host.converge(Lun(NEW, "vmdata"))
        old_host.visible(ROOT, NEW, AWAY)
        assert (await old_host.names())[AWAY] == name == "mpathc"
        old_host.visible(ROOT, NEW)
        old_host.write("20-mine.conf", f'multipaths {{\n\tmultipath {{\n\t\twwid "{ROOT}"\n\t\talias "mpathc"\n\t}}\n}}\n')
        assert (await old_host.converge(Lun(NEW, "vmdata"))).state is ApplyState.IN_SYNC
        assert await old_host.names() == {ROOT: "mpathc", NEW: "vmdata"}, "an admin assigns the name to another LUN"


async def test_a_map_with_queued_io_keeps_queueing(old_host: Any) -> None:
    """The name is still in use, as is the name of a map that has no paths left."""
    old_host.write("20-queue.conf", "defaults {\n\tno_path_retry queue\n}\n")
    old_host.visible(ROOT, NEW, OTHER, held=[ROOT, OTHER])
    async with old_host.running():
        await old_host.names()
        old_host.visible(ROOT, NEW, held=[ROOT, OTHER], dead=[ROOT])
        before = await old_host.names()
        assert before == {ROOT: "mpatha", NEW: "mpathb", OTHER: "mpathc"}
        queueing = 'show maps raw format "%n %Q"'
        assert "mpatha on" in await old_host.client.ask(queueing)
        assert (await old_host.converge(Lun(NEW, "vmdata"))).state is ApplyState.IN_SYNC
        assert await old_host.names() == {**before, NEW: "vmdata"}
        assert "mpatha on" in await old_host.client.ask(queueing)


async def test_nothing_is_written_while_multipathd_is_stopped(old_host: Any) -> None:
    old_host.visible(ROOT, NEW)
    async with old_host.running():
        before = await old_host.names(), old_host.paths.wwids.read_bytes()
    (old_host.root / "multipathd").touch()
    outcome = await old_host.converge(Lun(NEW, "vmdata"))
    assert outcome.state is not ApplyState.IN_SYNC
    assert (old_host.files(), old_host.paths.wwids.read_bytes(), old_host.paths.ownership_file.exists()) == ({}, before[1], False)
    (old_host.root / "multipathd").unlink()
    async with old_host.running():
        assert await old_host.names() == before[0]


def write_boot_file(host: Any, name: str, text: str) -> None:
    (host.paths.root / "etc").mkdir(parents=True, exist_ok=True)
    (host.paths.root / "etc" / name).write_text(text)


def test_crypttab_or_an_unreadable_file_forbids_a_rename(tmp_path: Path) -> None:
    renamed = {ROOT: "mpatha", OTHER: "mpathb"}
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/crypttab").write_text("secret /dev/mapper/mpatha-part1 none luks\n")
    [error] = check_boot_names(tmp_path, renamed).values()
    assert error.wwid == ROOT and "/etc/crypttab" in error.hint
    (tmp_path / "etc/fstab").mkdir()
    assert {error.wwid for error in check_boot_names(tmp_path, renamed).values()} == {ROOT, OTHER}
    assert check_boot_names(tmp_path, {}) == {}


async def test_renames_are_accepted_except_for_boot_devices(old_host: Any) -> None:
    old_host.visible(ROOT, NEW, OTHER)
    write_boot_file(old_host, "fstab", "# /dev/mapper/mpathc /old ext4\n/dev/mapper/mpatha-part2 /srv\\040data ext4 defaults 0 0\n")
    async with old_host.running():
        before = await old_host.names()
        refused = await old_host.converge(Lun(NEW, "vmdata"), accept_renames=True)
        assert (refused.state, [(error.code, error.wwid) for error in refused.errors]) == (
            ApplyState.FAILED,
            [("foreign-map-affected", ROOT)],
        )
        assert "/srv data" in refused.errors[0].message and "UUID" in refused.errors[0].hint
        assert (old_host.files(), await old_host.names()) == ({}, before)
        assert (await old_host.converge(Lun(NEW, "vmdata"))).state is ApplyState.IN_SYNC
        refused = await old_host.converge(Lun(NEW, "vmdata"), accept_renames=True)
        assert (refused.state, (await old_host.names())[ROOT]) == (ApplyState.FAILED, "mpatha"), "also of names that were kept"
        write_boot_file(old_host, "fstab", "UUID=1 /srv ext4 defaults 0 0\n")
        assert (await old_host.converge(Lun(NEW, "vmdata"), accept_renames=True)).state is ApplyState.IN_SYNC
        assert (await old_host.names(), old_host.files().keys()) == ({ROOT: ROOT, NEW: "vmdata", OTHER: OTHER}, {MAIN_DROP_IN})


async def test_existing_managed_files_are_not_replaced_automatically(old_host: Any) -> None:
    """The files come from an older version: they retain no names, and the host's settings take precedence."""
    old_host.visible(ROOT, NEW)
    async with old_host.running():
        await old_host.converge(Lun(NEW, "vmdata"), accept_renames=True)
        before = old_host.files()
        assert (await old_host.converge(Lun(NEW, "vmdata"))).changed is False
        assert old_host.files() == before and before.keys() == {MAIN_DROP_IN}


@pytest.mark.slow
async def test_a_crash_at_any_point_of_the_first_write_costs_no_name(another_host: Any) -> None:
    async def prepared() -> Any:
        host = another_host()
        host.visible(ROOT, NEW, OTHER, held=[ROOT])
        host.used[ROOT] = "mounted on /"
        return host

    host = await prepared()
    async with host.running():
        host.paths.wwids.write_text(f"#{OTHER}/\n/{NEW}/\n")
        await host.converge(Lun(NEW, "vmdata"))
        points, end = list(host.points), (host.files(), host.active, await host.names())
    assert "apply.install.renamed" in points
    for number, point in enumerate(points):
        host = await prepared()
        calls = itertools.count()

        def dies(name: str, number: int = number, calls: Any = calls) -> None:
            if next(calls) == number:
                raise Crash(name)

        async with host.running():
            host.paths.wwids.write_text(f"#{OTHER}/\n/{NEW}/\n")
            with pytest.raises(Crash, match=point):
                await host.agent(dies).converge(host.desired(Lun(NEW, "vmdata")))
            await host.client.ask("reconfigure")  # A reconfigure with the current files must not remove any name.
            while "idle" not in await host.client.ask("show daemon"):
                pass
            assert {wwid: name for wwid, name in (await host.names()).items() if wwid != NEW} == {ROOT: "mpatha", OTHER: "mpathc"}, point
            await host.agent().recover()
            await host.converge(Lun(NEW, "vmdata"))
            assert (host.files(), host.active, await host.names()) == end, f"after a crash at {point} (call {number})"
            assert (await JournalStore(host.records).load()).owned == {}, point


async def test_a_configuration_that_an_older_version_refused_waits_for_an_admin(old_host: Any) -> None:
    """An upgrade alone changes no host, even if its maps would keep their names."""
    old_host.visible(ROOT, NEW, held=[ROOT])
    refusal = ApplyError(FOREIGN_MAP_AFFECTED, "maps that are not configured here would be renamed to their WWIDs: mpatha", "add them")
    await JournalStore(old_host.records).record(ApplyOutcome(ApplyState.FAILED, "d", errors=(refusal,)))
    async with old_host.running():
        before, lines = await old_host.names(), old_host.active
        for _ in range(2):
            outcome = await old_host.converge(Lun(NEW, "vmdata"))
            assert (outcome.state, [error.code for error in outcome.errors]) == (ApplyState.FAILED, [FOREIGN_MAP_AFFECTED])
            assert "pathmesh apply --now" in outcome.errors[0].hint and not outcome.errors[0].advice.is_quoted
            assert (await old_host.names(), old_host.active, old_host.files(), old_host.reconfigures) == (before, lines, {}, 0)
        assert (await old_host.converge(Lun(NEW, "vmdata"), force=True)).state is ApplyState.IN_SYNC
        assert await old_host.names() == {ROOT: "mpatha", NEW: "vmdata"}


async def test_a_changed_configuration_is_applied_automatically(old_host: Any) -> None:
    old_host.visible(ROOT, NEW, held=[ROOT])
    refusal = ApplyError(FOREIGN_MAP_AFFECTED, "maps that are not configured here would be renamed to their WWIDs: mpatha")
    await JournalStore(old_host.records).record(ApplyOutcome(ApplyState.FAILED, "before", errors=(refusal,)))
    async with old_host.running():
        assert (await old_host.converge(Lun(NEW, "vmdata"))).state is ApplyState.IN_SYNC

"""The reconciler against the simulated multipathd on a real socket: normal operation, failures, and a crash at every point."""

import copy
import itertools
import os
import threading
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pytest

from apply.cells.apply_outcome import ApplyState
from apply.config.model import Lun
from apply.files.allow_list import WWIDS_FILE_HEADER
from apply.files.allow_list_file import read_allow_list
from apply.files.header import with_body
from apply.files.render import MAIN_DROP_IN, OVERRIDES_DROP_IN, RenderedFile
from apply.multipathd.control import DaemonTiming
from apply.reconcile.desired import DesiredState
from scripts.cluster.lost_writes import judging_writes
from scripts.memory_records import MemoryRecords
from store.failpoints import FAILPOINTS
from tests.apply.reconcile.restartable_host import HAND, IMPATIENT, TIMING, A, B, C, Crash, D, E, RestartableHost, desired, dying_at

pytestmark = pytest.mark.anyio


@pytest.fixture
def host(tmp_path: Path) -> RestartableHost:
    return RestartableHost(tmp_path / "h")


FIRST = desired(Lun(A, "a"), Lun(B, "b"), Lun(E), Lun(HAND), digest="d1", polling_interval="5")
SECOND = desired(
    Lun(A, "b"), Lun(B, "a"), Lun(D, "d", options={"no_path_retry": "18"}), Lun(HAND), digest="d2",
    overrides="blacklist {\n\tdevnode \"^never$\"\n}\n", polling_interval="7",
)  # fmt: skip
EMPTY = desired(digest="d0")


def write_foreign_lines(host: RestartableHost) -> None:
    """Write an allow-list with two foreign lines and one disabled line."""
    host.paths.wwids.write_bytes(WWIDS_FILE_HEADER + f"/{HAND}/\n#{A}/\n/{C}/\n".encode())


async def test_from_nothing_to_in_sync_and_idempotent(host: RestartableHost) -> None:
    async with host.running():
        outcome = await host.converge(FIRST)
        assert (outcome.state, outcome.applied, outcome.errors, outcome.added) == (ApplyState.IN_SYNC, "d1", (), (A, B, E, HAND))
        assert await host.names() == {A: "a", B: "b", E: E, HAND: HAND}
        assert host.files() == {MAIN_DROP_IN: FIRST.rendered.files[MAIN_DROP_IN].content}
        assert host.reconfigures == 1
        before = {path: path.stat().st_mtime_ns for path in host.etc.rglob("*")}
        again = await host.converge(FIRST)
        assert (again.state, again.changed, again.at) == (ApplyState.IN_SYNC, False, outcome.at)
        assert (host.reconfigures, host.asked.count("show maps json")) == (0, 1)
        assert host.points == []
        assert {path: path.stat().st_mtime_ns for path in host.etc.rglob("*")} == before


async def test_hand_made_lines_are_never_adopted_nor_removed(host: RestartableHost) -> None:
    write_foreign_lines(host)
    async with host.running():
        assert (await host.converge(FIRST)).added == (A, B, E)
        await host.converge(desired(Lun(A), digest="d3"))
        assert host.active == [A, C, HAND]
        assert (await host.remembered()).owned.keys() == {A}
        outcome = await host.converge(EMPTY)
        assert (outcome.state, outcome.removed) == (ApplyState.IN_SYNC, (A,))
        assert host.active == [C, HAND]
        assert host.files() == {}
        assert await host.names() == {C: C, HAND: HAND}


async def test_a_hand_removed_line_comes_back_and_a_duplicate_stays(host: RestartableHost) -> None:
    async with host.running():
        await host.converge(FIRST)
        host.paths.wwids.write_text(host.paths.wwids.read_text().replace(f"/{A}/", f"#{A}/") + f"/{B}/\n")
        outcome = await host.converge(FIRST)
        assert (outcome.state, outcome.added) == (ApplyState.IN_SYNC, (A,))
        await host.converge(desired(Lun(A), digest="d3"))
        assert host.active == [A, B], "the second line for B is foreign"
        assert (await host.remembered()).owned.keys() == {A}


async def test_names_are_swapped_in_two_steps(host: RestartableHost) -> None:
    async with host.running():
        await host.converge(FIRST)
        outcome = await host.converge(desired(Lun(A, "b"), Lun(B, "a"), Lun(E), Lun(HAND), digest="d2"))
        assert (outcome.state, outcome.errors) == (ApplyState.IN_SYNC, ())
        assert host.reconfigures == 2
        assert await host.names() == {A: "b", B: "a", E: E, HAND: HAND}


async def test_names_that_stuck_in_a_swap_are_freed_though_the_files_are_right(host: RestartableHost) -> None:
    """The daemon was reconfigured while busy and refused the names. It never retries on its own."""
    swapped = desired(Lun(A, "b"), Lun(B, "a"), Lun(E), Lun(HAND), digest="d2")
    async with host.running():
        await host.converge(FIRST)
        (host.paths.conf_dir / MAIN_DROP_IN).write_bytes(swapped.rendered.files[MAIN_DROP_IN].content)
        host.paths.backup_dir.joinpath(MAIN_DROP_IN).write_bytes(swapped.rendered.files[MAIN_DROP_IN].content)
        await host.read_files()
        assert (await host.names())[A] == "a", "refused"
        host.timing = IMPATIENT
        assert (await host.converge(swapped)).state is ApplyState.IN_SYNC
        assert await host.names() == {A: "b", B: "a", E: E, HAND: HAND}
        before = host.files()
        assert ((await host.converge(swapped)).state, host.reconfigures, host.files()) == (ApplyState.IN_SYNC, 0, before)


def named(names: Mapping[str, str]) -> str:
    rows = "".join(f'\tmultipath {{\n\t\twwid "{wwid}"\n\t\talias "{name}"\n\t}}\n' for wwid, name in names.items())
    return f"multipaths {{\n{rows}}}\n"


async def reread(host: RestartableHost, *texts: str) -> None:
    """Write each text to a foreign file and reconfigure the daemon. An empty text deletes the file."""
    local = host.paths.conf_dir / "99-local.conf"
    for text in texts:
        local.write_text(text) if text else local.unlink()
        await host.read_files()


async def test_aliases_swapped_by_another_file_are_reported_and_left_alone(host: RestartableHost) -> None:
    async with host.running():
        await host.converge(FIRST)
        host.timing = IMPATIENT
        await reread(host, named({A: "neutral"}), named({A: "neutral", B: "a"}), named({A: "b", B: "a"}))
        assert (await host.names())[A] == "b" and (await host.names())[B] == "a"
        reconfigures = []
        for _ in range(3):
            outcome = await host.converge(FIRST)
            assert {error.code for error in outcome.errors} == {"overridden-locally"}, outcome.errors
            reconfigures.append(host.reconfigures)
        assert reconfigures[1:] == [0, 0], "another reconfigure would change nothing"
        await reread(host, "")
        assert (await host.converge(FIRST)).state is ApplyState.IN_SYNC
        assert await host.names() == {A: "a", B: "b", E: E, HAND: HAND}


async def test_an_alias_in_use_during_the_reconfigure_is_assigned_once_it_is_free(host: RestartableHost) -> None:
    async with host.running():
        await host.converge(FIRST)
        host.timing = IMPATIENT
        await reread(host, named({B: "neutral"}), named({A: "b", B: "neutral"}))
        await host.converge(FIRST)
        await reread(host, "")
        assert (await host.names())[B] == "neutral", "refused while A had it"
        assert (await host.converge(FIRST)).state is ApplyState.IN_SYNC
        assert await host.names() == {A: "a", B: "b", E: E, HAND: HAND}


@pytest.mark.parametrize("wanted", [FIRST, SECOND, EMPTY], ids=["first", "change", "teardown"])
@pytest.mark.parametrize("before", [None, FIRST], ids=["nothing", "first"])
async def test_a_preview_matches_the_following_apply(host: RestartableHost, before: DesiredState | None, wanted: DesiredState) -> None:
    write_foreign_lines(host)
    async with host.running():
        await host.ask("reconfigure")
        if before is not None:
            await host.converge(before)
        names, files, active = await host.names(), host.files(), host.active
        shown = await host.agent().preview(wanted)
        assert (await host.names(), host.files(), host.active) == (names, files, active)
        outcome = await host.converge(wanted)
        after = await host.names()
        assert outcome.state is ApplyState.IN_SYNC
        assert (shown.append, shown.disable, shown.deferred, shown.refused) == (outcome.added, outcome.removed, (), ())
        assert shown.renamed == {wwid: (names[wwid], after[wwid]) for wwid in after if names.get(wwid, after[wwid]) != after[wwid]}
        assert set(shown.made) == after.keys() - names.keys()
        assert set(shown.released) == names.keys() - after.keys()


async def test_a_preview_reports_blockers_and_unknowns(host: RestartableHost) -> None:
    async with host.running():
        await host.converge(FIRST)
        edited = host.files()[MAIN_DROP_IN] + b"# my note\n"
        (host.paths.conf_dir / MAIN_DROP_IN).write_bytes(edited)
        assert [error.code for error in (await host.agent().preview(SECOND)).refused] == ["foreign-or-edited-file"]
        (host.paths.conf_dir / MAIN_DROP_IN).write_bytes(FIRST.rendered.files[MAIN_DROP_IN].content)
        taken = desired(Lun(A, HAND), Lun(B, "b"), digest="d5")
        assert [error.code for error in (await host.agent().preview(taken)).refused] == ["alias-conflict"]
        assert [e.code for e in (await host.agent().preview(desired(Lun(A), digest="d6", blocked=[B]))).deferred] == ["prune-deferred"]
    blind = await host.agent().preview(SECOND)
    assert (blind.daemon, blind.append, blind.renamed) == (False, (D,), {})


async def test_an_edit_irrelevant_to_multipathd_causes_no_write_and_no_reconfigure(host: RestartableHost) -> None:
    def stamps() -> dict[str, tuple[int, int]]:
        return {str(path): (path.stat().st_ino, path.stat().st_mtime_ns) for path in (host.paths.conf_dir, *host.paths.conf_dir.iterdir())}

    luns = (Lun(A, "a"), Lun(B, "b"), Lun(E), Lun(HAND))
    async with host.running():
        await host.converge(FIRST)
        before = stamps()
        for digest in ("d9", "d9", "d10"):  # each by an agent of its own, as after a restart
            outcome = await host.converge(desired(*luns, digest=digest, polling_interval="5"))
            assert (outcome.state, outcome.applied, outcome.changed, host.reconfigures) == (ApplyState.IN_SYNC, digest, False, 0)
        assert stamps() == before
        changed = await host.converge(desired(*luns, digest="d11", polling_interval="6"))
        assert (changed.state, changed.applied, changed.changed, host.reconfigures) == (ApplyState.IN_SYNC, "d11", True, 1)
        assert b"# digest d11" in host.files()[MAIN_DROP_IN]
        assert (await host.converge(desired(digest="d12"))).state is ApplyState.IN_SYNC
        assert host.files() == {}, "the file was still recognized as managed"


async def test_a_line_in_use_is_put_back_and_deferred(host: RestartableHost) -> None:
    host.visible(A, B, E, HAND, opened=[B])
    async with host.running():
        await host.converge(FIRST)
        shrunk = desired(Lun(A, "a"), digest="d3")
        outcome = await host.converge(shrunk)
        assert (outcome.state, [e.code for e in outcome.errors]) == (ApplyState.IN_SYNC, ["prune-deferred"])
        assert B in outcome.errors[0].message
        assert host.active == [A, B]
        assert (await host.remembered()).owned.keys() == {A, B}
        waiting = await host.converge(shrunk)
        assert (host.reconfigures, [e.code for e in waiting.errors]) == (0, ["prune-deferred"])
        host.visible(A, B, E, HAND)
        host.now += 3600
        later = await host.converge(shrunk)
        assert (later.errors, later.removed, host.active) == ((), (B,), [A])


async def test_force_retries_a_deferred_line_immediately_and_teardown_waits(host: RestartableHost) -> None:
    host.visible(A, B, E, HAND, opened=[B])
    async with host.running():
        await host.converge(FIRST)
        outcome = await host.converge(EMPTY)
        assert (outcome.state, host.files(), host.active) == (ApplyState.TEARDOWN, {}, [B])
        assert (await host.converge(EMPTY)).state is ApplyState.TEARDOWN
        assert host.reconfigures == 0
        host.visible(A, B, E, HAND)
        done = await host.converge(EMPTY, force=True)
        assert (done.state, done.errors, host.active) == (ApplyState.IN_SYNC, (), [])
        assert (host.reconfigures, await host.names()) == (1, {})


async def test_nothing_is_pruned_during_a_conflict_or_without_permission_to_remove(host: RestartableHost) -> None:
    async with host.running():
        await host.converge(FIRST)
        blocked = await host.converge(desired(Lun(A, "a"), digest="d3", blocked=[B]))
        assert [e.code for e in blocked.errors] == ["prune-deferred"]
        assert "conflict" in blocked.errors[0].message
        assert host.active == [A, B]
        before = await host.state()
        ignorant = await host.converge(desired(Lun(B, "b"), digest="d4", may_remove=False))
        assert (ignorant.state, [n.code for n in ignorant.notes]) == (ApplyState.PENDING, ["prune-deferred"])
        torn = await host.converge(desired(digest="d0", may_remove=False))
        assert torn.state is ApplyState.PENDING
        after = await host.state()
        assert {**after, "outcome": None} == {**before, "outcome": None}


async def test_an_edited_file_is_not_touched(host: RestartableHost) -> None:
    async with host.running():
        await host.converge(FIRST)
        edited = host.files()[MAIN_DROP_IN] + b"# my note\n"
        (host.paths.conf_dir / MAIN_DROP_IN).write_bytes(edited)
        for wanted in (SECOND, EMPTY):
            outcome = await host.converge(wanted)
            assert (outcome.state, [e.code for e in outcome.errors]) == (ApplyState.FAILED, ["foreign-or-edited-file"])
            assert str(host.paths.conf_dir / MAIN_DROP_IN) in outcome.errors[0].message
        assert host.files() == {MAIN_DROP_IN: edited}
        assert host.active == sorted([A, B, E, HAND])


async def test_a_local_override_is_named_and_healed(host: RestartableHost) -> None:
    async with host.running():
        host.timing = IMPATIENT
        local = host.paths.conf_dir / "99-local.conf"
        host.paths.conf_dir.mkdir()
        local.write_text('defaults {\n\tpolling_interval "9"\n}\n')
        outcome = await host.converge(FIRST)
        assert (outcome.state, [e.code for e in outcome.errors], outcome.applied) == (ApplyState.FAILED, ["overridden-locally"], "")
        assert str(local) in outcome.errors[0].message
        assert MAIN_DROP_IN in host.files(), "our files stay: taking them away would cure nothing"
        again = await host.converge(FIRST)
        assert (again.errors[0].count, host.reconfigures) == (2, 0)
        local.unlink()
        host.timing = TIMING
        healed = await host.converge(FIRST)
        assert (healed.state, healed.applied, host.reconfigures) == (ApplyState.IN_SYNC, "d1", 1)


async def test_a_configuration_that_kills_maps_is_rolled_back(host: RestartableHost) -> None:
    async with host.running():
        await host.converge(FIRST)
        good = await host.state()
        host.timing = IMPATIENT
        outcome = await host.converge(broken())
        assert outcome.state is ApplyState.FAILED
        assert {e.code for e in outcome.errors} == {"reconfigure-failed"}, "the map is back, so it is not missing"
        assert "apply.rollback.restored" in host.points
        assert {**await host.state(), "outcome": None} == {**good, "outcome": None}
        assert (outcome.desired, outcome.applied) == ("bad", "d1")


def broken() -> DesiredState:
    """Return a state that validation would refuse. The kernel rejects the table, and multipathd drops the unused map."""
    content = FIRST.rendered.files[MAIN_DROP_IN].content.replace(b'alias "a"', b'alias "a"\n\t\tpath_selector "nonsense 0"')
    return DesiredState("bad", replace(FIRST.rendered, files={MAIN_DROP_IN: RenderedFile(content, 0o644)}), FIRST.allow_list, True)


DEVNODES, PROTOCOL = ('blacklist {\n\tdevnode "^sd"\n}\n', 'blacklist {\n\tprotocol "scsi:fcp"\n}\n')


@pytest.mark.parametrize("rule", [DEVNODES, PROTOCOL])
async def test_a_blacklist_that_takes_working_maps_is_rolled_back(host: RestartableHost, rule: str) -> None:
    """multipathd does not list hidden disks, but the kernel shows that they exist. A LUN added by the same edit makes no difference."""
    host.attached = frozenset({A, B, D, E, HAND})
    async with host.running():
        await host.converge(FIRST)
        good = await host.state()
        host.timing = IMPATIENT
        luns = (Lun(A, "a"), Lun(B, "b"), Lun(D), Lun(E), Lun(HAND))
        outcome = await host.converge(desired(*luns, digest="bad", overrides=rule, polling_interval="5"))
        assert outcome.state is ApplyState.FAILED
        assert {e.wwid for e in outcome.errors if e.code == "reconfigure-failed"} == {A, B, E, HAND}
        assert {e.wwid for e in outcome.errors if e.code == "wwid-blacklisted"} == {A, B, D, E, HAND}
        after = await host.state()
        assert (after["files"], after["kept"]) == (good["files"], good["kept"])
        assert {A, B, E, HAND} <= (await host.names()).keys()


async def test_a_map_in_use_that_is_configured_no_more_is_watched_too(host: RestartableHost) -> None:
    host.attached, host.used = frozenset({A, E}), {E: "mounted on /srv"}
    async with host.running():
        await host.converge(desired(Lun(A), Lun(E)))
        host.timing = IMPATIENT
        outcome = await host.converge(desired(Lun(A), digest="bad", overrides='overrides {\npath_selector "unknown 0"\n}\n'))
        assert {e.wwid for e in outcome.errors if e.code == "reconfigure-failed"} == {A, E}
        assert OVERRIDES_DROP_IN not in host.files() and (await host.names()).keys() == {A, E}


async def test_a_rule_that_hides_a_foreign_map_writes_nothing(host: RestartableHost) -> None:
    write_foreign_lines(host)
    host.visible(A, B, C)
    wanted = desired(Lun(A), digest="d", overrides=f'blacklist {{\n\twwid "{C}"\n}}\n')
    async with host.running():
        await host.ask("reconfigure")
        refused = await host.converge(wanted)
        assert (refused.state, [e.code for e in refused.errors]) == (ApplyState.FAILED, ["foreign-map-affected"])
        assert C in refused.errors[0].message and "wwid rule" in refused.errors[0].message
        assert (host.files(), host.active, C in await host.names()) == ({}, sorted([HAND, C]), True)
        assert [e.code for e in (await host.agent().preview(wanted)).refused] == ["foreign-map-affected"]
        (host.paths.conf_dir).mkdir(exist_ok=True)
        (host.paths.conf_dir / "10-local.conf").write_text(f'blacklist_exceptions {{\n\twwid "^{C}$"\n}}\n')
        assert (await host.converge(wanted)).state is ApplyState.IN_SYNC
        assert (await host.names()).keys() == {A, C}


async def test_the_loss_of_a_foreign_map_causes_a_rollback(host: RestartableHost) -> None:
    """The rollback does not depend on the result of the preflight check."""
    write_foreign_lines(host)
    host.attached = frozenset({A, B, C, E, HAND})
    async with host.running():
        await host.ask("reconfigure")
        await host.converge(FIRST)
        host.timing = IMPATIENT
        main = RenderedFile(FIRST.rendered.files[MAIN_DROP_IN].content + f'blacklist {{\n\twwid "{C}"\n}}\n'.encode(), 0o644)
        outcome = await host.converge(DesiredState("bad", replace(FIRST.rendered, files={MAIN_DROP_IN: main}), FIRST.allow_list, True))
        assert [(e.code, e.wwid) for e in outcome.errors] == [("reconfigure-failed", C)]
        assert host.files()[MAIN_DROP_IN] == FIRST.rendered.files[MAIN_DROP_IN].content
        assert C in await host.names()


REST = (Lun(B, "b"), Lun(E), Lun(HAND))


async def test_a_name_in_use_stays_until_nothing_uses_it(host: RestartableHost) -> None:
    async with host.running():
        await host.converge(FIRST)
        host.used[A] = "mounted on /"
        without = desired(*REST, digest="d3", polling_interval="5")
        assert (await host.agent().preview(without)).kept_names == {A: "a"}
        outcome = await host.converge(without)
        assert (outcome.state, [e.code for e in outcome.errors]) == (ApplyState.IN_SYNC, ["prune-deferred"])
        assert "mounted on /" in outcome.errors[0].message
        assert ((await host.names())[A], A in host.active) == ("a", True)
        await host.converge(without)
        assert host.reconfigures == 0
        blinded = desired(*REST, digest="d4", may_remove=False, polling_interval="5")
        assert (await host.converge(blinded)).state is ApplyState.IN_SYNC, "nothing is taken away"
        host.used.clear()
        assert (await host.converge(blinded)).state is ApplyState.PENDING
        done = await host.converge(without)
        assert (done.state, done.errors, done.removed) == (ApplyState.IN_SYNC, (), (A,))
        assert host.files() == {MAIN_DROP_IN: without.rendered.files[MAIN_DROP_IN].content}
        assert (A in await host.names(), A in host.active) == (False, False)


async def test_a_map_in_use_keeps_its_exception_from_a_local_blacklist(host: RestartableHost) -> None:
    (host.paths.conf_dir).mkdir()
    (host.paths.conf_dir / "10-local.conf").write_text('blacklist {\n\twwid ".*"\n}\n')
    host.attached = frozenset({A, B, E, HAND})
    async with host.running():
        await host.converge(FIRST)
        host.used[E] = "mounted on /srv"
        outcome = await host.converge(desired(Lun(A, "a"), Lun(B, "b"), Lun(HAND), digest="d3", polling_interval="5"))
        assert (outcome.state, [(e.code, e.wwid) for e in outcome.errors]) == (ApplyState.IN_SYNC, [("prune-deferred", E)])
        assert (await host.names())[E] == E
        assert ((await host.converge(EMPTY)).state, await host.names()) == (ApplyState.TEARDOWN, {E: E})
        assert ((await host.converge(EMPTY)).state, host.reconfigures) == (ApplyState.TEARDOWN, 0)
        host.used.clear()
        assert ((await host.converge(EMPTY)).state, host.files().keys(), host.active) == (ApplyState.IN_SYNC, {"10-local.conf"}, [])


async def test_options_of_a_lun_are_removed_only_once_it_is_free_and_with_permission_to_remove(host: RestartableHost) -> None:
    async with host.running():
        await host.converge(desired(Lun(A, "a", options={"no_path_retry": "18"}), Lun(B, "b")))
        host.used[A] = "swap"
        before = host.files()
        assert (await host.converge(desired(Lun(B, "b"), digest="d2"))).state is ApplyState.IN_SYNC
        assert host.files() == before
        assert (await host.converge(desired(Lun(B, "b"), digest="d2", may_remove=False))).state is ApplyState.PENDING
        assert host.files() == before
        host.used.clear()
        assert (await host.converge(desired(Lun(B, "b"), digest="d2"))).state is ApplyState.IN_SYNC
        assert "no_path_retry" not in host.files()[MAIN_DROP_IN].decode() and A not in await host.names()


async def test_a_teardown_waits_for_the_names_in_use_of_hand_made_lines_too(host: RestartableHost) -> None:
    write_foreign_lines(host)
    async with host.running():
        await host.ask("reconfigure")
        await host.converge(desired(Lun(A, "a"), Lun(HAND, "rootdisk"), digest="d1"))
        host.used = {HAND: "mounted on /"}
        outcome = await host.converge(EMPTY)
        assert (outcome.state, [e.code for e in outcome.errors]) == (ApplyState.TEARDOWN, ["prune-deferred"])
        assert "'rootdisk'" in outcome.errors[0].message
        assert await host.names() == {HAND: "rootdisk", C: C}
        assert b"defaults" not in host.files()[MAIN_DROP_IN] and host.active == sorted([HAND, C])
        assert ((await host.converge(EMPTY)).state, host.reconfigures) == (ApplyState.TEARDOWN, 0)
        host.used.clear()
        done = await host.converge(EMPTY)
        assert (done.state, done.errors, host.files()) == (ApplyState.IN_SYNC, (), {})
        assert await host.names() == {HAND: HAND, C: C}


@pytest.mark.parametrize("wanted", [desired(*REST, digest="d3"), EMPTY], ids=["removed", "teardown"])
async def test_a_crash_while_a_name_is_in_use_is_survived(tmp_path: Path, wanted: DesiredState) -> None:
    start, points, end = await run_uninterrupted(tmp_path, Case(FIRST, wanted, used={A: "mounted on /"}))
    assert points and end["names"][A] == "a"  # type: ignore[index]
    for number, point in enumerate(points):
        host = start.copied(tmp_path / str(number))
        async with host.running():
            with pytest.raises(Crash, match=point):
                await host.agent(crash_at(number)).converge(wanted)
            assert (await host.names())[A] == "a", point
            after = host.agent()
            await after.recover()
            await after.converge(wanted)
            assert await host.state() == end, f"after a crash at {point} (call {number})"


async def test_a_name_that_a_rollback_puts_back_stays(host: RestartableHost) -> None:
    async with host.running():
        await host.converge(FIRST)
        host.used[A] = "mounted on /"
        await host.converge(desired(*REST, digest="d3"))
        good = host.files()
        host.timing = IMPATIENT
        assert (await host.converge(broken())).state is ApplyState.FAILED
        assert host.files() == good
        assert (await host.names())[A] == "a"


async def test_a_new_lun_whose_map_is_in_use_under_another_name_writes_nothing(host: RestartableHost) -> None:
    write_foreign_lines(host)
    (host.paths.conf_dir).mkdir()
    (host.paths.conf_dir / "10-local.conf").write_text(f'multipaths {{\n\tmultipath {{\n\t\twwid "{HAND}"\n\t\talias "root"\n\t}}\n}}\n')
    host.used[HAND] = "mounted on /"
    async with host.running():
        await host.ask("reconfigure")
        refused = await host.converge(desired(Lun(HAND, "rootdisk")))
        assert (refused.state, [(e.code, e.wwid) for e in refused.errors]) == (ApplyState.FAILED, [("foreign-map-affected", HAND)])
        assert "'root'" in refused.errors[0].message and "`--alias root`" in refused.errors[0].hint
        assert (MAIN_DROP_IN in host.files(), await host.names()) == (False, {HAND: "root", C: C})
        for lun in (Lun(HAND), Lun(HAND, "root")):  # the other file's name stays, or the configured alias is the same
            assert (await host.converge(desired(lun, digest=f"d-{lun.alias}"))).state is ApplyState.IN_SYNC
            assert (await host.names())[HAND] == "root"
            await host.converge(EMPTY)
        outcome = await host.agent(accept_renames=True).converge(desired(Lun(HAND, "rootdisk"), digest="d9"))
        assert (outcome.state, (await host.names())[HAND]) == (ApplyState.IN_SYNC, "rootdisk")


async def test_a_file_that_takes_precedence_over_the_overrides_is_named(host: RestartableHost) -> None:
    local = host.paths.conf_dir / "99-local.conf"
    host.paths.conf_dir.mkdir()
    device = 'devices {{\n\tdevice {{\n\t\tvendor "LAB"\n\t\tproduct "SAN"\n\t\tno_path_retry {}\n\t}}\n}}\n'
    overrides = device.format(7) + "overrides {\n\tfailback 10\n}\ndefaults {\n\tchecker_timeout 30\n}\n"
    local.write_text(device.format(9) + "overrides {\n\tfailback manual\n}\ndefaults {\n\tchecker_timeout 31\n}\n")
    wanted = desired(Lun(A, "a"), overrides=overrides)
    async with host.running():
        host.timing = IMPATIENT
        outcome = await host.converge(wanted)
        assert (outcome.state, {e.code for e in outcome.errors}) == (ApplyState.FAILED, {"overridden-locally"})
        assert [e.message.split(" instead")[0] for e in outcome.errors] == [
            "checker_timeout in defaults {} of the overrides is '31'",
            "failback in overrides {} of the overrides is 'manual'",
            "no_path_retry of device LAB SAN of the overrides is '9'",
        ]
        assert all(str(local) in e.message and str(local) in e.hint for e in outcome.errors)
        local.write_text(overrides)
        host.timing = TIMING
        assert (await host.converge(wanted)).state is ApplyState.IN_SYNC


async def test_a_first_apply_that_fails_leaves_no_file(host: RestartableHost) -> None:
    write_foreign_lines(host)
    async with host.running():
        await host.ask("reconfigure")
        host.timing = IMPATIENT
        main = RenderedFile(FIRST.rendered.files[MAIN_DROP_IN].content + b'overrides {\n\tpath_checker "nonsense"\n}\n', 0o644)
        outcome = await host.converge(DesiredState("bad", replace(FIRST.rendered, files={MAIN_DROP_IN: main}), FIRST.allow_list, True))
        assert outcome.state is ApplyState.FAILED
        assert host.files() == {}
        assert {A, B, E, C, HAND} == set(host.active), "added lines remain and are managed"
        assert (await host.remembered()).owned.keys() == {A, B, E}
        assert (await host.converge(EMPTY)).state is ApplyState.IN_SYNC
        assert set(host.active) == {C, HAND}


async def test_a_lun_that_is_not_visible_is_a_note(host: RestartableHost) -> None:
    host.visible(A)
    async with host.running():
        outcome = await host.converge(desired(Lun(A), Lun(B)))
        assert (outcome.state, outcome.errors, [n.code for n in outcome.notes]) == (ApplyState.IN_SYNC, (), ["wwid-not-visible"])
        host.visible(A, B)
        later = await host.converge(desired(Lun(A), Lun(B)))
        assert (later.notes, await host.names()) == ((), {A: A, B: B})


async def test_without_multipath_tools(host: RestartableHost) -> None:
    async with host.running():
        await host.converge(FIRST)
    outcome = await host.converge(SECOND)
    assert (outcome.state, [e.code for e in outcome.errors]) == (ApplyState.FAILED, ["not-installed"])
    assert "apt install" in outcome.errors[0].hint
    again = await host.converge(SECOND)
    assert (again.errors[0].count, again.errors[0].since) == (2, outcome.errors[0].since)
    note = await host.converge(DesiredState("d2", SECOND.rendered, SECOND.allow_list, needed=False, may_remove=True))
    assert (note.state, note.errors, [n.code for n in note.notes]) == (ApplyState.NOT_APPLICABLE, (), ["not-installed"])
    host.program.touch()
    down = await host.converge(SECOND)
    assert (down.state, [e.code for e in down.errors]) == (ApplyState.FAILED, ["daemon-down"])
    host.program.unlink()
    async with host.running():
        assert (await host.converge(SECOND)).state is ApplyState.IN_SYNC


async def test_teardown_without_multipath_tools(host: RestartableHost) -> None:
    write_foreign_lines(host)
    async with host.running():
        await host.converge(FIRST)
    outcome = await host.converge(EMPTY)
    assert (outcome.state, [n.code for n in outcome.notes], outcome.removed) == (ApplyState.NOT_APPLICABLE, ["not-installed"], (A, B, E))
    assert (host.files(), host.active) == ({}, [C, HAND])
    remembered = await host.remembered()
    assert (remembered.journal, remembered.owned) == (None, {})
    quiet = await host.converge(EMPTY)
    assert (quiet.state, quiet.changed) == (ApplyState.NOT_APPLICABLE, False)


async def test_an_alias_that_is_already_in_use_writes_nothing(host: RestartableHost) -> None:
    (host.root / "mapper").mkdir()
    (host.root / "mapper" / "a").touch()
    async with host.running():
        outcome = await host.converge(FIRST)
        assert (outcome.state, [e.code for e in outcome.errors]) == (ApplyState.FAILED, ["alias-conflict"])
        assert (host.files(), read_allow_list(host.paths.wwids).active) == ({}, frozenset())


async def test_a_change_of_fabric_notifications_wants_a_restart(host: RestartableHost) -> None:
    async with host.running():
        await host.converge(FIRST)
        fpin = desired(Lun(A), digest="d5", marginal_pathgroups="fpin")
        for _ in range(2):
            outcome = await host.converge(fpin)
            assert (outcome.state, [n.code for n in outcome.notes]) == (ApplyState.IN_SYNC, ["restart-required"])


async def test_lost_records_make_everything_foreign(host: RestartableHost) -> None:
    async with host.running():
        await host.converge(FIRST)
        host.records = MemoryRecords()
        host.paths.ownership_file.unlink()
        same = await host.converge(FIRST)
        assert (same.state, same.added) == (ApplyState.IN_SYNC, ())
        assert (await host.remembered()).owned == {}
        changed = await host.converge(desired(Lun(A), digest="d3"))
        assert changed.state is ApplyState.IN_SYNC, "a file with exactly the desired content is verified and managed again"
        assert host.active == sorted([A, B, E, HAND])


async def test_backups_identify_managed_files_when_the_records_are_lost(host: RestartableHost) -> None:
    async with host.running():
        await host.converge(FIRST)
        host.records = MemoryRecords()
        host.paths.ownership_file.unlink()
        outcome = await host.converge(SECOND)
        assert (outcome.state, [e.code for e in outcome.errors]) == (ApplyState.IN_SYNC, [])
        assert host.files() == {name: file.content for name, file in SECOND.rendered.files.items()}
        assert (await host.remembered()).owned.keys() == {D}, "only recorded allow-list lines are managed"


@pytest.mark.parametrize("point", [None, "apply.install.renamed"])
async def test_restored_records_do_not_disown_files_written_since(host: RestartableHost, point: str | None) -> None:
    """This includes a copy that was made during an attempt and therefore has an open journal."""
    third = desired(Lun(A, "three"), Lun(B), Lun(E), Lun(HAND), digest="d3")
    async with host.running():
        await host.converge(FIRST)
        if point:
            with pytest.raises(Crash):
                await host.agent(dying_at(point)).converge(SECOND)
        old = copy.deepcopy(host.records)
        assert ((await host.remembered()).journal is not None) == (point is not None)
        for wanted in (SECOND, third):
            assert (await host.converge(wanted)).state is ApplyState.IN_SYNC
        host.records = old
        outcome = await host.converge(FIRST)
        assert (outcome.state, [e.code for e in outcome.errors]) == (ApplyState.IN_SYNC, [])
        assert host.files() == {name: file.content for name, file in FIRST.rendered.files.items()}


async def test_a_file_that_differs_from_its_backup_stays_foreign_when_the_records_are_lost(host: RestartableHost) -> None:
    async with host.running():
        await host.converge(FIRST)
        path = host.paths.conf_dir / MAIN_DROP_IN
        path.write_bytes(path.read_bytes() + b"# by hand\n")
        host.records = MemoryRecords()
        outcome = await host.converge(SECOND)
        assert (outcome.state, [e.code for e in outcome.errors]) == (ApplyState.FAILED, ["foreign-or-edited-file"])
        assert path.read_bytes().endswith(b"# by hand\n")


async def test_a_write_failure_is_reported_and_leaves_no_partial_state(host: RestartableHost) -> None:
    host.paths.conf_dir.write_text("not a directory")
    async with host.running():
        outcome = await host.converge(FIRST)
        assert outcome.state is ApplyState.FAILED
        assert outcome.errors[0].code == "write-failed"
        assert str(host.paths.conf_dir) in outcome.errors[0].message
        host.paths.conf_dir.unlink()
        assert (await host.converge(FIRST)).state is ApplyState.IN_SYNC
        assert (await host.remembered()).owned.keys() == {A, B, E, HAND}


# A crash at every point


@dataclass(frozen=True)
class Case:
    """An apply to interrupt, on a host that already has the configuration `before`."""

    before: DesiredState | None
    wanted: DesiredState
    timing: DaemonTiming = TIMING
    used: Mapping[str, str] = field(default_factory=dict)

    async def start(self, root: Path) -> RestartableHost:
        """Return the initial host, which is copied for each crash."""
        host = RestartableHost(root)
        write_foreign_lines(host)
        async with host.running():
            if self.before is not None:
                assert (await host.converge(self.before)).state is ApplyState.IN_SYNC
        host.timing = self.timing
        host.used.update(self.used)
        return host


CASES = {
    "first": Case(None, FIRST),
    "change": Case(FIRST, SECOND),
    "teardown": Case(FIRST, EMPTY),
    "rollback": Case(FIRST, broken(), IMPATIENT),
}


def crash_at(number: int) -> Callable[[str], None]:
    """Return a failpoint hook that crashes at call `number`, counted from 0."""
    calls = itertools.count()

    def reach(name: str) -> None:
        if next(calls) == number:
            raise Crash(name)

    return reach


async def run_uninterrupted(tmp_path: Path, case: Case) -> tuple[RestartableHost, list[str], Mapping[str, object]]:
    """Return the initial host of a case, the failpoints that an uninterrupted run reaches, and its final state."""
    start = await case.start(tmp_path / "start")
    host = start.copied(tmp_path / "undisturbed")
    async with host.running():
        await host.converge(case.wanted)
        return start, list(host.points), await host.state()


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES)
async def test_a_crash_at_any_point_is_survived(tmp_path: Path, case: str) -> None:
    wanted = CASES[case].wanted
    start, points, end = await run_uninterrupted(tmp_path, CASES[case])
    for number, point in enumerate(points):
        host = start.copied(tmp_path / str(number))
        async with host.running():
            with pytest.raises(Crash, match=point):
                await host.agent(crash_at(number)).converge(wanted)
            after = host.agent()
            await after.recover()
            assert not [name for name in host.files() if name.endswith(".tmp")]
            assert {HAND, C} <= set(host.active)
            assert not {HAND, C} & (await host.remembered()).owned.keys()
            assert all(row.confirmed for row in (await host.remembered()).owned.values())
            await after.converge(wanted)
            with judging_writes():
                assert await host.state() == end, f"after a crash at {point} (call {number})"


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES)
async def test_after_a_crash_another_configuration_may_be_wanted(tmp_path: Path, case: str) -> None:
    wanted = CASES[case].wanted
    start, points, _ = await run_uninterrupted(tmp_path, CASES[case])
    other = desired(Lun(A, "other"), Lun(C), digest="d7")
    for number, point in enumerate(points):
        host = start.copied(tmp_path / str(number))
        async with host.running():
            with pytest.raises(Crash):
                await host.agent(crash_at(number)).converge(wanted)
            host.timing = TIMING
            outcome = await host.agent().converge(other)
            assert (outcome.state, outcome.errors) == (ApplyState.IN_SYNC, ()), point
            assert host.active == sorted([A, C, HAND]), point
            assert (await host.remembered()).owned.keys() == {A}, point
            assert await host.names() == {A: "other", C: C, HAND: HAND}, point


# A crash at every single step


class Steps:
    """A recorder of the side effects of an attempt, with a step before, after and, if possible, in the middle of each write.

    The side effects are transactions, reconfigure commands and calls that change files. The reconciler changes files in worker
    threads. The simulated daemon runs in the main thread, so calls from that thread are ignored.
    """

    def __init__(self, host: RestartableHost, patch: pytest.MonkeyPatch, dies_at: int = -1) -> None:
        self.seen: list[str] = []
        self.crash_states: list[object] = []
        """The state that a crash at each step leaves behind: files, records, and the number of reconfigure commands."""
        self._host = host
        self._dies_at = dies_at
        self._lock = threading.Lock()
        for name in ("fsync", "fchmod", "ftruncate", "rename", "unlink", "mkdir"):
            patch.setattr(os, name, self._wrapped(name, getattr(os, name)))
        patch.setattr(os, "pwrite", self._torn(os.pwrite))
        patch.setattr(host.records, "change", self._awaited("commit", host.records.change))
        patch.setattr(host, "ask", self._asked(host.ask))

    def take(self, name: str) -> None:
        with self._lock:
            self.seen.append(name)
            if self._dies_at < 0:
                files = {path: (path.stat().st_mode, path.read_bytes()) for path in self._host.root.rglob("*") if path.is_file()}
                self.crash_states.append((files, copy.deepcopy(vars(self._host.records)), self.seen.count("after reconfigure")))
            elif len(self.seen) - 1 == self._dies_at:
                raise Crash(name)

    def _wrapped(self, name: str, real: Callable[..., Any]) -> Callable[..., Any]:
        def call(*args: Any, **kwargs: Any) -> Any:
            if threading.current_thread() is threading.main_thread():
                return real(*args, **kwargs)
            self.take(f"before {name}")
            result = real(*args, **kwargs)
            self.take(f"after {name}")
            return result

        return call

    def _torn(self, real: Callable[..., int]) -> Callable[..., int]:
        def call(fd: int, data: bytes, offset: int) -> int:
            if threading.current_thread() is threading.main_thread():
                return real(fd, data, offset)
            self.take("before pwrite")
            half = min(len(data) // 2, 9)  # within the first line: what is whole, the daemon may take up, and then it is the daemon's
            if half:
                real(fd, data[:half], offset)
                self.take("amid pwrite")
            real(fd, data[half:], offset + half)
            self.take("after pwrite")
            return len(data)

        return call

    def _asked(self, real: Callable[[str], Any]) -> Callable[[str], Any]:
        """Record only `reconfigure`. Other commands change nothing, and their number depends on the speed of the daemon."""
        recorded = self._awaited("reconfigure", real)
        return lambda command: recorded(command) if command == "reconfigure" else real(command)

    def _awaited(self, name: str, real: Callable[..., Any]) -> Callable[..., Any]:
        async def call(*args: Any, **kwargs: Any) -> Any:
            self.take(f"before {name}")
            result = await real(*args, **kwargs)
            self.take(f"after {name}")
            return result

        return call


def distinct_steps(steps: Steps) -> Iterator[int]:
    """Yield the first and last step of each run of steps that leave the same state, which is usual between two writes."""
    for _, row in itertools.groupby(range(len(steps.seen)), lambda number: steps.crash_states[number]):
        numbers = list(row)
        yield from sorted({numbers[0], numbers[-1]})


def assert_old_or_new(host: RestartableHost, case: Case) -> None:
    """Assert that after a crash each file is a complete old or new version, and that the foreign lines remain."""
    rendered = [side.rendered for side in (case.before, case.wanted) if side is not None]
    sides = [side.files for side in rendered]
    nameless = {
        with_body(side.files[MAIN_DROP_IN].content, side.main.without_aliases({A, B}).text())
        for side in rendered
        if MAIN_DROP_IN in side.files
    }
    for name, content in host.files().items():
        if name.endswith(".conf"):
            assert name in (MAIN_DROP_IN, OVERRIDES_DROP_IN)
            whole = {side[name].content for side in sides if name in side}
            assert content in whole or (name == MAIN_DROP_IN and content in nameless), name
    assert {HAND, C} <= set(host.active)


@pytest.mark.slow
@pytest.mark.parametrize("every", [False, pytest.param(True, marks=pytest.mark.nightly)], ids=["distinct", "every"])
@pytest.mark.parametrize("case", CASES)
async def test_a_crash_at_every_step_leaves_the_old_or_the_new_state(tmp_path: Path, case: str, every: bool) -> None:
    wanted, back = CASES[case].wanted, CASES[case].before
    start = await CASES[case].start(tmp_path / "start")
    host = start.copied(tmp_path / "undisturbed")
    async with host.running():
        before = await host.state() if back is not None else {}
        with pytest.MonkeyPatch.context() as patch:
            steps = Steps(host, patch)
            await host.converge(wanted)
        end = await host.state()
    assert len(steps.seen) > 20
    for turn, number in enumerate(range(len(steps.seen)) if every else distinct_steps(steps)):
        host = start.copied(tmp_path / str(number))
        async with host.running():
            with pytest.MonkeyPatch.context() as patch:
                dying = Steps(host, patch, number)
                with pytest.raises(Crash):
                    await host.agent(lambda _: None).converge(wanted)
            where = f"{dying.seen[-1]} (step {number} of {len(steps.seen)}: {steps.seen[number]})"
            assert_old_or_new(host, CASES[case])
            after = host.agent()
            await after.recover()
            assert_old_or_new(host, CASES[case])
            if turn % 2 and back is not None:
                host.timing = TIMING
                outcome = await after.converge(back)
                if outcome.errors:  # The reconfigure from before the crash was still running. The agent retries automatically.
                    outcome = await after.converge(back)
                assert (outcome.state, outcome.errors) == (ApplyState.IN_SYNC, ()), where
                found = await host.state()
                assert {key: found[key] for key in ("files", "names", "kept")} == {
                    key: before[key] for key in ("files", "names", "kept")
                }, where
                assert set(host.active) == set(before["allowed"]), where  # type: ignore[call-overload]
            else:
                await after.converge(wanted)
                with judging_writes():
                    assert await host.state() == end, where


async def test_the_crash_cases_reach_every_point(tmp_path: Path) -> None:
    seen = set()
    for case in CASES:
        _, points, _ = await run_uninterrupted(tmp_path / case, CASES[case])
        seen |= set(points)
    assert seen == {name for name in FAILPOINTS if name.startswith("apply.")}


async def test_a_line_that_another_program_wrote_during_the_crash_stays_foreign(host: RestartableHost) -> None:
    def crash(name: str) -> None:
        if name == "apply.files.allow_list_file.owned":
            raise Crash(name)

    write_foreign_lines(host)
    async with host.running():
        with pytest.raises(Crash):
            await host.agent(crash).converge(FIRST)
        with host.paths.wwids.open("ab") as file:
            file.write(f"/{A}/\n".encode())
        await host.agent().recover()
        await host.converge(FIRST)
        assert (await host.remembered()).owned.keys() == {B, E}
        await host.converge(EMPTY)
        assert host.active == sorted([A, C, HAND])


async def test_two_files_are_removed_and_one_comes_back(host: RestartableHost) -> None:
    async with host.running():
        await host.converge(SECOND)
        assert sorted(host.files()) == [MAIN_DROP_IN, OVERRIDES_DROP_IN]
        await host.converge(FIRST)
        assert sorted(host.files()) == [MAIN_DROP_IN]
        assert (await host.converge(EMPTY)).state is ApplyState.IN_SYNC
        assert host.files() == {}

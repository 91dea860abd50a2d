"""A node reaches the same maps whether it applies edits one by one or in batches."""

import asyncio
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from apply.cells.apply_outcome import ApplyState
from apply.config.model import Lun
from apply.files.allow_list import WWIDS_FILE_HEADER
from apply.reconcile.desired import DesiredState
from tests.apply.reconcile.restartable_host import HAND, IMPATIENT, A, B, C, Crash, RestartableHost, desired, dying_at

LunSettings = tuple[str | None, str | None]
"""The alias and the `no_path_retry` of a LUN."""
Configuration = Mapping[str, LunSettings]

CONFIGURATIONS = st.dictionaries(
    st.sampled_from([A, B, C]), st.tuples(st.sampled_from(["x", "y", "z", None]), st.sampled_from([None, "5", "fail"]))
).map(lambda luns: {wwid: (None if _is_duplicate(luns, wwid) else alias, retry) for wwid, (alias, retry) in luns.items()})


def _is_duplicate(luns: Configuration, wwid: str) -> bool:
    return any(other < wwid and luns[other][0] == luns[wwid][0] for other in luns)


def wanted(configuration: Configuration) -> DesiredState:
    luns = [Lun(wwid, alias, options={"no_path_retry": retry} if retry else {}) for wwid, (alias, retry) in configuration.items()]
    return desired(*luns, digest=str(sorted(configuration.items())))


async def maps_after(root: Path, release: str, configurations: Sequence[Configuration]) -> tuple[list[str], list[str]]:
    """Apply each configuration once, and return the maps and the allow-list."""
    host = RestartableHost(root)
    host.timing = IMPATIENT
    host.paths.wwids.write_bytes(WWIDS_FILE_HEADER)
    host.luns.write_text(f'release = "{release}"\n{host.luns.read_text()}')
    async with host.running():
        for configuration in configurations:
            outcome = await host.converge(wanted(configuration))
            assert (outcome.state, outcome.errors, outcome.notes) == (ApplyState.IN_SYNC, (), ())
            assert await host.names() == {wwid: alias or wwid for wwid, (alias, _) in configuration.items()}
        return sorted((await host.client.ask('show maps raw format "%w %n %Q %f"')).splitlines()), host.active


@pytest.mark.slow
@settings(max_examples=max(1, settings().max_examples // 4), deadline=None)
@given(st.lists(st.tuples(CONFIGURATIONS, st.booleans()), min_size=1, max_size=3), CONFIGURATIONS, st.sampled_from(["0.9.4", "0.11.1"]))
@example([({A: ("x", None)}, True), ({}, False)], {B: ("x", None)}, "0.11.1")
@example([({A: ("x", "5")}, True), ({A: ("y", "5")}, False)], {A: ("y", None), B: ("x", "5")}, "0.9.4")
@example([({A: ("x", None), B: ("y", "5")}, True), ({B: ("y", "5")}, False)], {B: ("x", None), C: ("y", None)}, "0.9.4")
def test_the_maps_do_not_depend_on_how_edits_are_batched(
    steps: list[tuple[Configuration, bool]], last: Configuration, release: str
) -> None:
    with tempfile.TemporaryDirectory() as directory:
        one_by_one = asyncio.run(maps_after(Path(directory) / "a", release, [*(step for step, _ in steps), last]))
        batched = asyncio.run(maps_after(Path(directory) / "b", release, [*(step for step, applied in steps if applied), last]))
    assert batched == one_by_one


@pytest.mark.anyio
@pytest.mark.parametrize("saw_the_removal", [False, True])
async def test_an_alias_is_refused_only_while_its_old_map_is_in_use(tmp_path: Path, saw_the_removal: bool) -> None:
    host, replaced = RestartableHost(tmp_path / "h"), desired(Lun(B, "x"), Lun(HAND), digest="d3")
    async with host.running():
        await host.converge(desired(Lun(A, "x"), Lun(HAND)))
        host.used[A] = "mounted on /srv"
        if saw_the_removal:
            await host.converge(desired(Lun(HAND), digest="d2"))
        (error,) = (await host.converge(replaced)).errors
        assert (error.code, host.reconfigures, await host.names()) == ("alias-conflict", 0, {A: "x", HAND: HAND})
        assert "in use: mounted on /srv" in error.message
        host.used.clear()
        assert ((await host.converge(replaced)).state, await host.names()) == (ApplyState.IN_SYNC, {B: "x", HAND: HAND})


@pytest.mark.anyio
@pytest.mark.parametrize("point", ["apply.files.allow_list_file.appended", "apply.installed", "apply.reconfigured", "apply.pruned"])
async def test_an_interrupted_replacement_is_completed(tmp_path: Path, point: str) -> None:
    host, replaced = RestartableHost(tmp_path / "h"), desired(Lun(B, "x"), digest="d2")
    async with host.running():
        await host.converge(desired(Lun(A, "x")))
        with pytest.raises(Crash):
            await host.agent(dying_at(point)).converge(replaced)
        assert ((await host.converge(replaced)).state, await host.names()) == (ApplyState.IN_SYNC, {B: "x"})


@pytest.mark.anyio
@pytest.mark.parametrize("lines", ["", f"/{A}/\n"])
async def test_an_alias_from_an_interrupted_apply_can_be_given_to_another_lun(tmp_path: Path, lines: str) -> None:
    host, replaced = RestartableHost(tmp_path / "h"), desired(Lun(B, "x"), digest="d3")
    host.paths.wwids.write_bytes(WWIDS_FILE_HEADER + lines.encode())
    async with host.running():
        await host.converge(desired(Lun(B)))
        with pytest.raises(Crash):
            await host.agent(dying_at("apply.reconfigured")).converge(desired(Lun(A, "x"), Lun(B), digest="d2"))
        with pytest.raises(Crash):
            await host.agent(dying_at("apply.installed")).converge(desired(Lun(B)))
        host.used[A] = "mounted on /srv"
        assert "in use: mounted on /srv" in (await host.converge(replaced)).errors[0].message
        host.used.clear()
        assert ((await host.converge(replaced)).state, (await host.names())[B]) == (ApplyState.IN_SYNC, "x")

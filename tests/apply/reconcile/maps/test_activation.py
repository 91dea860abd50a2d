"""Applies on a simulated multipathd, while another node has a thin pool on one LUN active."""

import pytest

from apply.cells.apply_outcome import ApplyState
from apply.config.model import Lun
from apply.multipathd.control import ReconfigureFailed
from apply.reconcile.steps import ReconcileSteps
from tests.apply.volumes.activation.peers import DANGER, DOUBT, HARMLESS, guard_for

pytestmark = pytest.mark.anyio

A = "360014050000000000000000000000001"
B = A[:-1] + "2"
LUNS = (Lun(A, alias="a"), Lun(B, alias="b"))
RENAMED = (Lun(A, alias="a2"), Lun(B, alias="b2"))


@pytest.fixture
async def host(old_host):
    """Yield a running host that sees two LUNs, and has no map."""
    old_host.write("10-local.conf", 'defaults {\n\tfind_multipaths "strict"\n}\n')
    old_host.visible(A, B)
    async with old_host.running():
        yield old_host


def risks(outcome):
    return [note.wwid for note in outcome.notes if note.code == "activation-risk"]


@pytest.mark.parametrize("activation", [DANGER, DOUBT])
async def test_only_that_rename_waits_even_if_the_admin_applies_now(host, activation):
    await host.converge(*LUNS)
    host.activation = guard_for(A, activation)
    for force in (False, True):
        outcome = await host.converge(*RENAMED, force=force)
        assert (outcome.state, await host.names()) == (ApplyState.IN_SYNC, {A: "a", B: "b2"})
        assert "san/pool (active on n1)" in outcome.kept[A].reason and not risks(outcome)
    host.activation = guard_for(A, HARMLESS)
    await host.converge(*RENAMED, force=True)
    assert await host.names() == {A: "a2", B: "b2"}


async def test_a_removed_lun_loses_its_map_without_a_rename(host):
    await host.converge(*LUNS)
    host.activation = guard_for(A, DANGER)
    for _ in range(2):
        assert (await host.converge(RENAMED[1])).state is ApplyState.IN_SYNC
        assert (await host.names(), host.renamed) == ({B: "b2"}, [("b", "b2")])
    await host.converge(Lun(B, alias="a"))
    assert await host.names() == {B: "a"}


@pytest.mark.parametrize(("activation", "names"), [(DANGER, {B: "b"}), (DOUBT, {A: "a", B: "b"})])
async def test_a_new_map_waits_only_for_a_proven_danger(host, activation, names):
    host.activation = guard_for(A, activation)
    outcome = await host.converge(*LUNS)
    assert await host.names() == names
    assert all('["root"]' in error.hint for error in outcome.errors)


async def test_no_reconfigure_restores_a_missing_map(host):
    await host.converge(*LUNS)
    await host.client.ask("del map a")
    host.activation = guard_for(A, DANGER, map_name="")
    await host.converge(LUNS[0], RENAMED[1])
    assert await host.names() == {B: "b2"}


async def test_no_apply_carries_out_a_rename_from_the_hosts_own_files(host):
    await host.converge(Lun(A), LUNS[1])
    host.write("20-names.conf", f'multipaths {{\n\tmultipath {{\n\t\twwid "{A}"\n\t\talias "by-hand"\n\t}}\n}}\n')
    host.activation = guard_for(A, DANGER)
    [error] = (await host.converge(Lun(A), RENAMED[1])).errors
    assert "san/pool" in error.message and await host.names() == {A: A, B: "b"}


async def test_no_apply_grows_the_map_after_a_rescan(host):
    await host.converge(*LUNS)
    host.luns.write_text(host.luns.read_text().replace("67108864", "134217728"))
    host.activation = guard_for(A, DANGER)
    [error] = (await host.converge(*LUNS, polling_interval="7")).errors
    assert (error.code, error.wwid, host.reconfigures) == ("map-at-risk", A, 0)
    host.activation = guard_for(A, DOUBT)
    assert (await host.converge(*LUNS, polling_interval="7")).state is ApplyState.IN_SYNC


async def test_a_rollback_goes_on_and_names_the_risk(host, monkeypatch):
    await host.converge(*LUNS)
    host.activation = guard_for(A, HARMLESS)

    async def fail(*_, **__):
        object.__setattr__(host.activation, "inspect", guard_for(A, DANGER).inspect)
        raise ReconfigureFailed("the daemon rejects the files")

    monkeypatch.setattr(ReconcileSteps, "read_back", fail)
    outcome = await host.converge(*RENAMED)
    assert (await host.names(), risks(outcome)) == ({A: "a", B: "b"}, [A])


async def test_a_map_without_paths_names_the_risk_of_their_return(host):
    await host.converge(*LUNS)
    host.activation = guard_for(A, DANGER)
    host.visible(A, B, dead=[A, B])
    assert risks(await host.converge(*LUNS)) == [A]

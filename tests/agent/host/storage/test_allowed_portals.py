"""The portals that a node may log in to, based on the edit's author, earlier approvals and the admin's settings."""

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from click.testing import CliRunner

from agent.base.settings.file import check_settings
from agent.base.statedir.bootstrap import init_cluster
from agent.cli.root import root
from agent.cluster.view.config_view import ConfigView
from agent.edits.write_errors import EditRejected
from agent.edits.writer import ExpectedDigests
from agent.host.storage import allowed_portals
from agent.host.storage.allowed_portals import AllowedPortals
from agent.host.storage.iscsi_logins import IscsiLogins
from apply.config.expected_portals import target_of
from apply.config.login_portals import PORTAL_PREFIX, PortalPolicy
from scripts.cluster.seed_database import seed_database
from scripts.memory_records import MemoryRecords
from store.errors import PathmeshError, UnavailableError
from store.replica.auth.members import Role
from store.replica.auth.unconfirmed_revocations import CONFIRMATION_KEY, CONFIRMATION_VALUE
from tests.support.edits import Story
from tests.support.nodes import LiveNode, make_settings
from tests.support.stand_ins import make_writer

IQN = "iqn.2001-05.com.example:a"
ONE, TWO, THREE = (f"127.0.0.{number}:3260" for number in (1, 2, 3))


def storage(*portals: str, **more: str) -> dict[str, Any]:
    return {"storage/tgt": {"type": "iscsi", "target": IQN, "portals": ",".join(portals), "login": "yes", **more}}


class Site:
    """An admin node and an editor node. Portals are checked on the admin, which has all edits if `caught_up` is true."""

    def __init__(self, cluster: Any) -> None:
        self.cluster, self.records, self.caught_up = cluster, MemoryRecords(), True
        self.start()

    def start(self) -> None:
        node = self.cluster["admin"]
        self.portals = AllowedPortals((), self.records, node.view, node.engine, self)  # type: ignore[arg-type]

    def hold_reason(self) -> None:
        return None

    async def may_remove(self, _: object) -> bool:
        return self.caught_up

    async def write(self, name: str, changes: Any) -> Any:
        node = self.cluster[name]
        written = await make_writer(node.engine, node.runner, node.view, portals=self.portals.cached).change(changes, ExpectedDigests())
        await self.cluster.converged()
        return written.warnings

    async def allowed(self) -> list[str]:
        found = await self.portals.current()
        return [portal for portal in (ONE, TWO, THREE) if portal in found]


@pytest.fixture
async def site(memory_cluster: Any) -> Site:
    return Site(memory_cluster("admin", "editor", roles={"editor": Role.EDITOR}))


@pytest.mark.anyio
async def test_only_an_editors_new_portal_waits(site: Site) -> None:
    assert await site.allowed() == []
    assert not await site.write("admin", storage(ONE))
    assert await site.allowed() == [ONE]
    [reported] = await site.write("editor", storage(ONE, TWO))
    assert f"admin, editor will not log in to {TWO} " in reported.message and f"`pathmesh storage allow {TWO}`" in reported.hint
    with pytest.raises(PathmeshError):
        await site.cluster["editor"].writer.record({PORTAL_PREFIX + TWO: {"login": "yes"}})
    assert await site.allowed() == [ONE]
    site.start()
    assert await site.allowed() == [ONE]


@pytest.mark.anyio
async def test_an_admins_edit_counts_after_it_was_replaced_and_compacted(site: Site) -> None:
    await site.allowed()
    await site.write("admin", storage(ONE))
    await site.write("editor", storage(ONE, TWO))
    assert await site.allowed() == [ONE]
    await site.write("admin", {"storage/other": storage(THREE)["storage/tgt"]})
    replica = site.cluster["admin"].engine.replica
    replica.apply_compaction(replica.plan_compaction(dict(replica.registers.clock)))
    site.start()
    assert await site.allowed() == [ONE, THREE]


@pytest.mark.anyio
async def test_an_upgrade_keeps_all_portals_allowed(site: Site) -> None:
    site.caught_up = False
    await site.write("editor", storage(ONE))
    assert await site.allowed() == [ONE], "no peer is needed for what is stored"
    await site.write("editor", storage(ONE, TWO))
    site.start()
    assert await site.allowed() == [ONE]
    site.caught_up = True
    assert await site.allowed() == [ONE, TWO]
    await site.write("editor", storage(ONE, TWO, THREE))
    site.start()
    assert await site.allowed() == [ONE, TWO]


@pytest.mark.anyio
async def test_an_unrelated_edit_by_an_admin_allows_no_portal(site: Site) -> None:
    await site.allowed()
    await site.write("editor", storage(ONE))
    with pytest.raises(EditRejected, match=ONE):
        await site.write("admin", storage(ONE, nodes="admin"))
    await site.write("admin", storage(ONE, disable="1"))
    await site.write("admin", storage(ONE, login="no"))
    assert await site.allowed() == []


@pytest.mark.anyio
async def test_the_note_is_bounded_and_waits_for_room(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    async def full(*_: object) -> None:
        raise UnavailableError("the disk is full", code="disk-full")

    with monkeypatch.context() as patch:
        patch.setattr(site.records, "change", full)
        await site.write("admin", storage(ONE))
        await site.write("admin", storage(TWO))
        assert await site.allowed() == [ONE, TWO]
    monkeypatch.setattr(allowed_portals, "limit", lambda _: 1)
    assert await site.allowed() == [TWO]
    assert await site.records.load("iscsi.portals") == {"started": b"", "whole": b"", TWO: b""}


@pytest.mark.anyio
async def test_a_removal_warns_about_what_remains(site: Site) -> None:
    await site.write("admin", storage(ONE, TWO, nodes="editor") | {"storage/other": storage(TWO)["storage/tgt"]})
    [reported] = await site.write("admin", {"storage/tgt": None})
    assert reported.code == "sessions-stay" and reported.message.endswith(f"{IQN} at {ONE} remain on editor")
    assert f"iscsiadm -m node -T {IQN} -p {ONE} --logout" in reported.hint and "-o delete" in reported.hint


@pytest.mark.slow
def test_doctor_names_the_command_that_allows_it(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    with LiveNode(settings) as node:
        node.run(node.node.host.portals.current())

    async def plant() -> None:
        async with seed_database(settings, 1_700_000_000.0) as planted:
            planted.join("n2", Role.EDITOR)
            planted.write({"n2": storage(ONE)})

    def allowed_after(*words: str, status: int = 0) -> bool:
        result = CliRunner().invoke(root, ["--socket", str(settings.api.socket), "storage", *words])
        assert result.exit_code == status, result.output
        return ONE in node.run(node.node.host.portals.current())

    asyncio.run(plant())
    with LiveNode(settings) as node:
        tgt = node.call(lambda: node.node.view.config.model.storages["tgt"])
        node.observe(IscsiLogins(asyncio.Event(), float).cell(tgt, target_of(tgt), {}, 1.0))
        [found] = [each for each in node.get("/v1/doctor")["findings"] if each["code"] == "portal-not-allowed"]
        assert found["nodes"] == ["n1"] and f"pathmesh storage allow {ONE}" in found["hint"]
        assert not allowed_after("allow", ONE, "--dry-run")
        assert not allowed_after("allow", ONE, "array.example", status=1)
        assert not allowed_after("set", "tgt", "nodes=n1", status=1)
        assert allowed_after("allow", "127.0.0.1", "::1")
        assert allowed_after("set", "tgt", "nodes=n1")
        assert not allowed_after("allow", "--revoke", ONE)
        assert not allowed_after("set", "tgt", "nodes=n1,n2")
        assert PORTAL_PREFIX + ONE in str(node.get("/v1/history"))


def test_the_networks_in_the_settings_take_precedence(tmp_path: Path) -> None:
    file = tmp_path / "pathmesh.toml"
    file.write_text('[multipath]\niscsi_portals = ["127.0.0.0/31", "::1"]\n')
    allowed = PortalPolicy(check_settings(file)[0].multipath.iscsi_portals, {ONE: False})
    assert [portal in allowed for portal in (ONE, "[::1]:860", TWO)] == [True, True, False]
    for wrong in ('"127.0.0.1"', "[5]", '["127.0.0.1/8"]', f'["{ONE}"]'):
        file.write_text(f"[multipath]\niscsi_portals = {wrong}\n")
        assert [fault.key for fault in check_settings(file)[1]] == ["multipath.iscsi_portals"]


@pytest.mark.anyio
async def test_a_portal_is_disallowed_once_the_revocation_of_its_edit_is_confirmed():
    s = Story(t="admin")
    replica = s.replica()

    async def nothing(*_):
        return False

    view = SimpleNamespace(prepare_config=nothing, config=ConfigView(replica.registers, (), {}))
    portals = AllowedPortals(
        (), MemoryRecords(), view, SimpleNamespace(replica=replica), SimpleNamespace(hold_reason=lambda: None, may_remove=nothing)
    )
    named, evicted = s.write("t", storage(ONE)), s.end("f", "t")
    for signed, allowed in ((named, True), (evicted, True), (s.write("f", {CONFIRMATION_KEY: CONFIRMATION_VALUE}, named, evicted), False)):
        replica.commit(signed)
        view.config = ConfigView(replica.registers, (), {})
        assert (ONE in await portals.current()) is allowed

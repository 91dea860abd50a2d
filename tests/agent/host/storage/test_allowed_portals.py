"""The portals that a node may log in to, based on the edit's author, earlier approvals and the admin's settings."""

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from click.testing import CliRunner

from agent.base.settings.file import check_settings
from agent.base.statedir.bootstrap import init_cluster
from agent.base.statedir.recovery import open_state
from agent.cli.root import root
from agent.cluster.view.config_view import ConfigView
from agent.edits.trial_writes import TrialRequest
from agent.edits.write_errors import EditRejected
from agent.edits.writer import ExpectedDigests
from agent.host.storage import allowed_portals
from agent.host.storage.allowed_portals import AllowedPortals
from agent.host.storage.iscsi_logins import IscsiLogins
from apply.config.expected_portals import target_of
from apply.config.login_portals import IMPORT_COMPLETE, IMPORT_STARTED, PORTAL_PREFIX, PORTAL_RECORD_KIND, PortalPolicy, revocation_warnings
from scripts.cluster.seed_database import seed_database
from scripts.memory_records import MemoryRecords
from store.database.sqlite import DATABASE_FILE_NAME
from store.errors import PathmeshError, UnavailableError
from store.replica.auth.members import Role
from store.replica.auth.unconfirmed_revocations import CONFIRMATION_KEY, CONFIRMATION_VALUE
from store.replica.feature_level import LEVEL_KEY, TRIALS_LEVEL, level_value
from tests.support.edits import Story
from tests.support.nodes import LiveNode, make_settings, plant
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


def as_new_node(site: Site) -> None:
    """Compact the log, and start again with the records of a new database."""
    replica = site.cluster["admin"].engine.replica
    replica.apply_compaction(replica.plan_compaction(dict(replica.registers.clock)))
    site.records = MemoryRecords()
    site.start()
    site.portals._recorded |= {IMPORT_STARTED, IMPORT_COMPLETE}


@pytest.mark.anyio
async def test_a_new_node_allows_only_what_an_admin_has_named(site: Site) -> None:
    await site.write("admin", storage(ONE))
    await site.write("editor", storage(ONE, TWO))
    await site.cluster["admin"].writer.record({"storage/old": storage(THREE)["storage/tgt"]})  # without an approval
    as_new_node(site)
    assert await site.allowed() == [ONE, THREE]


@pytest.mark.anyio
async def test_only_a_newly_named_portal_gets_an_approval(site: Site) -> None:
    admin = site.cluster["admin"]
    await site.write("editor", storage(ONE))
    await admin.writer.record({PORTAL_PREFIX + TWO: {"login": "no"}})
    assert await site.allowed() == [ONE], "the import of an upgrade"
    await site.write("admin", {"storage/off": storage("127.0.0.4:3260", disable="1")["storage/tgt"]})
    written = await admin.writer.change(storage(ONE, TWO, THREE), ExpectedDigests())
    site.start()
    assert (await site.portals.current()).decided == {TWO: False, THREE: True}
    assert [list(admin.engine.replica.signed(dot).edit.changes) for dot in written.edits] == [["storage/tgt"]], "it can be reverted"


@pytest.mark.anyio
@pytest.mark.parametrize("order", [("yes", "no"), ("no", "yes")])
async def test_a_concurrent_approval_does_not_undo_a_revocation(order: tuple[str, str]) -> None:
    s = Story(t="admin")
    replica = s.replica()
    for signed in [s.write(name, {PORTAL_PREFIX + ONE: {"login": value}}) for name, value in zip("ft", order, strict=True)]:
        replica.commit(signed)
    assert ONE not in await portals_of(replica).current()


@pytest.mark.anyio
async def test_the_end_of_a_trial_allows_no_portal(site: Site) -> None:
    await site.allowed()
    await site.write("editor", storage(ONE))
    await site.cluster["admin"].writer.record({LEVEL_KEY: level_value(TRIALS_LEVEL)})
    await site.cluster.converged()
    trial = TrialRequest(["editor"], 60)
    await site.cluster["editor"].writer.change(storage(ONE, comment="tried"), ExpectedDigests(), trial=trial)
    await site.cluster.converged()
    await site.cluster["admin"].writer.end_trial(None, abort=True)
    assert await site.allowed() == []
    assert not site.portals._storages_written_by_admins()
    as_new_node(site)
    assert await site.allowed() == []


@pytest.mark.slow
def test_a_new_database_imports_no_portal(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")

    async def markers() -> set[str]:
        state = await open_state(settings)
        found = await state.database.load_records(PORTAL_RECORD_KIND)
        await state.database.change_records(PORTAL_RECORD_KIND, {}, found)
        await state.database.close()
        return set(found)

    assert asyncio.run(markers()) == {IMPORT_STARTED, IMPORT_COMPLETE}
    plant(settings, {"n2": {"ack/x": {"n": "1"}}})
    assert asyncio.run(markers()) == set(), "a database from before the approvals keeps its import"
    (settings.node.state_dir / DATABASE_FILE_NAME).unlink()
    assert asyncio.run(markers()) == {IMPORT_STARTED, IMPORT_COMPLETE}


@pytest.mark.slow
def test_doctor_lists_the_portals_without_a_stored_approval(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    plant(settings, {"n1": storage(ONE, TWO)})

    def hints() -> list[str]:
        node.run(node.node.host.portals.current())
        return [each["hint"] for each in node.get("/v1/doctor").get("recommendations", ()) if each["code"] == "approval-not-stored"]

    with LiveNode(settings) as node:
        [hint] = hints()
        assert f"`pathmesh storage allow {ONE} {TWO}`" in hint
        assert node.ask("POST", "/v1/portals/allow", {"portals": [ONE, TWO]}).status == 200
        node.call(node.node.dispatcher.flush)
        assert hints() == []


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

    async def plant_editor() -> None:
        async with seed_database(settings, 1_700_000_000.0) as planted:
            planted.join("n2", Role.EDITOR)
            planted.write({"n2": storage(ONE)})

    def allowed_after(*words: str, status: int = 0) -> bool:
        result = CliRunner().invoke(root, ["--socket", str(settings.api.socket), "storage", *words])
        assert result.exit_code == status, result.output
        return ONE in node.run(node.node.host.portals.current())

    asyncio.run(plant_editor())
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


PAIR = "nqn.a@127.0.0.1:4420"


@pytest.mark.parametrize(
    ("revoked", "decided", "message"),
    [
        ([ONE], {}, f"{ONE} was not allowed, and NVMe/TCP connects remain allowed for {PAIR}"),
        (["nqn.typo@127.0.0.1:4420"], {}, f"nqn.typo@127.0.0.1:4420 was not allowed, and NVMe/TCP connects remain allowed for {PAIR}"),
        ([ONE], {ONE: False, "127.0.0.1:3261": True}, f"NVMe/TCP connects remain allowed for {PAIR}"),
        ([TWO], {}, f"{TWO} was not allowed"),
        ([THREE], {}, None),
        ([ONE, PAIR], {ONE: True}, None),
        ([ONE], {ONE: True, PAIR: False}, None),
        ([PAIR], {"nqn.b@127.0.0.1:4420": True}, None),
    ],
)
def test_a_revocation_that_may_miss_its_aim_is_a_warning(revoked: list[str], decided: dict[str, bool], message: str | None) -> None:
    warnings = revocation_warnings(revoked, PortalPolicy(decided={PAIR: True} | decided, noted={THREE}))
    assert [warning["message"] for warning in warnings] == ([message] if message else [])


def test_revoking_an_address_prints_the_command_for_its_subsystems(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")

    def allow(*words: str) -> str:
        result = CliRunner().invoke(root, ["--socket", str(settings.api.socket), "storage", "allow", *words])
        assert result.exit_code == 0, result.output
        return result.output

    with LiveNode(settings) as node:
        node.run(node.node.host.portals.current())
        assert "warning" not in allow(PAIR)
        assert f"`pathmesh storage allow --revoke {PAIR}`" in allow("--revoke", "127.0.0.1")
        assert node.run(node.node.host.portals.current()).decided == {ONE: False, PAIR: True}


def test_the_networks_in_the_settings_take_precedence(tmp_path: Path) -> None:
    file = tmp_path / "pathmesh.toml"
    file.write_text('[multipath]\niscsi_portals = ["127.0.0.0/31", "::1"]\n')
    allowed = PortalPolicy(check_settings(file)[0].multipath.iscsi_portals, {ONE: False})
    assert [portal in allowed for portal in (ONE, "[::1]:860", TWO)] == [True, True, False]
    for wrong in ('"127.0.0.1"', "[5]", '["127.0.0.1/8"]', f'["{ONE}"]'):
        file.write_text(f"[multipath]\niscsi_portals = {wrong}\n")
        assert [fault.key for fault in check_settings(file)[1]] == ["multipath.iscsi_portals"]


def portals_of(replica):
    async def nothing(*_):
        return False

    view = SimpleNamespace(prepare_config=nothing, config=ConfigView(replica.registers, (), {}))
    return AllowedPortals(
        (), MemoryRecords(), view, SimpleNamespace(replica=replica), SimpleNamespace(hold_reason=lambda: None, may_remove=nothing)
    )


@pytest.mark.anyio
async def test_a_portal_is_disallowed_once_the_revocation_of_its_edit_is_confirmed():
    s = Story(t="admin")
    replica = s.replica()
    portals = portals_of(replica)
    named, evicted = s.write("t", storage(ONE)), s.end("f", "t")
    for signed, allowed in ((named, True), (evicted, True), (s.write("f", {CONFIRMATION_KEY: CONFIRMATION_VALUE}, named, evicted), False)):
        replica.commit(signed)
        portals._view.config = ConfigView(replica.registers, (), {})
        assert (ONE in await portals.current()) is allowed


@pytest.mark.anyio
async def test_a_pair_counts_as_revoked_after_a_decision_or_the_eviction_of_its_admin():
    by_evicted, by_both, withdrawn = (f"nqn.2001-05.com.example:a@127.0.0.{number}:4420" for number in (1, 2, 3))
    s = Story(t="admin")
    replica = s.replica()
    allowed = s.write("t", {PORTAL_PREFIX + pair: {"login": "yes"} for pair in (by_evicted, by_both)})
    decided = s.write("f", {PORTAL_PREFIX + by_both: {"login": "yes"}, PORTAL_PREFIX + withdrawn: {"login": "no"}})
    evicted = s.end("f", "t")
    for signed in (allowed, decided, evicted):
        replica.commit(signed)
    assert portals_of(replica).revoked() == {withdrawn, by_evicted}

"""Leaving the cluster: waiting for peers, the operations that remain possible, and leaving while unreachable."""

import asyncio
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from agent.features.membership.leave import DEPARTED_META_KEY, Departure
from scripts.golden.sample_members import sample_member
from store.errors import PathmeshError, UnavailableError
from store.replica.auth.members import MEMBER_PREFIX, MemberState, Role, member_value
from tests.support.stand_ins import submit_edit
from tests.support.waiting import until

pytestmark = pytest.mark.anyio


class Leaver:
    """One node of an in-memory cluster, with a `Departure` and fakes for its dependencies."""

    def __init__(self, node: Any, *, done: bool = False) -> None:
        self.node = node
        self.meta: dict[str, bytes] = {}
        self.purges: list[str] = []
        host = SimpleNamespace(monitor_only=False, apply_loop=SimpleNamespace(purge=self._purge, cancel_purge=self._cancel_purge))
        database = SimpleNamespace(put_meta=self._put_meta)
        self.departure = Departure(node.engine, node.runner, node.writer, host, database, done=done)  # type: ignore[arg-type]
        self.task = asyncio.create_task(self.departure.run())

    async def _purge(self) -> dict[str, Any]:
        self.purges.append("purge")
        return {"state": "in-sync"}

    async def _cancel_purge(self) -> None:
        self.purges.append("keep")

    async def _put_meta(self, values: dict[str, bytes]) -> None:
        self.meta |= values

    async def leave(self, **more: Any) -> dict[str, Any]:
        """Request to leave, and forward the published changes to the departure as the daemon does."""
        asked = asyncio.create_task(self.departure.leave(**{"purge": False, "wait_seconds": 5, "reason": ""} | more))
        seen = 0
        while not asked.done():
            for change in self.node.published[seen:]:
                seen += 1
                self.departure.on_change(change)
            await asyncio.sleep(0.01)
        return await asked

    async def end(self) -> None:
        self.task.cancel()
        await asyncio.wait([self.task])


@pytest.fixture
async def leaver(memory_cluster: Any) -> Any:
    made: list[Leaver] = []

    def make(node: Any, **more: Any) -> Leaver:
        made.append(Leaver(node, **more))
        return made[-1]

    yield make
    for each in made:
        await each.end()


async def tick_forever(cluster: Any) -> None:
    while True:
        for node in cluster.nodes.values():
            node.tick()
        await asyncio.sleep(0.02)


@pytest.fixture
async def three(memory_cluster: Any) -> Any:
    cluster = memory_cluster("n1", "n2", "n3", roles={"n2": Role.EDITOR, "n3": Role.OBSERVER})
    task = asyncio.create_task(tick_forever(cluster))
    nodes = cluster.nodes.values()
    await until(
        "all peers are connected", lambda: all(p.open and p.stable_clock is not None for n in nodes for p in n.engine.peers.values())
    )
    yield cluster
    task.cancel()
    await asyncio.wait([task])


@pytest.mark.parametrize("name", ["n1", "n2", "n3"])
async def test_any_role_may_leave_and_waits_for_peers_to_confirm(three: Any, leaver: Any, name: str) -> None:
    if name == "n1":
        await three["n1"].writer.record({MEMBER_PREFIX + "n4": member_value(sample_member("n4", Role.ADMIN))})
    leaving = leaver(three[name])
    answer = await leaving.leave(reason="sold")
    others = {"n1", "n2", "n3"} - {name}
    assert answer["left"] == name and set(answer["known_by"]) <= others and answer["known_by"]
    assert not answer["warnings"]
    for other in others:
        await until("the others know", lambda other=other: three[other].members.status_of(name, 0) == "left")
    assert leaving.meta == {DEPARTED_META_KEY: b"1"} and leaving.node.log.edits[-1].edit.reason == "sold"
    with pytest.raises(PathmeshError) as caught:
        await submit_edit(three[name].runner, {"ack/x": {"n": "1"}})
    assert caught.value.code == "left"


async def test_leaving_preserves_fields_registered_by_a_later_version(three: Any, leaver: Any) -> None:
    before = dict(three["n2"].engine.replica.registers.value(MEMBER_PREFIX + "n2"))
    await three["n1"].writer.record({MEMBER_PREFIX + "n2": before | {"rack": "b2"}})
    await until("n2 knows", lambda: three["n2"].engine.member.more == (("rack", "b2"),))
    await leaver(three["n2"]).leave()
    assert three["n2"].engine.replica.registers.value(MEMBER_PREFIX + "n2") == before | {"rack": "b2", "state": "left"}


async def test_a_dry_run_writes_nothing(three: Any, leaver: Any) -> None:
    answer = await leaver(three["n2"]).leave(dry_run=True, purge=True)
    assert answer["dry_run"] and not three["n2"].log.edits


@pytest.mark.parametrize("dry_run", [True, False])
async def test_the_only_admin_cannot_leave_before_the_others(three: Any, leaver: Any, dry_run: bool) -> None:
    leaving = leaver(three["n1"])
    with pytest.raises(PathmeshError) as caught:
        await leaving.leave(dry_run=dry_run, purge=True)
    assert caught.value.code == "last-admin" and "`pathmesh token create --role admin`" in caught.value.hint
    assert not leaving.purges and not three["n1"].log.edits
    for name in ("n2", "n3"):
        await leaver(three[name]).leave()
    await until("n1 knows", lambda: len(three["n1"].engine.replica.registry.active) == 1)
    assert (await leaving.leave(dry_run=dry_run))["left"] == "n1"


@pytest.mark.parametrize("is_reachable", [True, False])
async def test_the_last_admins_that_leave_together_show_the_recovery(memory_cluster: Any, leaver: Any, is_reachable: bool) -> None:
    cluster = memory_cluster("n1", "n2", "n3", roles={"n2": Role.ADMIN, "n3": Role.EDITOR})
    ticks = asyncio.create_task(tick_forever(cluster))
    peers = [node.engine.peers for node in cluster.nodes.values()]
    await until("all peers are connected", lambda: all(p.open and p.stable_clock is not None for each in peers for p in each.values()))
    admins = [leaver(cluster[name]) for name in ("n1", "n2")]
    for admin in () if is_reachable else admins:
        cluster.network.cut(admin.node.key, cluster["n3"].key)
    answers = await asyncio.gather(*(admin.leave(wait_seconds=5 if is_reachable else 1) for admin in admins), return_exceptions=True)
    ticks.cancel()
    await asyncio.wait([ticks])
    for answer in answers:
        step = answer.hint if isinstance(answer, PathmeshError) else " ".join(answer["warnings"])
        assert "No admin node remains for n3" in step and "node promote" in step and "node retire" not in step, answers


async def test_a_purge_is_cancelled_if_the_node_cannot_leave(three: Any, leaver: Any) -> None:
    node = three["n2"]
    node.log.broken = "the disk is full"
    leaving = leaver(node)
    with pytest.raises(PathmeshError) as caught:
        await leaving.leave(purge=True)
    assert caught.value.code == "storage-failed" and leaving.purges == ["purge", "keep"]
    node.log.broken = ""
    assert (await leaving.leave(purge=True))["purged"] == {"state": "in-sync"}


async def test_leaving_while_no_peer_is_reachable(three: Any, leaver: Any) -> None:
    for other in ("n1", "n3"):
        three.network.cut(three["n2"].key, three[other].key)
    leaving = leaver(three["n2"])
    with pytest.raises(UnavailableError) as caught:
        await leaving.leave(wait_seconds=0.2)
    assert caught.value.code == "leave-unheard" and "node retire n2" in caught.value.hint
    assert leaving.departure.left and leaving.meta == {}, "the node has left and informs its peers as soon as possible"


async def test_a_node_whose_departure_is_confirmed_starts_passive(three: Any, leaver: Any) -> None:
    await leaver(three["n3"]).leave()
    again = leaver(three["n3"], done=True)
    assert (await again.leave())["left"] == "n3", "a repeated request returns immediately"


@pytest.mark.parametrize(("state", "code"), [(MemberState.RETIRED, "retired"), (None, "joining")])
async def test_a_non_member_cannot_leave(
    three: Any, leaver: Any, monkeypatch: pytest.MonkeyPatch, state: MemberState | None, code: str
) -> None:
    member = three["n2"].engine.member
    found = msgspec.structs.replace(member, state=state) if state is not None else None
    monkeypatch.setattr(type(three["n2"].engine), "member", property(lambda _: found))
    with pytest.raises(PathmeshError) as caught:
        await leaver(three["n2"]).leave()
    assert caught.value.code == code

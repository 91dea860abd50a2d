"""Member management, and the sponsor's handling of join requests."""

import secrets
from typing import Any

import msgspec
import pytest

from gossip.join.messages import JoinCode, JoinRequest
from gossip.join.token_text import TokenCode
from gossip.join.tokens import JoinToken
from gossip.peers.failure_detector import PeerStatus
from gossip.runner import boottime_ms
from gossip.wire.codec import VERSION_MAX, VERSION_MIN
from gossip.wire.keys import NodeKeys
from store.errors import PathmeshError, UsageError
from store.replica.auth.members import MEMBER_PREFIX, MemberState, Role
from store.replica.feature_level import LEVEL_KEY, MAX_LEVEL, level_value
from tests.support.waiting import until

pytestmark = pytest.mark.anyio


async def token(node: Any, **more: Any) -> JoinToken:
    made = await node.members.create_token(more.get("role", "editor"), more.get("uses", 1), more.get("ttl_seconds", 60))
    return JoinToken.parse(made["token"])


def request(token: JoinToken, name: str = "n9", **more: Any) -> JoinRequest:
    keys = NodeKeys.generate()
    values = {
        "version_min": VERSION_MIN,
        "version_max": VERSION_MAX,
        "token_id": token.id,
        "secret": token.secret,
        "name": name,
        "actor": secrets.token_bytes(16),
        "curve_key": keys.mesh_public,
        "signing_key": keys.signing_public,
        "endpoint": "tcp://127.0.0.1:7946",
    }
    return JoinRequest(**values | more)


async def refused(node: Any, asked: JoinRequest) -> PathmeshError:
    before = dict(node.engine.replica.registers.clock)
    with pytest.raises(PathmeshError) as caught:
        await node.members.sponsor(asked)
    assert node.engine.replica.registers.clock == before
    return caught.value


async def test_a_joiner_below_the_clusters_feature_level_is_refused(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    made = await token(node)
    await node.writer.record({LEVEL_KEY: level_value(MAX_LEVEL + 1)})
    fault = await refused(node, request(made, level=MAX_LEVEL))
    assert fault.code == JoinCode.VERSION_MISMATCH and f"level {MAX_LEVEL + 1}" in fault.message
    assert (await node.members.sponsor(request(made, level=MAX_LEVEL + 1))).ok, "and its token is not used up"


async def test_a_joiner_with_a_token_becomes_a_member(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    asked = request(await token(node, role="observer"))
    reply = await node.members.sponsor(asked)
    assert reply.ok and reply.code == JoinCode.OK and reply.sponsor == "n1" and reply.role is Role.OBSERVER
    assert {m.name: m.curve_key for m in reply.members} == {"n1": node.key, "n9": asked.curve_key}
    member = node.engine.replica.registry.by_name["n9"]
    assert (member.actor, member.role, member.state, member.endpoint) == (asked.actor, Role.OBSERVER, MemberState.JOINED, asked.endpoint)
    assert node.log.edits[-1].edit.reason == f"joined with token {asked.token_id}"


async def test_a_joiner_that_lost_the_answer_gets_it_again(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    spent = await token(node)
    asked = request(spent)
    first = await node.members.sponsor(asked)
    edits = len(node.log.edits)
    assert await node.members.sponsor(asked) == first and len(node.log.edits) == edits
    fault = await refused(node, request(spent, "n8"))
    assert fault.code == TokenCode.USED


async def test_a_duplicate_name_does_not_consume_the_token(memory_cluster: Any) -> None:
    node = memory_cluster("n1", "n2")["n1"]
    made = await token(node)
    for name in ("n1", "n2"):
        fault = await refused(node, request(made, name))
        assert fault.code == JoinCode.NAME_TAKEN and name in fault.message
    assert (await node.members.list_tokens())[0]["uses_left"] == 1
    assert (await node.members.sponsor(request(made, "n3"))).ok


async def test_a_retired_name_is_free_again(memory_cluster: Any) -> None:
    node = memory_cluster("n1", "n2")["n1"]
    before = node.engine.replica.registry.by_name["n2"].actor
    await node.endings.remove("n2", evict=False)
    asked = request(await token(node), "n2")
    assert (await node.members.sponsor(asked)).ok
    member = node.engine.replica.registry.by_name["n2"]
    assert member.actor == asked.actor != before and member.active


async def test_a_name_in_another_case_is_the_same_name(memory_cluster: Any) -> None:
    node = memory_cluster("n1", "Db2")["n1"]
    made = await token(node)
    for name, held in (("N1", "n1"), ("dB2", "Db2")):
        fault = await refused(node, request(made, name))
        assert fault.code == JoinCode.NAME_TAKEN and repr(held) in fault.message and repr(name) in fault.message
    await node.endings.remove("Db2", evict=False)
    assert (await node.members.sponsor(request(made, "db2"))).ok


async def test_the_hint_for_a_duplicate_name_depends_on_its_holder(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    node = memory_cluster("n1", "n2")["n1"]
    made = await token(node)
    assert "retire" not in (await refused(node, request(made, "n1"))).hint, "the sponsor itself was not reinstalled"
    for opinion in PeerStatus:
        monkeypatch.setattr(type(node.engine.failure_detector), "status", lambda *_, opinion=opinion: opinion)
        fault = await refused(node, request(made, "n2"))
        assert opinion in fault.message and "pathmesh node retire n2" in fault.hint
        assert ("another name" in fault.hint) == (opinion is PeerStatus.ONLINE)


async def test_a_retired_node_that_asks_again_learns_nothing_about_the_cluster(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    asked = request(await token(node))
    await node.members.sponsor(asked)
    await node.endings.remove("n9", evict=False)
    assert (await refused(node, asked)).code == JoinCode.RETIRED
    await node.members.sponsor(request(await token(node)))  # another node now has its name
    assert (await refused(node, msgspec.structs.replace(asked, name="n8"))).code == JoinCode.RETIRED
    fresh = await token(node)
    for kept in ("actor", "curve_key", "signing_key"):
        assert (await refused(node, request(fresh, "n8", **{kept: getattr(asked, kept)}))).code == JoinCode.RETIRED


async def test_only_the_same_keys_get_the_answer_again(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    asked = request(await token(node, role="observer"))
    await node.members.sponsor(asked)
    other = await token(node, role="admin")
    assert (await refused(node, request(other, actor=asked.actor))).code == JoinCode.NAME_TAKEN
    again = await node.members.sponsor(msgspec.structs.replace(asked, token_id=other.id, secret=other.secret))
    assert again.role is Role.OBSERVER, "the existing role, not that of the second token"


async def test_invalid_requests_are_refused(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    made = await token(node)
    assert (await refused(node, request(made, version_min=VERSION_MAX + 1, version_max=VERSION_MAX + 1))).code == JoinCode.VERSION_MISMATCH
    assert (await refused(node, request(made, "-no-name-"))).code == "bad-name"
    assert (await refused(node, request(made, secret=b"x" * 32))).code == TokenCode.UNKNOWN
    await node.members.revoke_token(made.id)
    assert (await refused(node, request(made))).code == TokenCode.REVOKED


async def test_an_expired_token_is_refused(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    node = memory_cluster("n1")["n1"]
    made = await token(node, ttl_seconds=60)
    later = made.expires + 1.0
    monkeypatch.setattr("agent.features.membership.members.time.time", lambda: later)
    assert (await refused(node, request(made))).code == TokenCode.EXPIRED
    assert [t["state"] for t in await node.members.list_tokens()] == ["expired"]


async def test_only_admins_manage_members(memory_cluster: Any) -> None:
    node = memory_cluster("n1", "n2", roles={"n2": Role.EDITOR})["n2"]
    for attempt in (node.members.create_token("editor", 1, 60), node.endings.remove("n1", evict=False)):
        with pytest.raises(PathmeshError) as caught:
            await attempt
        assert caught.value.code == "forbidden" and "admin" in caught.value.hint


async def test_retiring_is_final_and_validates_its_input(memory_cluster: Any) -> None:
    node = memory_cluster("n1", "n2")["n1"]
    for name, code in (("n9", "not-found"), ("n1", "not-self")):
        with pytest.raises(UsageError) as caught:
            await node.endings.remove(name, evict=False)
        assert caught.value.code == code
    await node.endings.remove("n2", evict=False, dry_run=True)
    assert node.engine.replica.registry.by_name["n2"].active
    await node.endings.remove("n2", evict=False, reason="sold")
    assert node.members.status_of("n2", boottime_ms()) == "retired" and node.log.edits[-1].edit.reason == "sold"
    with pytest.raises(UsageError, match="already"):
        await node.endings.remove("n2", evict=False)


async def test_retiring_preserves_fields_registered_by_a_later_version(memory_cluster: Any) -> None:
    node = memory_cluster("n1", "n2")["n1"]
    value = dict(node.engine.replica.registers.value(MEMBER_PREFIX + "n2")) | {"rack": "b2", "zone": "x"}
    await node.writer.record({MEMBER_PREFIX + "n2": value})
    await node.endings.remove("n2", evict=False)
    assert node.engine.replica.registers.value(MEMBER_PREFIX + "n2") == value | {"state": "retired"}


async def test_an_unknown_role_is_refused(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    with pytest.raises(UsageError, match="observer, editor, admin"):
        await node.members.create_token("king", 1, 60)


async def test_the_description_includes_peer_status_and_age(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    node = cluster["n1"]
    assert node.members.status_of("n9", boottime_ms()) == "left"

    def online() -> bool:
        for each in cluster.nodes.values():
            each.tick()
        return all(m["liveness"] == "online" and m["age_seconds"] is not None for m in node.members.describe())

    await until("both are online", online)
    mine, other = node.members.describe()
    assert (mine["name"], other["name"]) == ("n1", "n2") and mine["actor"] == node.engine.identity.actor.hex()
    assert other["endpoints"] == ["tcp://n2:7946"] and other["role"] == "admin"

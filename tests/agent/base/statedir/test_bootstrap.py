"""Node creation with `init` and `join`, which either complete or leave nothing behind."""

import asyncio
import os
import secrets
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from agent.base.statedir.bootstrap import check_names, init_cluster, join_cluster
from agent.base.statedir.node_identity import decode_node_identity
from agent.base.statedir.watermark import read_watermark
from agent.main import open_agent
from gossip.join.client import build_join_request, request_join
from gossip.join.messages import JoinRequest
from gossip.join.tokens import JoinToken
from gossip.wire.keys import NodeKeys
from scripts.cluster.patience import patient
from store.database.sqlite import Database
from store.errors import PathmeshError, UnavailableError, UsageError
from store.failpoints import FAILPOINTS
from store.replica.auth.authorization import CLUSTER_KEY
from store.replica.edits import decode_edit
from store.replica.feature_level import LEVEL_KEY, MAX_LEVEL, level_value
from tests.support.nodes import LiveNode, make_settings


def load_database(settings: Any) -> Any:
    """Load the full contents of the node's database."""

    async def load() -> Any:
        database = await Database.open(settings.node.state_dir)
        try:
            return await database.load()
        finally:
            await database.close()

    return asyncio.run(load())


def files(directory: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file() and path.name != "pathmesh.toml"}


def refusal(settings: Any, token: str, name: str = "n2") -> PathmeshError:
    """Return the error of a refused join, and assert that no file has changed."""
    directory = settings.node.state_dir.parent
    before = files(directory)
    with pytest.raises(PathmeshError) as caught:
        join_cluster(settings, token, name)
    assert files(directory) == before
    assert "\n" not in caught.value.message
    return caught.value


# -- init -------------------------------------------------------------------------------------------------------------


def test_the_first_node_is_the_admin_of_a_new_cluster(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    found = load_database(settings)
    birth = decode_node_identity(found.meta["node"], settings)
    assert (birth.name, birth.cluster_name, len(birth.actor), len(birth.cluster_id)) == ("n1", "san", 16, 32)
    [edit] = [decode_edit(raw).edit for raw in found.log]
    assert edit.changes[CLUSTER_KEY] == {"id": birth.cluster_id, "name": "san"}
    assert edit.changes[LEVEL_KEY] == level_value(MAX_LEVEL)
    member = edit.changes["member/n1"]
    mesh_public = NodeKeys.load(settings.node.keys_dir).mesh_public
    assert member["role"] == "admin" and member["curve-key"] == mesh_public and member["endpoint"] == settings.gossip.listen
    assert settings.node.state_dir.stat().st_mode & 0o777 == 0o700
    assert (settings.node.state_dir / "pathmesh.db").stat().st_mode & 0o777 == 0o600


def test_two_clusters_are_never_the_same(tmp_path: Path) -> None:
    births = []
    for name in ("a", "b"):
        settings = make_settings(tmp_path / name)
        init_cluster(settings, "n1", "san")
        births.append(decode_node_identity(load_database(settings).meta["node"], settings))
    assert births[0].cluster_id != births[1].cluster_id and births[0].actor != births[1].actor


def test_a_node_cannot_be_created_twice(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    before = files(tmp_path)
    for attempt in (lambda: init_cluster(settings, "n1", "san"), lambda: join_cluster(settings, foreign_token(), "n1")):
        with pytest.raises(UsageError) as caught:
            attempt()
        assert caught.value.code == "already-member" and str(tmp_path) in caught.value.message
    assert files(tmp_path) == before


def test_a_node_created_after_the_first_check_is_preserved(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    monkeypatch.setattr("agent.base.statedir.bootstrap.check_not_set_up", lambda *_: None)
    assert refusal(settings, foreign_token()).code == "already-member"


def test_an_agent_started_too_early_does_not_block_setup(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)

    async def start() -> None:
        async with open_agent(settings):
            pytest.fail("it belongs to no cluster")

    with pytest.raises(UsageError) as caught:
        asyncio.run(start())
    assert caught.value.code == "not-a-member"
    assert not settings.node.state_dir.exists()
    settings.node.state_dir.mkdir()
    (settings.node.state_dir / "pathmesh.db").touch()
    init_cluster(settings, "n1", "san")
    assert decode_node_identity(load_database(settings).meta["node"], settings).name == "n1"


def test_keys_alone_are_enough_to_refuse(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)
    NodeKeys.generate().save(settings.node.keys_dir)
    with pytest.raises(UsageError, match=r"mesh\.key"):
        init_cluster(settings, "n1", "san")
    assert not settings.node.state_dir.exists()


@pytest.mark.parametrize("name", ["", "-x", "x-", "a b", "n1.example", "x" * 64, "ü"])
def test_an_invalid_node_name_is_refused(tmp_path: Path, name: str) -> None:
    settings = make_settings(tmp_path)
    with pytest.raises(UsageError) as caught:
        init_cluster(settings, name, "san")
    assert caught.value.code == "bad-name" and not files(tmp_path)


@pytest.mark.parametrize("cluster", ["", "a\nb", "x" * 64])
def test_an_invalid_cluster_name_is_refused(cluster: str) -> None:
    with pytest.raises(UsageError, match="cluster name"):
        check_names("n1", cluster)


def test_a_write_failure_leaves_nothing_behind(tmp_path: Path) -> None:
    (tmp_path / "state").write_text("a file where the directory should be")
    settings = make_settings(tmp_path)
    with pytest.raises(UnavailableError) as caught:
        init_cluster(settings, "n1", "san")
    assert caught.value.code == "state-dir" and str(settings.node.state_dir) in caught.value.message
    assert set(files(tmp_path)) == {tmp_path / "state"}
    (tmp_path / "state").unlink()
    init_cluster(settings, "n1", "san")


def test_a_directory_locked_by_another_process_is_unchanged(tmp_path: Path) -> None:
    async def while_locked() -> None:
        database = await Database.open(settings.node.state_dir)
        (settings.node.state_dir / "pathmesh.db").rename(tmp_path / "aside")  # as if the process had not created it yet
        try:
            with pytest.raises(UnavailableError) as caught:
                await asyncio.to_thread(init_cluster, settings, "n1", "san")
            assert caught.value.code == "already-running"
            assert (settings.node.state_dir / "lock").exists() and not list(settings.node.keys_dir.iterdir())
        finally:
            await database.close()

    settings = make_settings(tmp_path)
    asyncio.run(while_locked())


# -- join -------------------------------------------------------------------------------------------------------------


def foreign_token() -> str:
    """Return a token that no running node has issued."""
    keys = NodeKeys.generate()
    return JoinToken.create(["tcp://127.0.0.1:9"], keys.join_public, "c" * 32, int(time.time() + 60)).text()


@pytest.fixture(scope="module")
def sponsor(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    settings = make_settings(tmp_path_factory.mktemp("sponsor"))
    init_cluster(settings, "n1", "san")
    with LiveNode(settings) as node:
        yield node


def create_token(sponsor: Any, **body: Any) -> str:
    answer = sponsor.ask("POST", "/v1/members/tokens", body)
    assert answer.status == 200, answer
    return str(answer.json["token"])


def test_a_node_joins_and_stores_the_sponsors_reply(tmp_path: Path, sponsor: Any) -> None:
    settings = make_settings(tmp_path / "first")
    token = create_token(sponsor, uses=2, role="observer")
    join_cluster(settings, f" {token[:30]}\n  {token[30:]}\n", "n2")
    found = load_database(settings)
    birth = decode_node_identity(found.meta["node"], settings)
    assert birth.name == "n2" and birth.cluster_name == "san" and found.log == ()
    assert birth.cluster_id == sponsor.node.identity.cluster_id
    assert {m.name: m.endpoint for m in birth.bootstrap} == {"n1": sponsor.settings.gossip.listen, "n2": settings.gossip.listen}
    members = {m["name"]: m for m in sponsor.get("/v1/members")["members"]}
    assert members["n2"]["role"] == "observer" and members["n2"]["public_key"] == NodeKeys.load(settings.node.keys_dir).mesh_public
    again, elsewhere = refusal(settings, token, "n2"), refusal(settings, foreign_token(), "n2")
    assert again.code == elsewhere.code == "already-member"
    assert "in cluster 'san';" in again.message and "'san', and the token is for another cluster;" in elsewhere.message
    other = make_settings(tmp_path / "other")
    assert refusal(other, token, "n2").code == "name-taken"
    join_cluster(other, token, "n3")
    assert refusal(make_settings(tmp_path / "third"), token, "n4").code == "token-used"


def test_invalid_tokens_are_refused(tmp_path: Path, sponsor: Any) -> None:
    settings = make_settings(tmp_path)
    revoked = create_token(sponsor)
    sponsor.ask("DELETE", f"/v1/members/tokens/{JoinToken.parse(revoked).id}")
    assert refusal(settings, revoked).code == "token-revoked"
    real = JoinToken.parse(create_token(sponsor))
    forged = JoinToken(real.endpoints, real.join_key, real.id, b"x" * 32, real.expires, real.cluster)
    assert refusal(settings, forged.text()).code == "token-unknown"
    assert refusal(settings, foreign_token()).code == "join-unreachable"
    other_key = JoinToken(real.endpoints, NodeKeys.generate().join_public, real.id, real.secret, real.expires, real.cluster)
    assert refusal(settings, other_key.text()).code == "join-bad-key"
    for text, code in (("", "token-malformed"), ("pmj9.abc", "token-version"), (real.text()[:-9], "token-truncated")):
        assert refusal(settings, text).code == code
    join_cluster(settings, real.text(), "n9")


def test_a_lost_reply_is_requested_again(tmp_path: Path, sponsor: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """The sponsor admitted the node, but its reply was lost. Repeating the command continues with the same node identity."""
    settings = make_settings(tmp_path)
    token = create_token(sponsor)

    async def lost(*arguments: Any) -> Any:
        assert arguments[1].level == MAX_LEVEL
        await request_join(*arguments)
        raise UnavailableError("no answer", code="join-timeout")

    with monkeypatch.context() as patched:
        patched.setattr("agent.base.statedir.bootstrap.request_join", lost)
        with pytest.raises(UnavailableError):
            join_cluster(settings, token, "late")
    with pytest.raises(UsageError) as caught:
        init_cluster(settings, "late", "other")
    assert caught.value.code == "already-member"
    assert refusal(settings, foreign_token(), "late").code == "join-unreachable", "a second failure loses nothing"
    join_cluster(settings, token, "late")
    birth = decode_node_identity(load_database(settings).meta["node"], settings)
    (member,) = [m for m in sponsor.get("/v1/members")["members"] if m["name"] == "late"]
    assert member["actor"] == birth.actor.hex()


def test_a_reinstalled_host_gets_a_hint_on_how_to_rejoin(tmp_path: Path, sponsor: Any) -> None:
    join_cluster(make_settings(tmp_path / "old"), create_token(sponsor), "anew")
    settings, token = make_settings(tmp_path / "new"), create_token(sponsor)
    assert "pathmesh node retire anew" in refusal(settings, token, "anew").hint
    sponsor.run(sponsor.node.removals.remove("anew", evict=False))
    assert join_cluster(settings, token, "anew").cluster_name == "san"


def test_a_node_retired_before_the_reply_arrived_starts_over(tmp_path: Path, sponsor: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    settings, token = make_settings(tmp_path), create_token(sponsor)

    async def lost(*arguments: Any) -> Any:
        await request_join(*arguments)
        raise UnavailableError("no answer", code="join-timeout")

    with monkeypatch.context() as patched:
        patched.setattr("agent.base.statedir.bootstrap.request_join", lost)
        with pytest.raises(UnavailableError):
            join_cluster(settings, token, "ended")
    sponsor.run(sponsor.node.removals.remove("ended", evict=False))
    with pytest.raises(UsageError) as caught:
        join_cluster(settings, token, "ended")
    assert caught.value.code == "retired" and not files(tmp_path)
    assert refusal(settings, token, "ended").code == "token-used"
    join_cluster(settings, create_token(sponsor), "ended")


@pytest.mark.slow
def test_a_token_from_standard_input_is_in_no_process_list(tmp_path: Path, sponsor: Any) -> None:
    command = [sys.executable, "-m", "agent.cli", "--config", str(make_settings(tmp_path).source), "join", "-", "--name", "piped"]
    done = subprocess.run(
        command, input=create_token(sponsor, role="observer") + "\n", capture_output=True, text=True, timeout=patient(120), check=False
    )
    assert done.returncode == 0, done.stderr
    assert done.stderr.startswith("piped has joined the cluster san as observer, admitted by n1.")


def run_until_killed(settings: Any, failpoint: str, *words: str) -> None:
    command = [sys.executable, "-m", "agent.cli", "--config", str(settings.source), *words]
    done = subprocess.run(command, env=os.environ | {"PATHMESH_FAILPOINT": failpoint}, timeout=patient(120), check=False)
    assert done.returncode == -signal.SIGKILL


def assert_registered(settings: Any, sponsor: Any, name: str) -> None:
    (member,) = [m for m in sponsor.get("/v1/members")["members"] if m["name"] == name]
    assert member["public_key"] == NodeKeys.load(settings.node.keys_dir).mesh_public
    assert member["actor"] == read_watermark(settings.node.state_dir).birth.actor.hex()


@pytest.mark.slow
@pytest.mark.parametrize("failpoint", [name for name in FAILPOINTS if name.startswith("setup.")])
def test_a_killed_join_can_be_repeated_with_the_same_token(tmp_path: Path, sponsor: Any, failpoint: str) -> None:
    settings, token, name = make_settings(tmp_path), create_token(sponsor), failpoint.replace(".", "-")
    run_until_killed(settings, failpoint, "join", token, "--name", name)
    join_cluster(settings, token, name)
    assert_registered(settings, sponsor, name)


@pytest.mark.slow
def test_a_killed_init_can_be_repeated_with_incomplete_keys(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)
    run_until_killed(settings, "setup.keys", "init", "--name", "n1")
    (settings.node.keys_dir / "signing.key").rename(settings.node.keys_dir / "signing.key.tmp")
    init_cluster(settings, "n1", "san")
    assert read_watermark(settings.node.state_dir).members[0].signing_key == NodeKeys.load(settings.node.keys_dir).signing_public


def test_the_released_marker_of_an_interrupted_setup_is_read(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)

    async def interrupted_setup() -> None:
        database = await Database.open(settings.node.state_dir)
        await database.put_meta({"begun": b""})
        await database.close()

    asyncio.run(interrupted_setup())
    NodeKeys.generate().save(settings.node.keys_dir)
    init_cluster(settings, "n1", "san")
    assert "begun" not in load_database(settings).meta


def test_a_failed_repetition_keeps_the_keys_that_the_sponsor_registered(
    tmp_path: Path, sponsor: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings, token = make_settings(tmp_path), create_token(sponsor)

    async def interrupted(*arguments: Any) -> Any:
        await request_join(*arguments)
        raise asyncio.CancelledError

    with monkeypatch.context() as patched:
        patched.setattr("agent.base.statedir.bootstrap.request_join", interrupted)
        with pytest.raises(asyncio.CancelledError):
            join_cluster(settings, token, "again")
    (settings.node.keys_dir / "mesh.key").chmod(0o644)
    assert refusal(settings, token, "again").code == "key-mode"
    (settings.node.keys_dir / "mesh.key").chmod(0o600)
    join_cluster(settings, token, "again")
    assert_registered(settings, sponsor, "again")


async def _join_concurrently(token: JoinToken, name: str, count: int) -> list[Any]:
    def request() -> JoinRequest:
        return build_join_request(token, name, secrets.token_bytes(16), NodeKeys.generate(), "tcp://127.0.0.1:9")

    return await asyncio.gather(*(request_join(token, request(), 15) for _ in range(count)), return_exceptions=True)


def test_only_one_of_two_joiners_with_the_same_name_is_admitted(sponsor: Any) -> None:
    answers = asyncio.run(_join_concurrently(JoinToken.parse(create_token(sponsor, uses=2)), "twin", 2))
    assert sorted(getattr(a, "code", "?") for a in answers) == ["name-taken", "ok"]

"""Key rotation, wrong keys and the loss of an admin, on real processes."""

import shutil
import signal

import pytest

from agent.base.statedir.key_change import read_key_change
from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import together, wait_for
from scripts.cluster.patience import patient
from scripts.cluster.ports import free_ports
from scripts.cluster.sample import LUN_A, LUN_B
from store.failpoints import FAILPOINTS

pytestmark = pytest.mark.slow


def assert_edit_reaches(writer, *readers, comment):
    body = {"changes": [{"key": f"wwid/{LUN_A}", "set": {"comment": comment}}]}
    answer = writer.ask("POST", "/v1/config/edits", body, if_match=writer.ask("GET", "/v1/config").digest)
    assert answer.status == 200, answer
    for node in readers:
        wait_for(f"{node.name} has it", lambda node=node: node.get(f"/v1/config/wwids/{LUN_A}")["options"]["comment"] == comment, 60)


def write_transfer_file(node, text):
    (node.directory / "carried").write_text(text)
    return str(node.directory / "carried")


def settled(node):
    wait_for("the old key is gone", lambda: node.get("/v1/keys")["state"] == "settled", 60)
    change = read_key_change(node.directory / "keys")
    assert change.old_mesh is None and not change.files


def test_a_node_does_not_start_with_a_key_of_another(members):
    n1, n2 = members("editor").nodes
    n2.stop()
    for name in ("signing.key", "mesh.key"):
        file = n2.directory / "keys" / name
        own = file.read_bytes()
        shutil.copy(n1.directory / "keys" / name, file)
        refused = n2.run("agent", check=False)
        assert refused.returncode == 1 and f"{name}: not the key that n2 is registered with (it is the key of n1)" in refused.stderr
        file.write_bytes(own)
    n2.start_agent()
    assert_edit_reaches(n2, n1, comment="back")


def test_keys_are_rotated_while_the_only_peer_is_offline(members):
    n1, n2 = members("editor").nodes
    before, pid = n1.get("/v1/keys"), n1.agent.pid
    n2.stop()
    assert_edit_reaches(n1, comment="unseen")
    n1.run("key", "rotate", "--dry-run")
    assert n1.get("/v1/keys") == before
    assert "to n2" in n1.run("key", "rotate").stdout
    assert all(n1.get("/v1/keys")[key] != before[key] for key in ("mesh_key", "join_key", "signing_key")) and n1.agent.pid == pid
    assert n1.get("/v1/keys")["signing_key"] in n1.run("key", "show").stdout
    assert "has not reached n2" in n1.run("key", "rotate", check=False).stderr
    n2.start_agent()
    assert_edit_reaches(n1, n2, comment="with new keys")
    settled(n1)
    n1.stop()
    wait_for("n1 is missed", lambda: "cannot reach" in n2.run("key", "rotate", "--dry-run", check=False).stderr, 60)


def test_a_member_that_moved_during_the_change_receives_the_keys_after_member_find(members):
    n1, n2 = members("editor").nodes
    n2.stop()
    assert "backups of n1 are obsolete" in n1.run("key", "rotate").stderr
    (port,) = free_ports(1)
    n2.ports = (port, port, n2.ports[2])
    n2.prepare()
    n2.start_agent()
    command = f"`pathmesh node find n2 tcp://127.0.0.1:{port}` on n1"
    wait_for("the doctor names the command", lambda: command in n2.run("doctor", check=False).stdout, 60)
    n1.run("node", "find", "n2", f"tcp://127.0.0.1:{port}")
    assert_edit_reaches(n1, n2, comment="found")
    settled(n1)


def test_a_crash_at_any_step_leaves_a_node_that_starts(members):
    n1, n2 = members("editor").nodes
    for name in (name for name in FAILPOINTS if name.startswith("keys.")):
        before = n2.get("/v1/keys")["actor"]
        n2.stop()
        n2.start_agent({"PATHMESH_FAILPOINT": name})
        together(n1, n2)
        n2.run("--timeout", "1", "key", "rotate", check=False)
        assert n2.agent.wait(patient(60)) == -signal.SIGKILL
        n2.start_agent()
        if name != "keys.prepared":
            with judging_writes():
                wait_for("it has the new keys", lambda before=before: n2.get("/v1/keys")["actor"] != before, 60)
            settled(n2)
        together(n1, n2)
        assert_edit_reaches(n2, n1, comment=name)


def test_leaked_keys_are_revoked_immediately_and_an_offline_node_receives_the_new_ones(members):
    n1, n2, n3 = members("editor", "observer").nodes
    assert "no other admin" in n1.run("key", "rotate", "--leaked", check=False).stderr
    n3.stop()
    old = n2.get("/v1/keys")["mesh_key"]
    request = n2.run("key", "rotate", "--leaked").stdout
    assert request == n2.run("key", "status").stdout and read_key_change(n2.directory / "keys").old_mesh is None
    assert n2.run("lun", "add", LUN_B, check=False).returncode and "key accept" in n2.run("doctor", check=False).stdout
    assert "truncated" in n1.run("key", "accept", write_transfer_file(n1, request[:-9]), check=False).stderr
    n1.run("key", "accept", write_transfer_file(n1, request), "--dry-run")
    n1.run("key", "accept", write_transfer_file(n1, request))
    assert old not in {member["public_key"] for member in n1.get("/v1/members")["members"]}
    n3.start_agent()
    together(n1, n2, n3)
    assert_edit_reaches(n2, n1, n3, comment="new")


def test_a_majority_elects_an_admin_when_none_is_reachable(members):
    n1, n2, n3 = members("observer", "editor").nodes
    assert "not offline" in n3.run("node", "vote", "n2", check=False).stderr
    n1.stop()
    vote = wait_for("n3 votes", lambda: n3.run("node", "vote", "n2", check=False).stdout, 60)
    own = wait_for("n2 votes", lambda: n2.run("node", "vote", "n2", check=False).stdout, 60)
    assert "1 of 3 nodes have voted" in n2.run("node", "promote", write_transfer_file(n2, own), check=False).stderr
    n2.run("node", "promote", write_transfer_file(n2, vote), "--dry-run")
    n2.run("node", "promote", write_transfer_file(n2, vote))
    n2.run("node", "retire", "n1")
    together(n2, n3)
    assert [(m["role"], m["state"]) for m in n3.get("/v1/members")["members"]][:2] == [("admin", "retired"), ("admin", "joined")]


def test_the_last_node_without_an_admin_founds_a_new_cluster_and_its_host_is_unchanged(members):
    cluster = members("editor", "admin", hosts=True, relayed=True)
    n1, n2, n3 = cluster.nodes
    n1.run("lun", "add", LUN_A, "--alias", "kept")
    wait_for("n2 has it in effect", lambda: n2.get(f"/v1/config/wwids/{LUN_A}") and n2.get("/v1/rollout")["done"], 60)
    cluster.partition([n1, n2], [n3])  # each admin may leave, because it believes that the other one remains
    n1.run("leave")
    assert "no other node has confirmed" in n3.run("leave", "--timeout", "1", check=False).stderr
    cluster.heal()
    wait_for("n2 knows", lambda: "cluster force-new" in n2.run("doctor", check=False).stdout, 10)
    assert "has no admin node" in n2.run("token", "create", check=False).stderr
    assert "at least three" in n2.run("node", "vote", "n2", check=False).stderr
    assert n2.run("cluster", "force-new", check=False).returncode, "its agent runs"
    n2.stop()

    def files():
        return {path: (path.read_bytes(), path.stat().st_mtime_ns) for path in (*n2.etc.glob("conf.d/*"), n2.etc / "wwids")}

    before = files()
    n2.run("cluster", "force-new")
    n2.start_agent()
    wait_for("it is in sync", lambda: n2.get("/v1/nodes")["nodes"][0]["apply"]["state"] == "in-sync", 60)
    with judging_writes():
        assert files() == before and [(m["name"], m["role"]) for m in n2.get("/v1/members")["members"]] == [("n2", "admin")]
    n2.run("lun", "rm", LUN_A)
    wait_for("the host is still its own", lambda: "kept" not in n2.ask_host("show maps json"), 60)

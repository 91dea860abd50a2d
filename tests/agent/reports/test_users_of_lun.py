"""`lun show --users` never takes a missing answer for "no users", and `lun show` finds a namespace by its device."""

import asyncio
import contextlib
import json
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from agent.host.tasks.loop import TaskLoop
from agent.reports.lun_users import node_users_json
from apply.cells.tasks import MAX_TEXTS, DiskUsers, LunInspection
from store.errors import PathmeshError
from tests.agent.api.schema_check import SchemaCheck
from tests.agent.cluster.san.setups.hosts import Hosts, User
from tests.agent.cluster.san.setups.nodes import virtual_nodes

UNUSED = LunInspection(complete=True, disk_users=DiskUsers(known=True))


@pytest.mark.parametrize(
    ("answer", "state", "has_gap"),
    [
        (UNUSED, "no-users", False),
        ("it is offline", "unknown", True),
        (replace(UNUSED, complete=False), "unknown", True),
        (replace(UNUSED, disk_users=None), "unknown", True),
        (replace(UNUSED, unknown=["/etc/fstab cannot be read"]), "unknown", True),
        (replace(UNUSED, users=["a"]), "in-use", False),
        (replace(UNUSED, users=["a"] * MAX_TEXTS), "in-use", True),
        (LunInspection(users=["a"]), "in-use", True),
    ],
)
def test_only_a_complete_answer_means_no_users(answer, state, has_gap):
    result = node_users_json(answer)
    assert (result["state"], bool(result["unknown"])) == (state, has_gap)


def test_a_node_without_a_map_may_use_a_namespace_natively():
    assert node_users_json(UNUSED, is_nvme=True)["state"] == "unknown"


def test_a_stopped_guest_is_named():
    assert node_users_json(replace(UNUSED, listed_in=["100.conf"]))["references"] == ["it is listed in 100.conf"]


@pytest.mark.anyio
async def test_one_request_runs_at_a_time():
    loop = SimpleNamespace(_users_inspection=asyncio.Lock(), inspect_everywhere=lambda *_: asyncio.sleep(0, {}))
    first, second = await asyncio.gather(*(TaskLoop.inspect_users(loop, wwid) for wwid in "ab"), return_exceptions=True)
    assert first == {} and isinstance(second, PathmeshError) and second.code == "busy"
    assert await TaskLoop.inspect_users(loop, "b") == {}


@contextlib.contextmanager
def monitoring(count, **options):
    with virtual_nodes(count, {"multipath": {"mode": "monitor"}}) as cluster:
        hosts = Hosts(cluster.directory, count, 2, **options)
        for node in cluster.nodes:
            root = cluster.directory / node.name / "multipathd.sock.host"
            root.mkdir()
            (root / "standalone").touch()  # so that no inspection reads this machine's devices
            (node.etc / "wwids").write_text("".join(f"/{wwid}/\n" for wwid in hosts.wwids.values()))
        hosts.write()
        with cluster.running():
            cluster.wait(10)
            yield cluster, hosts.wwids


@pytest.mark.slow
def test_each_node_lists_its_users_in_monitor_mode(monkeypatch):
    with monitoring(2, users={"n2": {0: User("mount")}}) as (cluster, wwids):
        n1, n2 = cluster.nodes
        shown = n1.run("lun", "show", "sda", "--users").stdout
        assert "in use on n2; no users on n1" in shown and "is mounted on /srv/200" in shown
        body = json.loads(n1.run("lun", "show", wwids["vm-02"], "--users", "-o", "json").stdout)
        assert not SchemaCheck().response("POST", "/v1/luns/{wwid}/users", body)
        assert [node["state"] for node in body["nodes"].values()] == ["no-users", "no-users"]
        mistyped = n1.run("lun", "show", wwids["vm-02"][:-2] + "ff", "--users", check=False)
        assert (mistyped.returncode, mistyped.stdout) == (1, "")

        n2.stop()
        assert "n2\tstate\tunknown" in n1.run("lun", "show", wwids["vm-02"], "--users", "-o", "tsv").stdout


@pytest.mark.slow
def test_a_namespace_is_found_by_its_device_and_its_users_are_unknown():
    with monitoring(1, setup="nvme-tcp") as (cluster, wwids):
        for name in ("nvme0n2", "/dev/nvme0n2", "/dev/nvme0n2p1"):
            health = json.loads(cluster.run("lun", "show", name, "-o", "json").stdout)["health"]
            assert health["namespace"] == wwids["vm-02"]
        assert cluster.run("lun", "show", "nvme0n3", check=False).returncode == 1
        for name in ("nvme0n2", wwids["vm-02"], health["nqn"]):
            assert ": users unknown on n1\n" in cluster.run("lun", "show", name, "--users").stdout

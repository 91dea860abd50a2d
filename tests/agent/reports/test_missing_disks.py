"""Why there is no map and why a node lacks a disk, from simulated hosts to each interface. Time is virtual."""

import contextlib
import json
import shutil

import pytest

from agent.features.audit.report.local import local_report_json
from store.codes.hints import commands_in
from tests.agent.cluster.problems.faulty_hosts import running
from tests.agent.cluster.san.setups.nodes import virtual_nodes

pytestmark = pytest.mark.slow

A, B, C = (f"3600c0ff0003a111122223333{number:02x}000000" for number in (1, 2, 3))
TARGET, SECONDS = "iqn.2001-04.com.example:array", 130


def lun(wwid, devs, lines="", subnets=(1, 2)):
    text = f'[[lun]]\nwwid = "{wwid}"\nvendor = "EXAMPLE"\nproduct = "Volume"\nsize_bytes = {1 << 30}\n{lines}\n'
    for dev, net in zip(devs.split(), subnets, strict=False):
        text += f'[[lun.path]]\ndev = "{dev}"\nhost_adapter = "10.20.{net}.11"\nportal = "10.20.{net}.200:3260"\ntarget_wwnn = "{TARGET}"\n'
    return text


@contextlib.contextmanager
def cluster_of(*hosts, mode="monitor", conf=""):
    with virtual_nodes(len(hosts), {"multipath": {"mode": mode}}) as cluster:
        for node, luns in zip(cluster.nodes, hosts, strict=True):
            node.luns.write_text(luns)
            (node.etc / "conf.d/local.conf").write_text(conf)
        with cluster.running():
            cluster.wait(30)
            yield cluster


def put(node, name, text):
    file = node.luns.parent / "multipathd.sock.host" / name
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


def output(node, *words):
    return " ".join(node.run(*words, check=False).stdout.split())


def test_every_interface_says_why_there_is_no_map_until_there_is_one():
    with cluster_of(lun(A, "sda sdb") + lun(B, "sdc sdd"), conf=f'blacklist {{\n wwid "{B}"\n}}\n') as cluster:
        [n1] = cluster.nodes
        for words in (("lun", "scan"), ("audit",), ("lun", "show", B), ("lun", "show", "/dev/sdd")):
            assert "local.conf:2" in output(n1, *words) and "find_multipaths strict" in output(n1, *words), words
        assert "local.conf:2" in json.dumps(cluster._loop.run_until_complete(local_report_json(n1._settings)))
        assert f"multipath -a {A}" in output(n1, "lun", "show", "sda") and "blacklist" not in output(n1, "lun", "show", A)
        assert [entry["wwid"] for entry in n1.get("/v1/luns/scan")["luns"]] == [A], "a script must not add a blacklisted LUN"
        for options in ((), ("--json",)):
            assert n1.run("lun", "show", A, *options, check=False).returncode == 1, "a script runs `lun show LUN || lun add LUN`"
        assert "LUNS 2 without a map" in output(n1, "status") and not n1.get("/v1/status")["problems"]
        assert not any(check["warnings"] for check in json.loads(output(n1, "audit", "--json"))["checks"])

        (n1.etc / "conf.d/more.conf").write_text(
            f"blacklist_exceptions {{\n{commands_in(n1.get(f'/v1/luns/{B}?unmapped')['no_map'][0]['hint'])[0]}\n}}\n"
        )
        (n1.etc / "wwids").write_text(f"/{A}/\n/{B}/\n")
        n1.ask_host("reconfigure")
        cluster.wait(30)
        assert "no_map" not in n1.get("/v1/luns/scan") and "without a map" not in output(n1, "status") + output(n1, "audit")


@pytest.mark.parametrize(("mode", "devs"), [("manage", "sdc sdd"), ("manage", "sdc"), ("monitor", "sdc sdd")])
def test_rescan_scan_and_show_name_the_blacklist_of_a_new_lun_at_once(mode, devs):
    conf = f'blacklist {{\n wwid ".*"\n}}\nblacklist_exceptions {{\n wwid "{A}"\n}}\n'
    with cluster_of(lun(A, "sda sdb"), mode=mode, conf=conf) as cluster:
        [n1] = cluster.nodes
        result = ("lun", "rescan")
        if mode == "monitor":  # the task waits for the admin's own scan
            result = ("task", "show", json.loads(output(n1, "lun", "rescan", "--json"))["task"]["id"])
        n1.luns.write_text(lun(A, "sda sdb") + lun(B, devs))
        if mode == "monitor":
            cluster.wait(30)
        for words in (result, ("lun", "scan"), ("lun", "show", B)):
            shown = output(n1, *words)
            assert B in shown and "blacklist rule" in shown and "local.conf:2" in shown, shown


def test_a_managed_lun_is_offered_with_its_users_on_all_nodes():
    used = lun(A, "sda sdb", 'direct = "sda"\nmount = "/srv/a`id`"') + lun(C, "sde sdf")
    with cluster_of(lun(A, "sda sdb") + lun(B, "sdc sdd"), used, mode="manage") as cluster:
        n1, n2 = cluster.nodes

        def step(wwid):
            return n1.get(f"/v1/luns/{wwid}?unmapped")["no_map"][0]["hint"]

        assert "first stop all that uses a path on n2" in step(A) and "/srv/a'id'" in step(A)
        assert step(B).endswith(f"map, run `pathmesh lun add {B}`")
        put(n1, "etc/fstab", "/dev/sdc /srv/b ext4 noauto 0 0\n")
        put(n2, "etc/libvirt/qemu/db.xml", "<domain><name>db</name><devices><disk><source dev='/dev/sdf'/></disk></devices></domain>")
        cluster.wait(SECONDS)
        assert "first change /etc/fstab" in step(B) and "db" in step(C).partition("`")[0]
        put(n1, "etc/fstab", "/dev/sdc / ext4 defaults 0 0\n")
        put(n2, "var/lib/kubelet/config.yaml", "")
        cluster.wait(SECONDS)
        assert "n1 boots from this disk" in step(B) and "Kubernetes" in step(C) and "lun add" not in step(B) + step(C)
        put(n1, "etc/fstab", f"/dev/mapper/{B} /srv/b ext4 defaults 0 0\n")
        cluster.wait(SECONDS)
        assert "first" not in step(B), "this entry waits for the map"
        n1.run(*commands_in(step(B))[0].split()[1:])
        cluster.wait(30)
        assert n1.get(f"/v1/luns/{B}")["nodes"]["n1"]["state"] == "healthy" and not n1.get(f"/v1/luns/{B}")["no_map"]


@pytest.mark.parametrize(("lines", "summary"), [('direct = "sda"\nguest = [{id = 101}]', "1 LUN in use without"), ("", "no LUN is in use")])
def test_the_check_counts_a_lun_that_is_in_use_without_a_map(lines, summary):
    with cluster_of(lun(A, "sda", lines)) as cluster:
        cluster.wait(SECONDS)  # two scans must see the use
        assert f"OK - {summary}" in output(cluster.nodes[0], "check")


def test_why_each_node_lacks_a_lun():
    with cluster_of(lun(A, "sda sdb"), lun(B, "sda sdb"), lun(C, "sda sdb", subnets=(3, 4))) as cluster:
        n1, n2, n3 = cluster.nodes
        put(n2, "etc/iscsi/initiatorname.iscsi", "InitiatorName=iqn.2001-04.com.example:n2\n")
        cluster.wait(SECONDS)

        def reasons():
            return {entry["node"]: entry["reason"] for entry in n1.get(f"/v1/luns/{A}?unmapped")["not_visible"]}

        assert reasons() == {"n2": "not-presented", "n3": "not-connected"} and not n1.get("/v1/status")["problems"]
        screen = output(n1, "lun", "show", A)
        assert "iqn.2001-04.com.example:n2, and run `pathmesh lun rescan --node n2`" in screen
        assert "n3: the node has no connection to 10.20.1.200:3260, 10.20.2.200:3260" in screen

        (n2.etc / "conf.d/local.conf").write_text(f'blacklist {{\n wwid "{A}"\n}}\n')
        n2.ask_host("reconfigure")
        n2.luns.write_text(lun(B, "sda sdb") + lun(A, "sdc sdd"))
        n3.stop()
        cluster.wait(SECONDS)
        assert reasons() == {"n3": "unknown"}, "n2 has the LUN, although its multipathd does not list it"


def test_why_a_node_lacks_a_namespace():
    with running(setup="nvme-tcp") as night:
        route, sysfs = f"/v1/luns/{night.hosts.wwids['vm-02']}", night.cluster.directory / "n2/multipathd.sock.host/sys"
        assert not night.cluster.get(route)["not_visible"]
        subsystem = sysfs / "class/nvme-subsystem/nvme-subsys0"
        (subsystem / "nvme0/hostnqn").write_text("nqn.2001-04.com.example:n2")
        shutil.rmtree(subsystem / "nvme0n2")
        night.cluster.wait(SECONDS)
        [absence] = night.cluster.get(route)["not_visible"]
        assert (absence["node"], absence["reason"], absence["initiators"]) == ("n2", "not-presented", ["nqn.2001-04.com.example:n2"])
        assert "`pathmesh lun rescan --node n2`" in night.cluster.run("lun", "show", night.hosts.wwids["vm-02"]).stdout
        assert not night.cluster.get(f"/v1/luns/{night.hosts.wwids['vm-01']}")["not_visible"]
        subsystem.unlink()
        (sysfs / "block").mkdir(exist_ok=True)
        night.cluster.wait(SECONDS)
        assert [absence["reason"] for absence in night.cluster.get(route)["not_visible"]] == ["not-connected"]

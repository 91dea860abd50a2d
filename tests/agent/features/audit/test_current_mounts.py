"""The volumes that a host has mounted now, and a double mount in a cluster. Time is virtual."""

import contextlib
import json
from pathlib import Path
from unittest.mock import patch

import msgspec
import pytest

from agent.features.audit.acceptances.remainders import is_accepted
from agent.features.audit.facts.current_mounts import RUNTIME_FILE, decode_mounts
from agent.features.audit.facts.kernel_mounts import active_pools, active_snapshots, current_mounts
from agent.features.audit.facts.table import SOURCES
from agent.features.incidents.tracker import MINOR_SECONDS
from apply.cells.audit.current_mounts import CurrentMountFacts
from apply.cells.audit.facts import read_facts
from apply.volumes.inventory.model import Process
from apply.volumes.unannounced_use import unannounced_use
from apply.volumes.usage import scan_usage
from scripts.golden.__main__ import DIRECTORY
from scripts.golden.host.current_mounts import CURRENT_MOUNTS, KERNEL_MOUNTS, REMAINDER, SNAPSHOTS
from store.errors import PathmeshError
from store.health.cells import AUDIT_FACTS, Cell
from tests.agent.cluster.san.setups.nodes import virtual_nodes
from tests.agent.features.audit.boot_host import WWID
from tests.agent.features.audit.layers.nvme_host import NAMESPACE, add_namespace
from tests.agent.features.audit.mount_host import GROUP_UUID, OTHER, MountHost

POD = "/var/lib/kubelet/plugins/kubernetes.io/csi/globalmount"
VOLUME, SNAPSHOT = (f"LVM-{GROUP_UUID}{letter * 32}" for letter in "bc")


@pytest.fixture
def host(tmp_path):
    host = MountHost(tmp_path)
    host.add_volume()
    places = {
        "sda": "platform/host1/session1/target1:0:0/1:0:0:0",
        "sdb": "platform/host2/session2/target2:0:0/2:0:0:0",
        "sdx": "pci0/host3",
    }
    for disk, place in places.items():
        host.write(f"sys/block/{disk}").joinpath("device").symlink_to(
            Path("../..", host.write(f"sys/devices/{place}").relative_to(host.root / "sys"))
        )
    add_namespace(host)
    host.device(3, "vg-snap", SNAPSHOT, "dm-1")
    host.device(4, "secret", "CRYPT-LUKS2-0123-secret", "dm-1")
    host.device(5, "local", "mpath-3600508b1001c0000", "sdx")
    host.device(6, "other", f"mpath-{OTHER}", "sdb")
    host.device(7, "piece", "", "dm-0")
    host.change({f"run/udev/data/b253:{number}": "E:ID_FS_TYPE=ext4\nE:ID_FS_UUID=u1" for number in (2, 3, 5, 6)})
    return host


@pytest.mark.parametrize(
    ("kernel", "volume"),
    [
        ("dm-0", (WWID, "")),
        ("sda", (WWID, "")),
        ("dm-1", (WWID, "/part1")),
        ("dm-4", (WWID, "/part1")),
        ("dm-2", (WWID, VOLUME)),
        ("dm-3", (WWID, SNAPSHOT)),
        ("dm-6", (OTHER, "")),
        ("dm-7", (WWID, "/piece")),
        ("nvme0n1", (NAMESPACE, "")),
        ("nvme0n1p1", (NAMESPACE, "/part1")),
        ("dm-5", None),
        ("sdz1", None),
    ],
)
def test_a_mount_is_named_by_its_place_on_a_shared_lun_and_not_by_its_uuid(host, kernel, volume):
    host.mount({POD: kernel, "/var/lib/kubelet/pods/1/mount": kernel})
    assert [(mount.volumes, mount.target) for mount in current_mounts(host.root, "boot")] == ([([volume], POD)] if volume else [])


@pytest.mark.parametrize(
    ("mounted", "path", "below", "offset", "place"),
    [
        ("loop0", "/dev/dm-0", "dm-0", 0, ""),
        ("loop0", "/dev/dm-1", "dm-1", 0, "/part1"),
        ("loop0", "/dev/dm-2", "dm-2", 0, VOLUME),
        ("loop0p2", "/dev/dm-2", "dm-2", 0, f"{VOLUME}/part2"),
        ("loop0", "/dev/dm-0", "dm-0", 1048576, "/part1"),
        ("loop0", "/dev/dm-0", "dm-0", 2048, "/offset2048"),
        ("loop0", "/dev/dm-1", "dm-1", 1048576, "/part1/offset1048576"),
        ("loop0", "/dev/sda", "dm-5", 0, None),  # a container's name for a local disk
        ("loop0", "/dev/shm/disk.img", "", 0, None),
        ("loop0", "/nfs/disk.img", "", 0, None),
    ],
)
def test_a_loop_device_has_the_place_of_the_volume_below_it(host, mounted, path, below, offset, place):
    host.write("sys/block/loop0/loop", backing_file=path, offset=str(offset))
    host.change({f"dev/{mounted}": "", "sys/dev/block/9:9": Path("sys/block", below)})
    host.change({"run/udev/data/b253:1": "E:ID_PART_ENTRY_OFFSET=2048"})
    host.mount({"/srv": mounted})
    with patch("apply.volumes.inventory.loop_devices._ask", return_value="9:9" if below else "") as query:
        assert [mount.volumes for mount in current_mounts(host.root, "boot")] == ([] if place is None else [[(WWID, place)]])
    assert query.called == path.startswith("/dev/")


def test_outside_a_fabric_the_uuid_must_be_equal_too(host):
    host.change({"sys/block/dm-5/slaves/sdy": ""})
    host.mount({"/srv": "dm-5"})
    assert [mount.volumes for mount in current_mounts(host.root, "boot")] == [[("3600508b1001c0000", "u1")]]


@pytest.mark.parametrize("kind", ["gfs2", "ocfs2", "vxfs"])
def test_a_cluster_file_system_is_left_out(host, kind):
    host.mount({"/srv": "dm-0"}, kind)
    assert not current_mounts(host.root, "boot")


def test_only_the_same_mount_has_the_same_identity(host):
    def identity(options="rw", boot="boot", flags="rw"):
        host.change({"proc/self/mountinfo": f"1 1 253:0 / /srv {flags} - ext4 /dev/dm-0 {options}"})
        [mount] = current_mounts(host.root, boot)
        assert mount.read_only == (options == "ro")
        return mount.identity

    entry = host.write("sys/fs/ext4/dm-0")
    first = identity()
    assert identity(flags="ro") == first, "the agent's unit shows every mount as read-only"
    assert first not in (identity("ro"), identity(boot="next"))
    entry.rename(host.root / "former")
    entry.mkdir()
    assert identity() != first


def test_an_unreadable_table_is_no_unmount(host):
    host.change({"proc/self/mountinfo": None})
    with pytest.raises(PathmeshError):
        current_mounts(host.root, "boot")


@pytest.mark.parametrize("options", ["rw", "ro"])
@pytest.mark.parametrize(("kind", "entry"), [("ext4", "dm-0"), ("xfs", "dm-0"), ("btrfs", "u1/devices/dm-0")])
def test_a_mount_that_leaves_the_table_lasts_until_the_kernel_releases_it(host, kind, entry, options):
    host.write(f"sys/fs/{kind}/features")
    entry = host.write(f"sys/fs/{kind}/{entry}")
    host.change({"proc/self/mountinfo": f"1 1 0:40 / /srv rw - {kind} /dev/dm-0 {options}"})
    [mount] = current_mounts(host.root, "boot")
    host.mount({"/": "sdz1"})
    assert current_mounts(host.root, "boot", [mount]) == [msgspec.structs.replace(mount, is_hidden=True)]
    entry.rmdir()
    assert not current_mounts(host.root, "boot", [mount])


@pytest.mark.parametrize(
    ("files", "read_only"),
    [
        ({"sys/fs/ext4/dm-0/errors_count": "0", "proc/fs/ext4/dm-0/options": "ro\nbarrier"}, True),
        ({"sys/fs/ext4/dm-0/errors_count": "0", "proc/fs/ext4/dm-0/options": "rw\nerrors=remount-ro"}, False),
        ({"sys/fs/xfs/dm-0/log": "", "proc/7/mountinfo": "1 1 253:0 / /data ro - xfs /dev/dm-0 ro"}, True),
        ({"sys/fs/xfs/dm-0/log": ""}, False),
        ({"proc/7/mountinfo": "1 1 253:0 / /data rw - vfat /dev/dm-0 rw"}, False),
    ],
)
def test_a_mount_that_was_never_in_the_table(host, files, read_only):
    host.mount({"/": "sdz1"})
    host.change(files)
    [mount] = current_mounts(host.root, "boot", has_held_devices=True)
    assert (mount.volumes, mount.read_only, mount.is_hidden) == ([(WWID, "")], read_only, True)
    assert current_mounts(host.root, "boot", [mount]) == [mount]


@pytest.fixture
def pool(host):
    """The UUID of a pool on the shared LUN, with the thin volume dm-12. A local disk has a pool too."""
    uuid = f"LVM-{GROUP_UUID}{'d' * 32}"
    host.device(10, "vg-my--pool-tpool", f"{uuid}-tpool", "dm-1")
    host.device(11, "vg-my--pool", f"{uuid}-pool", "dm-10")
    host.device(12, "vg-thin", f"LVM-{GROUP_UUID}{'e' * 32}", "dm-10")
    host.device(13, "pve-data-tpool", f"LVM-{'f' * 64}-tpool", "dm-5")
    host.mount({"/": "sdz1"})
    return f"{uuid}-tpool"


def test_only_a_real_user_of_a_thin_volume_opens_a_pool(host, pool):
    def is_open(openers, counted=("253:12",)):
        return unannounced_use(scan_usage(host.root), openers, counted).pools[pool]

    assert is_open({"253:10": [Process(1, "dmeventd")], "253:11": [Process(2, "dd")], "253:12": [Process(3, "blkid")]}) is False
    assert is_open({}, counted=()) is None
    assert is_open({"253:12": [Process(4, "kvm")]})
    assert is_open({"253:12": []})
    host.mount({"/srv": "dm-12"})
    assert is_open({})


def test_a_pool_keeps_its_identity_and_stays_open_until_a_scan_knows_better(host, pool):
    [found] = active_pools(host.root, "boot", [], {pool: True})
    assert (found.target, found.volumes, found.is_open) == ("vg/my-pool", [(WWID, pool)], True)
    assert active_pools(host.root, "boot", [found], {}) == [found]
    assert active_pools(host.root, "boot", [found], {pool: False}) == [msgspec.structs.replace(found, is_open=False)]


def test_only_a_copy_on_write_snapshot_on_a_shared_lun_is_reported(host, pool):
    host.device(14, "vg-be--fore-cow", f"{SNAPSHOT}-cow", "dm-1")
    host.device(15, "vg-snap_vm--100--disk--0_a.qcow2", f"LVM-{GROUP_UUID}{'g' * 32}", "dm-1")
    host.device(16, "pve-root--snap-cow", f"LVM-{'h' * 64}-cow", "dm-5")
    [found] = active_snapshots(host.root, "boot")
    assert (found.target, found.volumes) == ("vg/be-fore", [(WWID, f"{SNAPSHOT}-cow")])
    assert f"{SNAPSHOT}-cow" in unannounced_use(scan_usage(host.root), {}, ()).snapshots


def test_the_golden_snapshots_are_readable():
    cell = msgspec.msgpack.decode((DIRECTORY / "lvm_snapshots-1/mounts.cell").read_bytes(), type=Cell)
    assert read_facts(cell, CurrentMountFacts).facts == SNAPSHOTS


@pytest.mark.parametrize(("name", "facts"), [("current_mounts-1", CURRENT_MOUNTS), ("kernel_mounts-1", KERNEL_MOUNTS)])
def test_the_golden_files_are_readable(name, facts):
    folder = DIRECTORY / name
    cell = msgspec.msgpack.decode((folder / "mounts.cell").read_bytes(), type=Cell)
    assert read_facts(cell, CurrentMountFacts).facts == facts
    assert decode_mounts((folder / "mounts.json").read_bytes()) == facts
    assert decode_mounts(b"{") == CurrentMountFacts()


def test_the_golden_acceptance_applies():
    assert is_accepted(REMAINDER, json.loads((DIRECTORY / "kernel_mounts-1/accepted.json").read_bytes()))


def describe(node, mount="", guest=""):
    lines = [
        "[[lun]]",
        f'wwid = "{WWID}"',
        "size_bytes = 67108864",
        'vendor = "ACME"',
        'product = "X"',
        f'mount = "{mount}"' if mount else "open = false",
    ]
    if guest:
        lines += ['volume_group = "san"', f"guest = [{{ id = 101, {guest} }}]"]
    for port in (1, 2):
        lines += ["[[lun.path]]", f'dev = "sd{"ab"[port - 1]}"', f'target_wwpn = "0x2{port}7000c0ff3a0000"']
        lines.append(f'host_wwpn = "0x2100000e1e000{node.name[1]}0{port}"')
    node.luns.write_text("\n".join(lines) + "\n")
    if node.is_running:
        node.ask_host("show daemon")  # the simulator updates its files before each reply


def shown(node):
    return [item for item in node.get("/v1/status")["problems"] if item["code"].startswith("mounted-")]


def wait_for_codes(cluster, *codes):
    """Wait until the first node shows exactly these problems of mounts and pools, and return them."""

    def problems():
        return [item for item in cluster.nodes[0].get("/v1/status")["problems"] if item["code"].startswith(("mount", "thin-"))]

    cluster.wait_for(f"the codes {codes}", lambda: tuple(item["code"] for item in problems()) == codes, 90, 2)
    return problems()


@pytest.fixture
def cluster():
    with virtual_nodes(2, {"multipath": {"mode": "monitor"}}) as cluster:
        for node in cluster.nodes:
            describe(node, POD if node.name == "n1" else "")
            (node.etc / "wwids").write_text(f"/{WWID}/\n")
        with cluster.running():
            cluster.wait(15)
            yield cluster


def assert_for(cluster, seconds, viewer, ids):
    for _ in range(seconds):
        cluster.wait(1)
        assert [item["id"] for item in shown(viewer)] == ids


@pytest.mark.slow
def test_a_moving_pod_and_a_failover_raise_nothing(cluster):
    owner, other = cluster.nodes
    for seconds in (1, 8, 3, 5):
        describe(owner)
        describe(other, POD)
        assert_for(cluster, seconds, owner, [])
        owner, other = other, owner
    owner.stop()  # its last report has the mount
    describe(other, POD)
    assert_for(cluster, 20, other, [])
    describe(owner)
    owner.start_agent()
    assert_for(cluster, 10, other, [])


@pytest.mark.slow
def test_a_double_mount_is_an_error_until_a_node_unmounts(cluster):
    n1, n2 = cluster.nodes
    root = n2.luns.parent / "multipathd.sock.host"
    for name in ("run", "etc"):  # with systemd, the audit also warns that the boot would not repeat the mount
        (root / name / "systemd/system").mkdir(parents=True)
    describe(n2, "/srv/data")
    [problem] = cluster.wait_for("the error", lambda: shown(n1), 20, 1)
    assert (problem["code"], problem["severity"], problem["nodes"], problem["acceptable"]) == (
        "mounted-twice",
        "error",
        ["n1", "n2"],
        False,
    )
    assert POD in problem["message"] and "/srv/data" in problem["message"]
    assert n1.run("accept", problem["id"], "--reason", "x", check=False).returncode
    warnings = [item for check in json.loads(n1.run("audit", "-o", "json", check=False).stdout)["checks"] for item in check["warnings"]]
    assert [item["accept_command"] for item in warnings if "/srv/data" in item["evidence"]] == ["", ""]
    assert not any("accept" in item["cure"] for item in warnings if "/srv/data" in item["evidence"])

    cluster.wait(5)
    n2.stop()
    with patch("agent.wiring.builder.SOURCES", [source for source in SOURCES if source.facts is not CurrentMountFacts]):
        n2.start_agent()  # as an older version
    assert_for(cluster, 5, n1, [problem["id"]])
    n2.stop()
    cluster.wait(60)
    n1.stop()
    n1.start_agent()
    cluster.wait_for("the error has outlasted the restart", lambda: shown(n1), 5, 1)
    n2.start_agent()
    assert_for(cluster, 10, n1, [problem["id"]])

    table = root / "proc/self/mountinfo"
    table.write_text(table.read_text().replace("/dev/dm-0 rw", "/dev/dm-0 ro"))
    cluster.wait_for(
        "the warning", lambda: [(item["code"], item["severity"]) for item in shown(n1)] == [("mounted-beside-writer", "warning")], 20, 1
    )
    [problem] = shown(n1)
    assert n1.run("accept", problem["id"], "--reason", "x", check=False).returncode
    warnings = [(check["code"], item) for check in n1.get("/v1/audit")["checks"] for item in check["warnings"]]
    [repeating] = [item for _, item in warnings if problem["id"] in item.get("problems", ())]
    assert not repeating["accept_command"] and n1.run("accept", repeating["id"], "--reason", "x", check=False).returncode
    of_layers = [item for code, item in warnings if code == "layer-not-persistent"]
    overruled = [item for item in of_layers if "double mount of problem" in item["cure"] and not item["accept_command"]]
    assert overruled == [item for item in of_layers if item["evidence"].startswith("mount ")] != [], of_layers
    assert len(overruled) < len(of_layers), "the other layers of the LUN keep their steps"
    describe(n1)
    cluster.wait_for("the end", lambda: not shown(n1) and not shown(n2), 10, 1)


@pytest.mark.slow
@pytest.mark.parametrize("runtime_file", ["kept", "removed", "damaged"])
def test_a_token_outlasts_a_restart_before_it_is_in_the_database(cluster, tmp_path, monkeypatch, runtime_file):
    n1, n2 = cluster.nodes

    def restart():
        n1.stop()
        n1.start_agent()
        cluster.wait(5)

    def token():
        cell = cluster._nodes["n2"].view.cell("n1", AUDIT_FACTS, CurrentMountFacts.SUBJECT)
        [mount] = read_facts(cell, CurrentMountFacts).facts.mounts
        return mount.token

    monkeypatch.setenv("RUNTIME_DIRECTORY", str(tmp_path))
    restart()
    first = token()
    restart()
    assert token() == first, "a peer may have confirmed it, although this node has seen no rival"

    lose_records = patch("agent.features.audit.facts.current_mounts.CurrentMountReader._store")
    with lose_records if runtime_file == "kept" else contextlib.nullcontext():
        describe(n2, "/srv/data")
        [problem] = wait_for_codes(cluster, "mounted-twice")
        cluster.wait(5)
    n2.stop()  # so that the proof cannot be repeated
    cluster.wait(20)
    if runtime_file == "removed":
        (tmp_path / RUNTIME_FILE).unlink()
    if runtime_file == "damaged":
        (tmp_path / RUNTIME_FILE).write_text("{")
    restart()
    assert [item["id"] for item in shown(n1)] == [problem["id"]]


@pytest.mark.slow
def test_the_remainder_of_a_mount_in_a_container_outlasts_a_restart_and_can_be_accepted(cluster):
    n1, n2 = cluster.nodes
    describe(n2, "/srv")  # a simulated host is scanned only after it has had a user
    describe(n2)
    cluster.wait(30)
    entry = n2.luns.parent / "multipathd.sock.host/sys/fs/ext4/dm-0"
    entry.mkdir(parents=True)
    wait_for_codes(cluster, "mounted-twice")
    describe(n1)
    [problem] = wait_for_codes(cluster, "mount-outdated")
    assert (problem["severity"], problem["nodes"], problem["acceptable"]) == ("error", ["n2"], True)
    n2.stop()
    cluster.wait(40)
    assert [item["id"] for item in wait_for_codes(cluster, "mount-outdated")] == [problem["id"]]
    n2.start_agent()
    cluster.wait(10)

    n1.run("accept", problem["id"], "--reason", "until tonight")
    wait_for_codes(cluster)
    [acceptance] = n1.get("/v1/acceptances")["acceptances"]
    assert (acceptance["kind"], acceptance["nodes"]) == ("mount", ["n2"])
    describe(n1, POD)
    wait_for_codes(cluster, "mounted-twice")
    describe(n1)
    wait_for_codes(cluster, "mount-outdated")
    entry.rmdir()
    wait_for_codes(cluster)
    assert not n1.get("/v1/acceptances")["acceptances"]


@pytest.mark.slow
def test_a_thin_pool_on_two_nodes_is_a_problem_and_a_plain_volume_is_none(cluster):
    n1, n2 = cluster.nodes
    describe(n1, guest='disk = "thin"')
    describe(n2, guest='disk = "thin", running = false')
    [problem] = wait_for_codes(cluster, "thin-pool-active-twice")
    assert (problem["severity"], problem["nodes"]) == ("warning", ["n1", "n2"])
    assert n1.run("accept", problem["id"], "--reason", "x", check=False).returncode
    describe(n2, guest='disk = "thin"')
    [problem] = wait_for_codes(cluster, "thin-pool-used-twice")
    assert problem["severity"] == "error" and "san/data" in problem["message"]
    for node in cluster.nodes:
        describe(node, guest='disk = "lv"')
    cluster.wait(40)
    wait_for_codes(cluster)


def double_use_events(node, *options):
    events = json.loads(node.run("events", "-o", "json", *options).stdout)["events"]
    return [(event["code"], event["wwid"], event["nodes"]) for event in events if event["kind"] == "double-use"]


@pytest.mark.slow
@pytest.mark.parametrize("in_maintenance", [False, True])
def test_a_short_double_use_is_an_event_and_an_incident_and_a_live_migration_is_neither(cluster, in_maintenance):
    n1, n2 = cluster.nodes
    for node in cluster.nodes:
        if in_maintenance:
            n1.run("node", "maintenance", node.name, "on", "--reason", "x")
        describe(node, guest='disk = "lv"')
    cluster.wait(40)
    assert not double_use_events(n1) and not n1.get("/v1/incidents")["incidents"]
    describe(n1, guest='disk = "thin"')
    describe(n2, guest='disk = "thin", running = false')
    cluster.wait_for("the event", lambda: double_use_events(n1), 90, 1)
    describe(n2)
    cluster.wait(60)
    for node in cluster.nodes:
        assert double_use_events(node, "--node", "n2") == [("thin-pool-active-twice", WWID, ["n1", "n2"])]
        [incident] = node.get("/v1/incidents")["incidents"]
        assert incident["code"] == "thin-pool-active-twice" and incident["down_seconds"] < MINOR_SECONDS


@pytest.mark.slow
def test_a_short_double_mount_is_an_event_and_an_incident_even_in_maintenance(cluster):
    n1, n2 = cluster.nodes
    for node in cluster.nodes:
        n1.run("node", "maintenance", node.name, "on", "--reason", "x")
    describe(n2, "/srv/data")
    cluster.wait_for("the event", lambda: double_use_events(n1), 30, 1)
    describe(n2)
    cluster.wait(60)
    assert double_use_events(n1) == [("mounted-twice", WWID, ["n1", "n2"])]
    [incident] = n1.get("/v1/incidents")["incidents"]
    assert incident["code"] == "mounted-twice" and incident["down_seconds"] < MINOR_SECONDS

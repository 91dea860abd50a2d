"""Who has a LUN as their disk: from a host's files and processes to the refusal."""

import pytest
from msgspec.structs import replace

from apply.cells.tasks import DiskUsers, LunInspection
from apply.tasks.writes.users import LunInUse, all_users, check_users, disk_users, is_guest_disk, unchecked_users
from store.errors import UnavailableError
from tests.apply.tasks.inspected_host import DOMAIN, REMOTE_VM, THIS, WWID, host_with_hypervisors

pytestmark = pytest.mark.anyio

SCOPE = "/qemu.slice/104.scope"


@pytest.fixture
def host(tmp_path, monkeypatch):
    return host_with_hypervisors(tmp_path, monkeypatch)


def verdict(answer, *, writer="n1", ignored=()):
    try:
        check_users({"n2": disk_users(answer)}, lun="old", writer=writer, ignored=ignored)
    except LunInUse as error:
        return "guest" if error.by_guest else "other"
    except UnavailableError:
        return "unknown"
    return "free"


def domain(device):
    return lambda host: host.write(f"etc/{DOMAIN}", f"<domain><disk><source dev='{device}'/></disk></domain>")


def guest_on_a_volume(host):
    host.add_volume("dm-0")
    host.open_counts = lambda: {"dm-0": 2, "dm-2": 1}
    host.process(10, "kvm", "dm-2", SCOPE)
    host.link("dev/my-vg/data", "../dm-2")
    domain("/dev/my-vg/data")(host)


def stopped_guest_on_a_volume(host):
    host.inactive_volume()
    domain("/dev/my-vg/vm-1")(host)


def encrypted_volume(host):
    host.add_volume()
    host.add("dm-3", "secret", "CRYPT-1", on=("dm-2",))
    host.open_counts = lambda: {"dm-0": 1, "dm-1": 1}


SETUPS = {
    "unused": (lambda host: None, "free"),
    "running guest on a volume": (guest_on_a_volume, "free"),
    "stopped guest on a volume": (stopped_guest_on_a_volume, "free"),
    "encrypted volume": (encrypted_volume, "free"),
    "probe": (lambda host: host.process(10, "vgs", "dm-0"), "free"),
    "running guest": (lambda host: host.process(10, "kvm", "dm-0", SCOPE), "guest"),
    "qemu without a manager, on a path": (lambda host: host.process(10, "qemu-system-x86", "sda"), "guest"),
    "container on a partition": (lambda host: host.process(10, "sh", "dm-1", "/lxc/200/ns"), "guest"),
    "stopped guest": (domain("/dev/mapper/old"), "guest"),
    "stopped guest on a path": (domain("/dev/sda"), "guest"),
    "guest of another node": (lambda host: host.write(f"etc/{REMOTE_VM}", f"scsi0: san:0.0.3.scsi-{WWID}"), "guest"),
    "other program": (lambda host: host.process(10, "tgtd", "dm-0"), "other"),
    "hidden user": (lambda host: setattr(host, "open_counts", lambda: {"dm-0": 2}), "other"),
    "other device on the map": (lambda host: host.add("dm-3", "secret", "CRYPT-1", on=("dm-0",)), "other"),
    "broken domain": (lambda host: host.write(f"etc/{DOMAIN}", "<domain"), "unknown"),
    "unreadable contents": (lambda host: host.unreadable.update(("sda", "sdb")), "free"),
}


@pytest.mark.parametrize("name", SETUPS)
async def test_only_a_user_of_the_whole_lun_forbids_pvresize(host, name):
    prepare, expected = SETUPS[name]
    prepare(host)
    inspection = await host.inspect()
    assert (verdict(inspection), verdict(replace(inspection, disk_users=None))) == (expected, "unknown")
    assert verdict(inspection, ignored=["n2"]) == expected.replace("unknown", "free")
    assert verdict(inspection, writer="n2", ignored=["n2"]) == expected


@pytest.mark.parametrize("name", ["unused", "stopped guest", "guest of another node", "running guest on a volume"])
async def test_a_configured_guest_is_found_while_multipathd_is_stopped(host, name):
    async def stopped():
        raise UnavailableError("multipathd is not running", code="daemon-down")

    prepare, expected = SETUPS[name]
    prepare(host)
    host.read = stopped
    inspection = await host.inspect()
    assert (verdict(inspection), verdict(inspection, ignored=["n2"])) == (expected.replace("free", "unknown"), expected)
    assert not inspection.complete


async def test_the_users_of_nvme_paths_are_found(host):
    host.add("nvme0n1")
    host.answers = {"nvme0n1": THIS}

    async def no_scsi_disks():
        return []

    host.disks = no_scsi_disks
    assert verdict(await host.inspect()) == "free"
    host.process(10, "kvm", "nvme0n1", SCOPE)
    assert verdict(await host.inspect()) == "guest"


@pytest.mark.parametrize("answer", ["it is unreachable", LunInspection(), LunInspection(unknown=["multipathd is not running"])])
def test_a_missing_or_failed_inspection_is_unknown(answer):
    assert verdict(answer) == "unknown"
    [warning] = unchecked_users({"n2": disk_users(answer)})
    assert warning.startswith("n2 is ignored")


def test_a_node_that_could_not_be_asked_for_its_guests_passes_with_a_warning():
    [warning] = unchecked_users({"n1": DiskUsers(known=True), "n2": DiskUsers(known=True, unknown=["the level is low"])})
    assert warning == "the guests on n2 were not fully checked, because the level is low"


async def test_the_users_are_unknown_without_the_open_counts(host):
    inspection = await host.inspect(has_tools=False)
    assert verdict(inspection) == "unknown" and "open count" in inspection.disk_users.unknown[0]


def test_ignoring_one_node_does_not_excuse_another():
    with pytest.raises(UnavailableError, match="n3"):
        check_users({"n2": DiskUsers(), "n3": DiskUsers()}, lun="old", writer="n1", ignored=["n2"])


@pytest.mark.parametrize("field", [{"boot": ["it is listed in crypttab"]}, {"listed_in": ["fstab"]}, {"volume_group": "data"}])
def test_every_use_of_the_contents_forbids_a_new_group(field):
    inspection = LunInspection(complete=True, disk_users=DiskUsers(known=True), **field)
    assert all_users(inspection).others and not disk_users(inspection).others


def test_a_guest_is_ruled_out_only_if_all_nodes_have_answered():
    free, unknown, guest = DiskUsers(known=True), DiskUsers(), DiskUsers(guests=["guest 104"])
    assert [is_guest_disk(users) for users in ([free], [free, unknown], [], [unknown, guest])] == [False, None, None, True]


@pytest.mark.parametrize("users_in", [disk_users, all_users])
@pytest.mark.parametrize(("owner", "code"), [("n1", "in-use"), ("n2", "in-use-elsewhere")])
async def test_the_refusal_names_the_node_that_has_the_guest(host, users_in, owner, code):
    host.link("etc/pve/local", "nodes/n1")
    host.write("etc/pve/nodes/n1/lrm_status", "{}")
    host.write(f"etc/pve/nodes/{owner}/qemu-server/104.conf", f"scsi1: /dev/disk/by-id/dm-uuid-mpath-{WWID}")
    with pytest.raises(LunInUse) as caught:
        check_users({"n1": users_in(await host.inspect())}, lun="old", writer="n1", ignored=())
    assert caught.value.code == code and f"disk on {owner}: " in caught.value.message


def test_a_node_without_an_answer_may_use_the_contents():
    users = all_users("it is unreachable")
    assert (users.known, users.unknown) == (False, ["it is unreachable"])

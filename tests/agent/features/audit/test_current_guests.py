"""The libvirt guests that a host reports, and their comparison between two hosts, from the files to the proof."""

import itertools
from pathlib import Path
from unittest.mock import patch

import msgspec
import pytest

from agent.cluster.diagnosis.grouped.attribution import attribute
from agent.cluster.view.reported_cells import GivenCells
from agent.features.audit.checks.exclusive_guests import CHECK
from agent.features.audit.facts.autostart_guests import AutostartReader
from agent.features.audit.facts.current_guests import CurrentGuests, read_guests
from agent.features.audit.facts.current_mounts import decode_mounts
from agent.features.audit.model.check import Warn
from agent.features.audit.model.rival_mounts import Compared, MountReports, Peers, double_mounts
from apply.cells.audit.autostart_guests import AutostartFacts
from apply.cells.audit.current_mounts import CurrentMountFacts
from apply.cells.audit.facts import facts_cell, read_facts
from apply.tasks.inspection.domains import read_domain
from apply.volumes.inventory.domain_stamps import domains_stamp
from scripts.golden.__main__ import DIRECTORY
from scripts.golden.host.current_mounts import AUTOSTART, GUEST_STATES
from store.codes.entry import Effect
from store.codes.finding import Subject, finding
from store.codes.guests import GUEST_PAUSED
from store.codes.maps import NAMESPACE_LOST
from store.health.cells import Cell
from tests.agent.features.audit.boot_host import WWID
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.audit.libvirt_files import IN, MIGRATIONS, OUT, PASSWORD, UUID, definition, disk, status
from tests.agent.features.audit.mount_host import OTHER, WORKING, MountHost, verdict

pytestmark = pytest.mark.anyio
DATA = disk("/dev/mapper/data")
STATE_FILE = "run/libvirt/qemu/shop.xml"
SAVE_FILE = "var/lib/libvirt/qemu/save/shop.save"
TOKENS = itertools.count()


class KvmHost(MountHost):
    def __init__(self, root):
        super().__init__(root)
        self.add_volume()
        session = self.write("sys/devices/platform/host1/session1/target1:0:0/1:0:0:0")
        for name in ("sda", "sdc"):
            self.write(f"sys/block/{name}").joinpath("device").symlink_to(Path("../..", session.relative_to(root / "sys")))
        self.reader = CurrentGuests(root, "boot", lambda: str(next(TOKENS)))

    def start(self, state="running/booted", disks=DATA, opened="/dev/dm-0", *, name="shop", **more):
        """Start the guest, or change it."""
        link = self.write("proc/70/fd") / "9"
        link.unlink(missing_ok=True)
        link.symlink_to(f"{self.root}{opened}" if opened.startswith("/dev/") else opened)
        self.change({f"run/libvirt/qemu/{name}.xml": status(name, disks, 70, state, **more)})

    def kill(self):
        """End the process while libvirtd is stopped."""
        self.change({"proc/70/fd/9": None})

    def autostart(self, disks=DATA, link="shop.xml"):
        file = "etc/libvirt/qemu/shop.xml"
        self.change({file: definition("shop", disks), f"etc/libvirt/qemu/autostart/{link}": Path(file)})

    def guests(self, before=()):
        return read_guests(self.root, "boot", before).found


class Pair:
    """Two hosts whose reports arrive when the test says so."""

    def __init__(self, directory):
        self.hosts = {name: KvmHost(directory / name) for name in ("n1", "n2")}
        self.n1, self.n2 = self.hosts.values()
        self.cells = {name: [] for name in self.hosts}

    def _reports(self):
        return MountReports(Compared.GUESTS).read(GivenCells(self.cells))

    async def report(self, name):
        host = self.hosts[name]
        await host.reader.update(Peers(name, self._reports(), self.hosts), domains_stamp(host.root), requested=False)
        facts = CurrentMountFacts(guests=host.reader.guests, departed_guests=host.reader.departed)
        self.cells[name] = [facts_cell(CurrentMountFacts.SUBJECT, facts)]

    async def halted(self):
        """Exchange reports, and return the nodes that have a halted guest."""
        await self.copies()
        return [name for name, report in self._reports().items() if report.halted]

    async def copies(self):
        """Exchange reports, and return whether each proven copy is paused."""
        for name in [*self.hosts] * 4:
            await self.report(name)
        return [side.read_only for double in double_mounts(self._reports(), self.hosts) for side in double.mounters]

    async def audit(self, older=()):
        """Return the results of the check."""
        reports = {}
        for name, host in self.hosts.items():
            facts = [await AutostartReader(host.audit_host()).read(True), CurrentMountFacts(guests=host.guests())]
            reports[name] = [WORKING, CurrentMountFacts()] if name in older else [WORKING, *facts]
        return list(CHECK.run(evidence_of(**reports)))


@pytest.fixture
def host(tmp_path):
    return KvmHost(tmp_path)


@pytest.fixture
def pair(tmp_path):
    """The guest runs on n1."""
    pair = Pair(tmp_path)
    pair.n1.start()
    return pair


@pytest.mark.parametrize(
    ("state", "job", "copies"),
    [
        ("running/booted", "", [False, False]),
        ("running/restored", "", [False, False]),
        ("running/booted", "backup", [False, False]),
        ("paused/user", "", [False, True]),
        ("paused/ioerror", "", [False, True]),
        ("paused/starting up", "migration in", []),
        ("paused/starting up", "start", []),
        ("paused/migration", "", [False, True]),  # saved while it was paused, and restored
        ("paused/from snapshot", "", [False, True]),
        ("paused/migration", "start", []),
        ("paused/migration", "migration in", []),
        ("paused/migration", "migration out", []),
        ("paused/post-copy", "migration out", []),
        ("paused/post-copy failed", "migration out", []),
        ("paused/user", "migration out", []),
        ("paused/ioerror", "migration out", []),
        ("paused/user", "migration in", []),
        ("paused/save", "save", []),
        ("shutdown/user", "", []),
        ("crashed/panicked", "", []),
    ],
)
async def test_a_second_process_is_a_copy_unless_it_is_part_of_a_migration_or_has_ended(pair, state, job, copies):
    pair.n2.start(state, job=job)
    assert await pair.copies() == copies


async def test_a_file_without_the_part_for_jobs_does_not_rule_out_a_migration(pair):
    pair.n2.start()
    pair.n2.change({STATE_FILE: f"<domstatus state='paused' reason='migration' pid='70'>{definition('shop', DATA)}</domstatus>"})
    assert await pair.copies() == []


@pytest.mark.parametrize("migration", MIGRATIONS)
async def test_no_moment_of_a_recorded_migration_looks_like_two_copies(pair, migration):
    for moment in MIGRATIONS[migration]:
        for host, (state, job) in zip((pair.n1, pair.n2), moment, strict=True):
            if state:
                host.start(state, job=job)
            else:
                host.change({STATE_FILE: None})
        assert await pair.copies() == [], moment
    pair.n1.start()
    pair.n2.start()
    assert await pair.copies() == [False, False]


@pytest.mark.parametrize(
    ("second", "is_copy"),
    [
        ({"name": "renamed"}, True),
        ({"uuid": "another"}, True),
        ({"name": "renamed", "uuid": "another"}, False),
        ({"disks": disk("/dev/mapper/other"), "opened": "/dev/dm-9"}, False),
        ({"disks": disk("/dev/vg/lv"), "opened": "/dev/dm-2"}, False),
        ({"opened": "/dev/dm-9"}, False),
        ({"disks": disk("/dev/mapper/data", "<shareable/>")}, False),
        ({"disks": disk("/dev/mapper/data", "<readonly/>")}, False),
        ({"disks": disk("/dev/mapper/data", "<transient/>")}, False),
        ({"disks": disk("/dev/mapper/data", device="cdrom")}, False),
        ({"disks": disk("/top.qcow2", "<backingStore type='block'><source dev='/dev/mapper/data'/></backingStore>")}, False),
    ],
)
async def test_a_copy_is_the_same_guest_with_the_same_exclusive_disk(pair, second, is_copy):
    pair.n2.start(**second)
    assert bool(await pair.copies()) == is_copy


@pytest.mark.parametrize(("image", "is_copy"), [("/mnt/a.qcow2", True), ("/mnt/b.qcow2", False), ("/local/a.qcow2", False)])
async def test_on_a_cluster_file_system_only_the_same_image_counts(pair, image, is_copy):
    pair.n1.mount({"/": "sdz1", "/srv": "dm-0"}, "ocfs2")
    pair.n2.mount({"/": "sdz1", "/mnt": "dm-0"}, "ocfs2")
    pair.n1.start(disks=disk("/srv/a.qcow2"), opened="/srv/a.qcow2")
    pair.n2.start(disks=disk(image), opened=image)
    assert bool(await pair.copies()) == is_copy


LINK = "/var/lib/datastores/5/disk.0"


@pytest.mark.parametrize(
    ("disks", "flags", "is_copy"),
    [
        (disk(LINK), "02140002", True),
        (disk(LINK), "02140000", False),  # a backing file that the definition does not list
        (disk(LINK, "<shareable/>"), "02140002", False),
        (disk(LINK) + disk("/dev/mapper/data", "<shareable/>"), "02140002", False),
    ],
)
async def test_a_disk_behind_a_link_is_what_the_process_writes_to(pair, disks, flags, is_copy):
    pair.n2.start(disks=disks)
    pair.n2.change({"proc/70/fdinfo/9": f"pos:\t0\nflags:\t{flags}"})
    assert bool(await pair.copies()) == is_copy


@pytest.mark.parametrize(
    ("links", "expected"),
    [
        ({LINK: "dev/mapper/data"}, "Warn"),
        ({"var/lib/datastores": "data/stores", "data/stores/5/disk.0": "dev/mapper/data"}, "Warn"),
        ({LINK: "dev/mapper/other"}, "passed"),
        ({LINK: LINK[1:]}, ""),
        ({"var/lib/datastores": "srv", "srv/5/disk.0": "dev/mapper/data"}, "passed"),  # a look at this link could hang
    ],
)
async def test_the_boot_follows_the_links_on_the_hosts_own_disk(pair, links, expected):
    pair.n2.mount({"/": "sdz1", "/srv": "dm-9"}, "ocfs2")
    pair.n2.change({link.lstrip("/"): Path(target) for link, target in links.items()})
    pair.n2.autostart(disk(LINK))
    assert verdict(await pair.audit()) == expected


@pytest.mark.parametrize(
    ("pool", "volume", "device"),
    [
        ("<pool type='logical'><source><name>vg</name></source></pool>", "lv", "/dev/vg/lv"),
        ("<pool type='logical'/>", "lv", "/dev/fast/lv"),
        ("<pool type='mpath'><target><path>/dev/mapper</path></target></pool>", "dm-0", "/dev/dm-0"),
        ("<pool type='disk'><source><device path='/dev/disk/by-id/wwn-0x5'/></source></pool>", "sdb1", "/dev/sdb1"),
        ("<pool type='disk'><source><device path='/dev/mapper/data'/></source></pool>", "data1", "/dev/mapper/data1"),
    ],
)
def test_a_volume_of_a_pool_has_one_path(host, pool, volume, device):
    host.change({"etc/libvirt/storage/fast.xml": pool})
    host.autostart(f"<disk type='volume'><source pool='fast' volume='{volume}'/></disk>")
    assert read_domain(host.root / "etc/libvirt/qemu/shop.xml", host.root).disks == [device]


@pytest.mark.parametrize("change", [KvmHost.kill, lambda host: host.start("paused/migration", job="migration out")])
async def test_a_confirmation_reads_the_state_and_checks_the_process_again(pair, change):
    await pair.copies()
    with patch(f"{__name__}.domains_stamp", return_value=domains_stamp(pair.n1.root)):
        change(pair.n1)
        pair.n2.start("running/migrated")
        await pair.report("n2")
        await pair.report("n2")
        await pair.report("n1")
    assert pair.n1.reader.guests == []


async def test_two_paused_processes_are_copies_only_after_one_has_run(pair):
    for host in (pair.n1, pair.n2):
        host.start("paused/user")
    assert await pair.copies() == []
    pair.n1.start("running/unpaused")
    assert await pair.copies() == [False, True]
    for state in ("paused/user", "paused/snapshot"):
        pair.n1.start(state)
        assert await pair.copies() == [True, True]
    pair.n2.kill()
    assert await pair.copies() == []


async def test_a_damaged_state_file_neither_ends_a_problem_nor_is_quoted(pair):
    pair.n2.start()
    await pair.copies()
    pair.n2.change({STATE_FILE: f"<?xml version='1.0' encoding='{PASSWORD}'?><domstatus"})
    assert await pair.copies() == [False, False]
    assert pair.n2.reader.unknown == "libvirt's file of the guest shop cannot be read"


def test_a_renamed_map_stays_the_guests_disk_and_a_new_start_is_another_guest(host):
    host.start()
    [guest] = host.guests()
    assert (guest.target, guest.guest_uuid, guest.volumes) == ("shop", UUID, [(WWID, "")])
    assert PASSWORD not in repr(guest)
    host.start(number=2)
    assert host.guests([guest])[0].identity != guest.identity
    host.start()
    host.change({"dev/mapper/data": None, "sys/block/dm-0/dm/name": "renamed"})
    assert host.guests([guest]) == [guest]


@pytest.mark.parametrize(
    ("state", "disks", "opened", "luns"),
    [
        ("paused/ioerror", DATA, "/dev/dm-0", [WWID]),
        ("paused/ioerror", disk("/dev/mapper/other", "<shareable/>"), "/dev/dm-9", [OTHER]),
        ("paused/ioerror", disk("/link/a.qcow2"), "/srv/a.qcow2", [WWID]),
        ("paused/ioerror", disk("/local/a.qcow2"), "/local/a.qcow2", []),
        ("paused/user", DATA, "/dev/dm-0", []),
        ("paused/watchdog", DATA, "/dev/dm-0", []),
        ("running/unpaused", DATA, "/dev/dm-0", []),
    ],
)
def test_only_a_guest_on_a_lun_that_an_io_error_has_paused_is_halted(host, state, disks, opened, luns):
    host.mount({"/": "sdz1", "/srv": "dm-2"})
    host.start(state, disks, opened)
    assert [lun for guest in host.guests() for lun in guest.halted_on] == luns


def test_a_log_on_a_lun_is_no_disk(host):
    host.mount({"/srv": "dm-2"})
    host.start("paused/ioerror", disk("/local/a.qcow2"), "/srv/console.log")
    host.change({"proc/70/fdinfo/9": "pos:\t0\nflags:\t02102001"})
    assert host.guests() == []


def test_a_guest_stays_halted_without_its_device_but_not_without_its_process(host):
    host.start()
    running = host.guests()
    host.start("paused/ioerror", opened="/dev/dm-0 (deleted)")
    halted = host.guests(host.guests(running))
    assert [guest.halted_on for guest in halted] == [[WWID]]
    host.kill()
    assert host.guests(halted) == []


@pytest.mark.parametrize("is_seen", [True, False])
async def test_a_halted_guest_stays_halted_through_a_migration_until_it_runs(pair, is_seen):
    pair.n1.start("paused/ioerror")
    assert await pair.halted() == ["n1"]
    if is_seen:
        pair.n1.start("paused/migration", job=OUT)
        pair.n2.start("paused/migration", job=IN)
        assert await pair.halted() == ["n1", "n2"]
    pair.n1.change({STATE_FILE: None})
    await pair.report("n1")
    pair.n2.start("paused/user")
    assert await pair.halted() == ["n2"]
    pair.n2.start("running/unpaused")
    assert await pair.halted() == []
    pair.n2.start("paused/user", number=2)
    assert await pair.halted() == [], "no node remembers the error"


@pytest.mark.parametrize("is_managed", [True, False])
async def test_a_halted_guest_stays_halted_through_a_save(pair, is_managed):
    pair.n1.start("paused/ioerror")
    await pair.copies()
    pair.n1.start("paused/save", job="save")
    assert await pair.halted() == ["n1"]
    pair.n1.change({STATE_FILE: None, SAVE_FILE: "" if is_managed else None})
    assert await pair.halted() == ["n1"] * is_managed
    pair.n1.change({SAVE_FILE: None})
    pair.n1.start("paused/migration", number=2)
    assert await pair.halted() == ["n1"]


async def test_a_discarded_save_and_a_new_start_end_the_error(pair):
    pair.n1.start("paused/ioerror")
    await pair.copies()
    pair.n1.change({STATE_FILE: None, SAVE_FILE: ""})
    pair.n2.start()
    assert (await pair.halted(), await pair.copies()) == (["n1"], []), "an image is no second copy"
    pair.n2.start("paused/user")
    assert await pair.halted() == ["n1"], "this process has run"
    pair.n2.change({STATE_FILE: None})
    pair.n1.change({SAVE_FILE: None})
    for state, job in (("paused/starting up", "start"), ("running/booted", ""), ("paused/user", "")):
        pair.n1.start(state, job=job, number=2)
        assert await pair.halted() == []


async def test_unchanged_guests_are_not_read_again(pair):
    await pair.copies()
    with patch("agent.features.audit.facts.current_guests.read_guests", side_effect=AssertionError):
        await pair.copies()


@pytest.mark.parametrize("link", ["shop.xml", "shop.xml.once"])
async def test_the_audit_warns_on_the_node_whose_boot_would_start_a_copy(pair, link):
    pair.n1.autostart()
    assert verdict(await pair.audit()) == "passed"
    pair.n2.autostart(link=link)
    warnings = {item.node: item.evidence for item in await pair.audit() if hasattr(item, "evidence")}
    assert warnings == {
        "n1": "the boot starts VM shop, which also starts at boot on n2",
        "n2": "the boot starts VM shop, which runs on n1",
    }


@pytest.mark.parametrize(
    ("disks", "expected"),
    [
        (DATA, "Warn"),
        (disk("/dev/mapper/other"), "passed"),
        (disk("/dev/mapper/data", "<shareable/>"), ""),
        (disk("/dev/vg/inactive"), "Warn"),
        ("<disk", "NotChecked"),
    ],
)
async def test_the_warning_needs_the_same_writable_disk(pair, disks, expected):
    pair.n2.autostart(disks)
    assert verdict(await pair.audit()) == expected


async def test_a_disk_that_only_the_boot_may_activate_casts_doubt_on_the_reboot(pair):
    pair.n2.autostart(disk("/dev/vg/inactive"))
    [doubt] = [item for item in await pair.audit() if isinstance(item, Warn)]
    assert (doubt.node, doubt.reboot) == ("n2", Effect.DOUBTS)
    pair.n2.autostart()
    [certain] = [item for item in await pair.audit() if isinstance(item, Warn)]
    assert certain.reboot is None and certain.faults != doubt.faults, "an acceptance of the doubt must not cover a proven copy"


async def test_an_older_peer_is_no_pass(pair):
    pair.n2.autostart()
    assert verdict(await pair.audit(older=["n1"])) == "NotChecked"


def test_the_golden_files_are_readable():
    folder = DIRECTORY / "guest_states-1"
    for name, kind, facts in (("mounts.cell", CurrentMountFacts, GUEST_STATES), ("autostart.cell", AutostartFacts, AUTOSTART)):
        assert read_facts(msgspec.msgpack.decode((folder / name).read_bytes(), type=Cell), kind).facts == facts
    assert decode_mounts((folder / "mounts.json").read_bytes()) == GUEST_STATES


@pytest.mark.parametrize(("dead", "problems"), [(WWID, 1), (OTHER, 2)])
def test_a_paused_guest_joins_the_problem_of_a_subsystem_only_if_its_own_namespace_is_dead(dead, problems):
    lost = finding(NAMESPACE_LOST, about=Subject.SUBSYSTEM, ids=["nqn.array"], nodes=["n1"])
    paused = finding(GUEST_PAUSED, about=Subject.LUN, ids=[WWID], nodes=["n1"])
    assert len(attribute([lost, paused], [], findings_of=lambda wwid: [lost] if wwid == dead else [])) == problems

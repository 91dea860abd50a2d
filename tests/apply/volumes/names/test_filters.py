"""LVM's filters as an obstacle to a rename, on a tree with the layout of a host."""

import json
import re

import pytest

from apply.host.run_command import ProgramOutput
from apply.volumes.names.filter_facts import read_filters
from apply.volumes.names.filters import next_device_name
from apply.volumes.names.model import Rename, RenameVerdict
from apply.volumes.names.obstacles import HostRenameCheck
from tests.apply.volumes.names.rename_host import WWID, Host

pytestmark = pytest.mark.anyio

BY_NAME = '"a|/dev/mapper/my-|", "r|.*|"'
VOLUME = "E:ID_FS_TYPE=LVM2_member\n"
WHOLE_LUN = f'"a|^/dev/disk/by-id/dm-uuid-(part[0-9]+-)?mpath-{WWID}$|"'


class LvmHost(Host):
    """A host with an inactive physical volume on the partition. Its `lvmconfig` prints lvm.conf, and no other command of LVM exists."""

    def __init__(self, root):
        super().__init__(root)
        self.has_lvm = True
        self.lvm_status = 0
        self.signatures = []
        self.started = []
        self.write("run/udev/data/b254:1", VOLUME)

    def configure(self, patterns, setting="global_filter", more=""):
        self.write("etc/lvm/lvm.conf", f"devices {{\n {setting} = [ {patterns} ]\n {more}\n}}\n")

    async def has(self, name):
        return self.has_lvm

    async def run(self, *argv, **options):
        if argv[0] == "systemctl":
            return await super().run(*argv, **options)
        self.started.append(argv[0])
        if argv[0] == "lvm":
            assert argv[1] == "lvmconfig"
            return ProgramOutput(self.lvm_status, (self.root / "etc/lvm/lvm.conf").read_text(), "Parse error")
        if self.signatures is None:
            return ProgramOutput(1, "", "Input/output error")
        listing = json.dumps({"signatures": [{"type": kind} for kind in self.signatures]})
        return ProgramOutput(0, {"blockdev": "1048576", "dd": "", "wipefs": listing}[argv[0]], "")


@pytest.fixture
def host(tmp_path):
    return LvmHost(tmp_path)


def rules_in(step):
    return re.findall(r'"[ar]\|\S+\|"(?:, "[ar]\|\S+\|")*', step)


@pytest.mark.parametrize("setting", ["filter", "global_filter"])
@pytest.mark.parametrize(
    ("patterns", "effect"),
    [
        (BY_NAME, "would then hide"),
        ('"a|dm-name-my-data|", "r|.*|"', "would then hide"),
        ('"a|my-data-part1$|", "r|.*|"', "would then hide"),
        ('"r|/dev/mapper/books|"', "would then hide"),
        ('"r|/dev/mapper/my-|"', "would no longer hide"),
        ('"a|books|", "r|.*|"', "would no longer hide"),
    ],
)
async def test_another_verdict_keeps_the_name_until_a_printed_rule_is_added(host, setting, patterns, effect):
    host.configure(patterns, setting)
    verdict = await host.verdict()
    assert verdict.obstacle == f"LVM's {setting} {effect} the physical volume on my-data-part1"
    assert not verdict.may_stop_user and set(host.started) == {"lvm"}
    rules = rules_in(verdict.step)
    assert [rule[1] for rule in rules] == (["a"] if effect == "would then hide" else ["r", "a"])
    for rule in rules:
        host.configure(f"{rule}, {patterns}", setting)
        assert await host.verdict() == RenameVerdict()


@pytest.mark.parametrize(
    "patterns",
    [
        '"a|/dev/mapper/|", "r|.*|"',
        '"a|my-data|", "a|books-part1$|", "r|.*|"',
        '"r|my-data|", "a|.*|"',
        '"r|.*|"',
        '"a|^/dev/mapper/my-data$|", "r|.*|"',
        '"a|/dev/dm-|", "a|my-data|", "r|.*|"',
        '"a|lvm-pv-uuid-x|", "a|my-data|", "r|.*|"',
    ],
)
async def test_the_same_verdict_on_each_physical_volume_is_no_obstacle(host, patterns):
    host.write("run/udev/data/b254:1", f"S:disk/by-id/lvm-pv-uuid-x\n{VOLUME}")
    host.configure(patterns)
    assert await host.verdict() == RenameVerdict()


async def test_a_device_must_pass_both_filters(host):
    host.configure(BY_NAME, more='filter = [ "r|.*|" ]')
    assert not (await host.verdict()).obstacle
    host.configure(BY_NAME, more=f"filter = [ {BY_NAME} ]")
    assert "first in filter and global_filter" in (await host.verdict()).step


async def test_the_rule_covers_the_whole_lun_unless_that_would_expose_a_partition(host):
    host.configure(BY_NAME)
    assert rules_in((await host.verdict()).step) == [WHOLE_LUN]
    host.add(2, "my-data-part2", f"part2-mpath-{WWID}", on=0)
    host.configure(f'"r|part2|", {BY_NAME}')
    assert rules_in((await host.verdict()).step) == [f'"a|^/dev/disk/by-id/dm-uuid-part1-mpath-{WWID}$|"']


async def test_the_rule_has_both_names_if_lvm_does_not_scan_the_links(host):
    scan = 'scan = [ "/dev/mapper" ]'
    host.configure(f"{WHOLE_LUN}, {BY_NAME}", more=scan)
    [rule] = rules_in((await host.verdict("b.c")).step)
    host.configure(f"{rule}, {BY_NAME}", more=scan)
    assert not (await host.verdict("b.c")).obstacle
    assert (await host.verdict("bxc")).obstacle


async def test_a_link_that_an_admins_rule_derives_from_the_name(host):
    host.write("run/udev/data/b254:1", f"S:san/my-data-part1\n{VOLUME}")
    host.configure('"a|/dev/san/my-|", "r|.*|"')
    assert (await host.verdict()).obstacle
    assert not (await host.verdict("my-books")).obstacle


@pytest.mark.parametrize(("new", "is_kept"), [("db", False), ("db7", True), ("", True)])
async def test_the_names_of_partitions_without_a_delimiter(host, new, is_kept):
    host.write("sys/block/dm-1/dm/name", "my-data1")
    host.configure('"a|mapper/(my-data|db|db7)1$|", "r|.*|"')
    assert bool((await host.verdict(new)).obstacle) == is_kept


@pytest.mark.parametrize(("is_on", "file", "is_kept"), [(1, "system.devices", False), (0, "system.devices", True), (1, "other", True)])
async def test_only_a_devices_file_that_is_in_use_replaces_the_filters(host, is_on, file, is_kept):
    host.configure(BY_NAME, more=f"use_devicesfile = {is_on}")
    host.write(f"etc/lvm/devices/{file}", "")
    assert bool((await host.verdict()).obstacle) == is_kept


async def test_no_program_runs_without_a_filter_without_lvm_or_in_a_quick_check(host):
    host.configure(BY_NAME, "# filter")
    assert await host.verdict() == RenameVerdict()
    host.configure(BY_NAME)
    quick = await HostRenameCheck(host.root, host).verdicts([Rename(WWID, "my-data", "books", is_quick=True)])
    assert quick[WWID] == RenameVerdict()
    host.has_lvm = False
    assert await host.verdict() == RenameVerdict()
    assert not host.started


async def test_the_files_are_read_if_the_settings_forbid_storage_tools(host):
    host.configure('"r|.*|"', "filter")
    host.write("etc/lvm/lvmlocal.conf", 'devices/filter = [ "a|my-data|" ]')
    verdicts = await HostRenameCheck(host.root, host, has_storage_tools=False).verdicts([Rename(WWID, "my-data", "books")])
    assert verdicts[WWID].obstacle and not host.started


@pytest.mark.parametrize(("patterns", "status"), [(BY_NAME, 4), ('"a|(|"', 0)])
async def test_unknown_filters_keep_the_name_of_a_physical_volume_but_prevent_no_rollback(host, patterns, status):
    host.configure(patterns)
    host.lvm_status = status
    verdict = await host.verdict()
    assert "unknown" in verdict.obstacle and not verdict.may_stop_user
    host.write("run/udev/data/b254:1", "E:ID_FS_TYPE=xfs")
    assert not (await host.verdict()).obstacle


@pytest.mark.parametrize(("signatures", "is_kept"), [([], False), (["ext4"], False), (["LVM2_member"], True), (None, True)])
async def test_a_device_in_which_udev_has_found_nothing_is_read(host, signatures, is_kept):
    host.write("run/udev/data/b254:1", "")
    host.signatures = signatures
    host.configure('"r|/dev/zd|"')
    assert not (await host.verdict()).obstacle and set(host.started) == {"lvm"}
    host.configure(BY_NAME)
    assert bool((await host.verdict()).obstacle) == is_kept


async def test_a_map_without_paths_is_not_read(host):
    host.write("run/udev/data/b254:0", "E:MPATH_DEVICE_READY=0")
    host.write("run/udev/data/b254:1", "")
    host.configure(BY_NAME)
    assert (await host.verdict()).obstacle and set(host.started) == {"lvm"}


@pytest.mark.parametrize(("new", "is_kept"), [("books", True), ("my-books", False)])
async def test_an_absent_map_may_return_with_a_physical_volume(host, new, is_kept):
    host.configure(BY_NAME)
    verdicts = await HostRenameCheck(host.root, host).verdicts([Rename("36002", "my-other", new)])
    assert bool(verdicts["36002"].obstacle) == is_kept


async def test_an_empty_answer_of_lvmconfig_does_not_mean_that_there_is_no_filter(host):
    host.write("etc/lvm/lvm.conf", "")
    host.write("etc/lvm/lvmlocal.conf", f"devices/filter = [ {BY_NAME} ]")
    assert "not understood" in (await host.verdict()).obstacle


async def test_an_unreadable_file_may_have_a_filter(host):
    (host.root / "etc/lvm/lvmlocal.conf").mkdir(parents=True)
    assert "lvmlocal.conf" in (await read_filters(host.root, None)).unknown


async def test_an_active_logical_volume_proves_a_physical_volume_that_udev_has_missed(host):
    host.write("run/udev/data/b254:1", "E:ID_FS_TYPE=xfs")
    host.add(2, "vg-lv", "LVM-" + "a" * 64, on=1)
    host.configure(BY_NAME)
    assert (await host.verdict()).obstacle.endswith("hide the physical volume on my-data-part1")


@pytest.mark.parametrize(("present", "partition", "expected"), [("mpatha", 0, "books"), ("mpatha-part1", 1, "books-part1")])
def test_a_device_gets_the_new_name_even_if_it_lacks_the_old_one(present, partition, expected):
    assert next_device_name(Rename(WWID, "my-data", "books"), present, partition) == expected

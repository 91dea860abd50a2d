"""The check that LVM still finds the active volume groups that the host needs."""

import pytest
from msgspec.structs import replace

from agent.features.audit.facts.hidden_groups import NeededGroupReader
from store.codes.audit.mounts import VG_HIDDEN, VOLUME_NOT_ACTIVATED
from store.codes.maps import IO_HANGS
from store.errors import UnavailableError
from store.health.cells import MULTIPATH_MAP, STORAGE, Cell
from tests.agent.features.audit.boot_host import WWID
from tests.agent.features.audit.mount_host import DEAD, GROUP_UUID, OTHER, WORKING, MountHost, verdict
from tests.agent.pasting import commands_in

pytestmark = pytest.mark.anyio

FOUND = {"vg_uuid": f"{GROUP_UUID[:6]}-{GROUP_UUID[6:]}", "vg_missing_pv_count": "0"}

VOLUME = {"vg_name": "vg", "lv_name": "lv", "vg_autoactivation": "enabled", "lv_autoactivation": "enabled"}
VOLUME |= {"vg_tags": "", "lv_tags": "", "lv_skip_activation": ""}
SKIPPED = VOLUME | {"lv_skip_activation": "skip activation"}


@pytest.fixture
def host(tmp_path):
    host = MountHost(tmp_path)
    host.add_volume()
    host.mount({"/srv": "dm-2"})
    return host


async def result(host):
    return verdict(host.run_check(VG_HIDDEN, await NeededGroupReader(host.audit_host()).read(True)))


@pytest.mark.parametrize(
    ("groups", "expected"),
    [([FOUND], "passed"), ([], "Warn"), ([FOUND | {"vg_uuid": "another"}], "Warn"), ([FOUND | {"vg_missing_pv_count": "1"}], "Warn")],
)
async def test_lvm_must_find_the_whole_group(host, groups, expected):
    host.groups = groups
    assert await result(host) == expected


@pytest.mark.parametrize(
    ("places", "files", "expected"),
    [
        ({}, {}, ""),
        ({"/rhev/data-center/mnt/blockSD/1/master": "dm-2"}, {}, ""),
        ({}, {"etc/fstab": "/dev/vg/lv /srv ext4 noauto"}, ""),
        ({}, {"etc/fstab": "/dev/vg/lv /srv ext4 _netdev"}, "Warn"),
        ({"/srv": "dm-3"}, {}, "Warn"),
        ({}, {"etc/pve/storage.cfg": "lvm: vms\n\tvgname vg"}, "Warn"),
        ({}, {"etc/pve/storage.cfg": "lvm: vms\n\tvgname vg\n\tnodes elsewhere"}, ""),
    ],
)
async def test_only_a_needed_group_is_checked(host, places, files, expected):
    host.device(3, "opened", "CRYPT-LUKS2-0123-opened", "dm-2")
    host.mount(places)
    host.change(files)
    host.access.is_proxmox_host = "etc/pve/storage.cfg" in files
    assert (await result(host), host.ran_lvm) == (expected, bool(expected))


async def test_the_cure_names_every_device_of_the_group(host):
    host.device(3, "vg-second", f"LVM-{GROUP_UUID}{'c' * 32}", "dm-9")
    host.cells["n1"].append(replace(WORKING, id=OTHER))
    warning, _ = host.run_check(VG_HIDDEN, await NeededGroupReader(host.audit_host()).read(True))
    devices = [f"/dev/disk/by-id/dm-uuid-{uuid}" for uuid in (f"mpath-{OTHER}", f"part1-mpath-{WWID}")]
    assert [words[-1] for words in commands_in(warning.cure) if "--adddev" in words] == devices
    assert all(f'"a|^{device}$|"' in warning.cure for device in devices)


async def test_the_group_of_a_storage_is_needed(host):
    host.mount({})
    host.cells["n1"].append(Cell(STORAGE, "vms", "healthy", (), {"type": "lvm", "vg": "vg"}))
    assert await result(host) == "Warn"


@pytest.mark.parametrize("cells", [[DEAD], []])
async def test_a_group_that_lvm_cannot_read_is_not_called_hidden(host, cells):
    host.cells["n1"] = cells
    assert await result(host) == "NotChecked" and not host.ran_lvm


@pytest.mark.parametrize(
    ("state", "reasons", "detail"),
    [("failed", (IO_HANGS,), {}), ("healthy", (), {"path_list": [{"id": "fc:1>a", "class": "active", "dev_state": "blocked"}]})],
)
async def test_lvm_does_not_run_while_another_map_blocks(host, state, reasons, detail):
    host.cells["n1"].append(Cell(MULTIPATH_MAP, OTHER, state, reasons, detail))
    with pytest.raises(UnavailableError):
        await result(host)
    assert not host.ran_lvm


async def test_a_failed_report_is_no_verdict(host):
    host.groups = None
    with pytest.raises(UnavailableError):
        await result(host)


async def test_a_report_without_root_is_no_verdict(host, monkeypatch):
    reader = NeededGroupReader(host.audit_host())
    host.access.is_real = True
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    with pytest.raises(UnavailableError):
        await reader.read(True)


async def activation_results(host, volume, source="/dev/vg/lv"):
    host.groups, host.volumes = [FOUND], [volume]
    host.change({"etc/fstab": f"{source} /srv ext4 _netdev"})
    return host.run_check(VOLUME_NOT_ACTIVATED, await NeededGroupReader(host.audit_host()).read(True))


@pytest.mark.parametrize(
    ("volume", "lvm_conf", "expected"),
    [
        (VOLUME, {}, "passed"),
        (SKIPPED, {}, "Warn"),
        (VOLUME | {"lv_autoactivation": ""}, {}, "Warn"),
        (VOLUME | {"vg_autoactivation": ""}, {}, "Warn"),
        (VOLUME, {"activation/auto_activation_volume_list": '["pve"]'}, "Warn"),
        (VOLUME, {"activation/auto_activation_volume_list": '["vg/lv"]'}, "passed"),
        (VOLUME, {"activation/volume_list": '["pve"]'}, "Warn"),
        (VOLUME | {"lv_tags": "n1"}, {"activation/volume_list": '["@*"]'}, "passed"),
        (VOLUME, {"global/event_activation": "0"}, "Warn"),
        (VOLUME | {"lv_name": "other"}, {}, "NotChecked"),
    ],
)
async def test_lvm_must_activate_the_volume_of_an_entry(host, volume, lvm_conf, expected):
    host.lvm_conf = lvm_conf
    assert verdict(await activation_results(host, volume)) == expected


@pytest.mark.parametrize(
    ("version", "lvm_conf", "expected"),
    [
        ("2.03.16", {"devices/global_filter": '["a|^/dev/mapper/data$|","r|.*|"]'}, "Warn"),
        ("2.03.16", {"devices/filter": '["a/mapper/","r/.*/"]'}, "Warn"),
        ("2.03.17", {"devices/global_filter": '["a|^/dev/mapper/data$|","r|.*|"]'}, "passed"),
        ("2.03.16", {"devices/global_filter": '["a|^/dev/dm-|","r|.*|"]'}, "passed"),
        ("2.03.16", {"devices/global_filter": '["r|/dev/zd.*|","r|/dev/rbd.*|"]'}, "passed"),
        ("2.03.16", {"devices/global_filter": '["r|.*|"]', "devices/use_devicesfile": "1"}, "passed"),
    ],
)
async def test_some_versions_of_lvm_miss_the_links_of_a_map_at_boot(host, version, lvm_conf, expected):
    host.lvm_conf, host.lvm_version = lvm_conf, version
    assert verdict(await activation_results(host, VOLUME)) == expected
    host.groups = []
    warning, _ = host.run_check(VG_HIDDEN, await NeededGroupReader(host.audit_host()).read(True))
    assert ('"a|' in warning.cure) == (version == "2.03.17")


async def test_an_older_lvm_activates_without_events(host):
    host.lvm_conf, host.lvm_version = {"global/event_activation": "0"}, "2.03.14"
    assert verdict(await activation_results(host, VOLUME)) == "passed"


@pytest.mark.parametrize(("uuid", "expected"), [("CRYPT-LUKS2-0123-upper", "Warn"), (f"LVM-{GROUP_UUID}{'c' * 32}", "NotChecked")])
async def test_a_volume_below_an_entry_is_needed_unless_lvm_activates_it_itself(host, uuid, expected):
    host.device(3, "vg-upper", uuid, "dm-2")
    results = await activation_results(host, SKIPPED, "/dev/mapper/vg-upper")
    assert [type(result).__name__ for result in results if verdict([result]) != "passed"] == [expected]


@pytest.mark.parametrize(("where", "source"), [("/", "/dev/vg/lv"), ("/srv", "/dev/sdz1")])
async def test_the_root_volume_and_a_volume_without_an_entry_need_no_autoactivation(host, where, source):
    host.mount({where: "dm-2"})
    assert await activation_results(host, SKIPPED, source) == []


@pytest.mark.parametrize(
    ("volume", "storage_cfg", "programs"),
    [
        (SKIPPED, "", ["lvchange"]),
        (SKIPPED | {"lv_autoactivation": ""}, "", ["lvchange", "lvchange"]),
        (SKIPPED | {"vg_autoactivation": ""}, "", []),
        (SKIPPED, "lvm: vms\n\tvgname vg\n\tshared 1\n\tnodes elsewhere", ["perl"]),
    ],
)
async def test_a_command_changes_only_the_volume_and_takes_the_storages_lock(host, volume, storage_cfg, programs):
    host.change({"etc/pve/storage.cfg": storage_cfg})
    warning, _ = await activation_results(host, volume)
    assert [words[0] for words in commands_in(warning.cure) if "vg/lv" in words] == programs

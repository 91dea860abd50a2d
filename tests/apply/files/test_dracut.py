"""The initramfs warnings on a host that uses dracut."""

from pathlib import Path

import pytest

from tests.apply.files.initramfs_host import ALIAS, HOOK, InitramfsHost, boot_from_lun

ADDED = 'add_dracutmodules+=" multipath "\n'


def stale_host(root: Path, settings: str, image: str = "boot/initramfs-6.1.img") -> InitramfsHost:
    """Return a host whose drop-in has changed since dracut built the image."""
    host = InitramfsHost(root)
    host.hook.unlink()
    host.write(root / "usr/lib/dracut/modules.d/90multipath/module-setup.sh", '/etc/multipath.conf "$config_dir"/*')
    host.write(root / "usr/lib/dracut/dracut.conf.d/01-dist.conf", 'hostonly="yes"\n')
    host.write(root / "etc/dracut.conf.d/local.conf", settings)
    host.write(root / "etc/machine-id", "abc\n")
    host.write(root / "usr/lib/modules/6.1/pkgbase", "linux\n")
    host.write(root / image)
    host.write(host.drop_in)
    return host


@pytest.mark.parametrize("name", ["initramfs-6.1.img", "initrd-6.1", "initrd.img-6.1", "abc/6.1/initrd", "initramfs-linux.img"])
def test_the_warning_names_the_command_that_ends_it(tmp_path: Path, name: str) -> None:
    host = stale_host(tmp_path, ADDED, f"boot/{name}")
    assert f"outdated configuration (conf.d). Run `dracut --force /boot/{name} 6.1`" in host.note()
    assert host.hint("initramfs-stale").startswith(f"Run `dracut --force /boot/{name} 6.1` before")
    host.write(tmp_path / "boot" / name)
    assert host.note() == ""


@pytest.mark.parametrize(
    ("settings", "warns"),
    [
        ("", False),
        (f"# {ADDED}", False),
        ("hostonly=no\n", True),
        ('hostonly="no"\nomit_dracutmodules+=" multipath "\n', False),
        ("force_add_dracutmodules+=' multipath '\n", True),
    ],
)
def test_only_an_image_with_the_module_is_checked(tmp_path: Path, settings: str, warns: bool) -> None:
    assert bool(stale_host(tmp_path, settings).note()) == warns


@pytest.mark.parametrize(
    ("mount_point", "mounted", "lower", "warns"),
    [("/", "dm-2", "dm-0", True), ("/srv", "dm-2", "dm-0", False), ("/", "md0p1", "", True), ("/", "dm-2", "md0p1", True)],
)
def test_a_host_that_boots_from_a_map_has_the_module(tmp_path: Path, mount_point: str, mounted: str, lower: str, warns: bool) -> None:
    host = stale_host(tmp_path, "")
    host.write(tmp_path / "proc/self/mountinfo", f"30 1 0:35 / {mount_point} rw - btrfs /dev/mapper/vg-lv rw\n")
    (tmp_path / "dev/mapper").mkdir(parents=True)
    (tmp_path / "dev/mapper/vg-lv").symlink_to(f"../{mounted}")
    host.write(tmp_path / "dev" / mounted)
    host.write(tmp_path / "sys/block/dm-2/slaves" / (lower or "sda"))
    host.write(tmp_path / "sys/block/md0/slaves/dm-0")
    host.write(tmp_path / "sys/block/dm-0/dm/uuid", "mpath-36001\n")
    assert bool(host.note()) == warns


def test_the_image_of_another_generator_is_not_checked(tmp_path: Path) -> None:
    host = stale_host(tmp_path, ADDED, "boot/initrd.img-6.1")
    host.write(tmp_path / "usr/sbin/mkinitramfs")
    assert host.note() == ""


def test_a_newer_main_file_outdates_the_image(tmp_path: Path) -> None:
    host = stale_host(tmp_path, ADDED)
    host.write(tmp_path / "boot/initramfs-6.1.img")
    host.paths.main_conf.write_text("defaults {\n}\n")
    assert "outdated multipath.conf. Run `dracut" in host.note()


def test_a_debian_host_that_has_switched_to_dracut_keeps_the_other_hook(tmp_path: Path) -> None:
    host = stale_host(tmp_path, ADDED, "boot/initrd.img-6.1")
    host.write(host.hook, HOOK)
    host.write(tmp_path / "usr/sbin/mkinitramfs")
    host.write(tmp_path / "etc/kernel/postinst.d/dracut")
    assert "outdated configuration (conf.d). Run `dracut" in host.note()
    host.write(tmp_path / "usr/sbin/update-initramfs")
    assert host.note() == "", "it has switched back, and dracut's configuration file has stayed"


def test_a_drop_in_renames_the_root(tmp_path: Path) -> None:
    host = stale_host(tmp_path, "")
    host.write(host.paths.main_conf, ALIAS)
    boot_from_lun(host, "system")
    host.write(tmp_path / "boot/grub/grub.cfg", "root=/dev/mapper/system")
    host.write(host.drop_in, ALIAS.replace("system", "renamed"))
    host.write(host.image)
    assert host.note().startswith("boot-name: ")
    assert "then run `dracut --force /boot/initrd.img-6.1 6.1`" in host.hint("boot-name")

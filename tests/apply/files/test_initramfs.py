"""Detection of an outdated initramfs from file modification times."""

import os
from pathlib import Path

import pytest

from apply.files.header import with_header
from tests.apply.files.initramfs_host import ALIAS, HOOK, InitramfsHost, boot_from_lun

WITH_DROP_INS = HOOK + "cp -r /etc/multipath/conf.d $DESTDIR/etc/multipath/\n"


@pytest.fixture
def host(tmp_path: Path) -> InitramfsHost:
    return InitramfsHost(tmp_path)


@pytest.mark.parametrize("pinned", [True, False])
def test_the_lines_of_attached_volumes_are_ignored_where_the_host_keeps_find_multipaths(host: InitramfsHost, pinned: bool) -> None:
    main = with_header("defaults {\n" + '\tfind_multipaths "strict"\n' * pinned + '\tuser_friendly_names "no"\n}\n').decode()
    host.write(host.drop_in, main)
    host.write(host.image)
    host.write(host.paths.wwids)
    host.write(host.paths.bindings, "mpatha 3600a\n")
    assert bool(host.note()) is pinned
    host.write(host.drop_in, main)
    assert "outdated allow-list" in host.note(), "the configured LUNs may have changed"


def test_a_newer_allow_list_is_reported_until_the_image_is_rebuilt(host: InitramfsHost) -> None:
    host.write(host.image)
    assert host.note() == ""
    host.write(host.paths.wwids)
    expected = f"initramfs-stale: {host.image} contains an outdated allow-list (wwids). Run `update-initramfs -u`"
    assert host.note() == expected
    host.write(host.root / "boot" / "initrd.img-6.2")
    assert host.note() == expected, "the image of another kernel"
    host.write(host.image)
    assert host.note() == ""


def test_drop_ins_count_where_the_hook_copies_them(host: InitramfsHost) -> None:
    host.write(host.image)
    host.write(host.drop_in)
    assert host.note() == "", "Debian's hook leaves them out"
    host.write(host.hook, WITH_DROP_INS)
    assert "outdated configuration (conf.d)." in host.note()
    host.write(host.paths.wwids)
    assert "outdated allow-list (wwids) and configuration (conf.d)." in host.note()
    host.write(host.image)
    host.paths.conf_dir.touch()
    os.utime(host.paths.conf_dir, (host.now - 1, host.now - 1))
    assert host.note() == ""
    host.drop_in.unlink()
    host.pass_time()
    assert "outdated configuration (conf.d)." in host.note(), "it is in the image still"


def test_a_newer_main_file_is_reported_if_the_hook_copies_it(host: InitramfsHost) -> None:
    host.write(host.paths.main_conf)
    host.write(host.image)
    assert host.note() == ""
    host.write(host.paths.main_conf)
    assert "outdated multipath.conf. Run `update-initramfs -u`" in host.note()
    host.write(host.hook, "cp /etc/multipath/wwids $DESTDIR/etc/multipath/\n")
    assert host.note() == ""


def test_newer_bindings_are_reported_if_they_contain_a_name(host: InitramfsHost) -> None:
    host.write(host.image)
    host.write(host.paths.bindings, "# Multipath bindings, Version : 1.0\n")
    assert host.note() == ""
    host.write(host.paths.bindings, "system 3600a\n")
    assert "outdated list of names (bindings)." in host.note()
    host.write(host.image)
    assert host.note() == ""


def test_nothing_is_reported_without_the_package_or_an_image(host: InitramfsHost) -> None:
    assert host.note() == ""
    host.write(host.image)
    host.write(host.paths.wwids)
    assert host.note()
    host.hook.unlink()
    assert host.note() == ""


@pytest.mark.parametrize(
    ("file", "text"),
    [
        ("boot/grub/grub.cfg", "\tlinux /boot/vmlinuz-6.1 root=/dev/mapper/system ro quiet\n"),
        ("etc/kernel/cmdline", "root=/dev/mapper/system-part2"),
    ],
)
def test_a_root_alias_from_a_drop_in_is_reported_until_the_image_contains_it(host: InitramfsHost, file: str, text: str) -> None:
    host.write(host.drop_in, ALIAS)
    host.write(host.image)
    assert host.note() == "", "nothing refers to the alias"
    host.write(host.root / file, text)
    expected = f"boot-name: /{file} has root=/dev/mapper/system, and {host.image} does not contain that alias of 3600a"
    assert host.note() == expected
    host.write(host.paths.main_conf, ALIAS)
    assert host.note().endswith(f"\n{expected}"), "the image is older than the file"
    host.write(host.image)
    assert host.note() == ""


@pytest.mark.parametrize(
    "root",
    ["root=UUID=5f1c", "root=/dev/mapper/system-root", "root=/dev/mapper/mpatha", "root=/dev/mapper/systems", "noroot=/dev/mapper/x"],
)
def test_a_root_with_an_unmanaged_name_is_ignored(host: InitramfsHost, root: str) -> None:
    host.write(host.drop_in, ALIAS + ALIAS.replace("system", "mpatha").replace("3600a", "3600b"))
    host.write(host.paths.bindings, "mpatha 3600b\n")
    host.write(host.root / "boot/grub/grub.cfg", f"linux /vmlinuz {root} ro")
    host.write(host.image)
    assert host.note() == ""


@pytest.mark.parametrize(("suffix", "uuid"), [("", "mpath-3600a"), ("-part2", "part2-mpath-3600a"), ("2", "part2-mpath-3600a")])
@pytest.mark.parametrize("file", ["boot/grub/grub.cfg", "boot/loader/entries/a.conf"])
@pytest.mark.parametrize(
    ("is_rebuilt", "wanted", "fails"),
    [(False, "system", False), (False, "renamed", True), (True, "system", True), (True, "renamed", False), (True, "vg-other", False)],
)
def test_a_renamed_root_must_match_in_the_image_and_the_boot_loader(
    host: InitramfsHost, suffix: str, uuid: str, file: str, is_rebuilt: bool, wanted: str, fails: bool
) -> None:
    host.write(host.paths.main_conf, ALIAS)
    boot_from_lun(host, f"system{suffix}", uuid)
    host.write(host.paths.main_conf, ALIAS.replace("system", "renamed"))
    host.write(host.root / file, f"linux /vmlinuz root=/dev/mapper/{wanted}{suffix} ro")
    if is_rebuilt:
        host.write(host.image)
    assert (f"boot-name: /{file} has root=/dev/mapper/{wanted}" in host.note()) == ("boot-name" in host.note()) == fails


def test_an_image_whose_names_are_unknown_is_only_outdated(host: InitramfsHost) -> None:
    host.write(host.paths.main_conf, ALIAS)
    boot_from_lun(host, "system")
    host.write(host.root / "boot/grub/grub.cfg", "root=/dev/mapper/system")
    host.write(host.image)
    host.write(host.paths.main_conf, ALIAS.replace("system", "renamed"))
    assert "initramfs-stale" in host.note() and "boot-name" not in host.note()


@pytest.mark.parametrize(
    ("name", "uuid", "fails"),
    [
        ("system", "mpath-3600a", True),
        ("bound", "mpath-3600a", False),
        ("mpathb", "mpath-3600a", False),
        ("3600a", "mpath-3600a", False),
        ("vg-root", "LVM-a", False),
    ],
)
def test_the_names_of_a_root_without_an_alias(host: InitramfsHost, name: str, uuid: str, fails: bool) -> None:
    host.write(host.paths.bindings, "bound 3600a\n")
    boot_from_lun(host, name, uuid)
    host.write(host.root / "boot/grub/grub.cfg", f"root=/dev/mapper/{name}")
    host.write(host.image)
    assert ("boot-name" in host.note()) == fails

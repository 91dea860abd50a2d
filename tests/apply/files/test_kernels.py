"""The newest kernel, and the one that the boot loader is known to start."""

import pytest

from apply.files.kernels import chosen_kernel, installed_kernels

OLD, NEW = "6.1.0-9-amd64", "6.1.0-18-amd64"
MENU, ENVIRONMENT = "boot/grub/grub.cfg", "boot/grub/grubenv"
ENTRIES = f"""menuentry 'Debian' $id 'simple' {{\n\tlinux /vmlinuz-{NEW} ro\n}}
submenu 'More' $id 'more' {{\n\tmenuentry 'Linux {OLD}' $id 'gnulinux-{OLD}-advanced' {{\n\t\tlinux /vmlinuz-{OLD} ro\n\t}}\n}}"""
SAVED = 'if [ "${next_entry}" ] ; then\n set default="${next_entry}"\nelse\n set default="${saved_entry}"\nfi\n'
LOADER = "sys/firmware/efi/efivars/LoaderInfo-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f"


def write(root, files):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


def test_kernels_are_ordered_by_version(tmp_path):
    releases = ["5.14.0-70.el9.x86_64", "5.14.0-427.el9.x86_64", "5.14.0-427.13.1.el9_4.x86_64"]
    others = ["vmlinuz", "vmlinuz-0-rescue-99", "vmlinuz-linux", "vmlinux-9.1-default.gz", "vmlinuz-9.1.dpkg-tmp", "config-9.1"]
    write(tmp_path, {f"boot/{name}": "" for name in (*others, *(f"vmlinuz-{release}" for release in releases))})
    write(tmp_path, {"usr/lib/modules/6.0.1/vmlinuz": "", "usr/lib/modules/7.0.1/modules.dep": ""})
    assert installed_kernels(tmp_path) == [*releases, "6.0.1"]


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({}, ""),
        ({MENU: f'set default="0"\n{ENTRIES}'}, NEW),
        ({MENU: f"linux /vmlinuz-{OLD}"}, OLD),
        ({MENU: f"linux /vmlinuz-{OLD}", LOADER: "\0".join("systemd-boot 257")}, ""),
        ({MENU: f'set default="1>0"\n{ENTRIES}'}, ""),
        ({MENU: f'set default="more>gnulinux-{OLD}-advanced"\n{ENTRIES}'}, OLD),
        ({MENU: f'set default="gnulinux-{OLD}-advanced"\n{ENTRIES}'}, ""),
        ({MENU: f'set default="more>typo-{OLD}"\n{ENTRIES}'}, ""),
        ({MENU: SAVED + ENTRIES, ENVIRONMENT: f"saved_entry=More>Linux {OLD}"}, OLD),
        ({MENU: SAVED + ENTRIES, ENVIRONMENT: f"saved_entry=More>Linux {OLD}\nnext_entry=0"}, NEW),
        ({MENU: f"{SAVED}blscfg", ENVIRONMENT: f"saved_entry=id-{OLD}", f"boot/loader/entries/id-{OLD}.conf": ""}, OLD),
        ({MENU: f"{SAVED}blscfg", ENVIRONMENT: f"saved_entry=id-{OLD}"}, ""),
        ({MENU: f"blscfg\nlinux /vmlinuz-{OLD}"}, ""),
        ({"etc/kernel/proxmox-boot-pin": OLD}, OLD),
        ({"etc/kernel/proxmox-boot-pin": "5.15.1-pve"}, ""),
    ],
)
def test_the_choice_of_the_boot_loader(tmp_path, files, expected):
    write(tmp_path, files)
    assert chosen_kernel(tmp_path, [OLD, NEW]) == expected

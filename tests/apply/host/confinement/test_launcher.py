"""The launcher on the real kernel. Each test has its own mount namespace as the host, with shared mounts as under systemd.

An older kernel is imitated by replacing the number of a system call with one that does not exist.
"""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from apply.host.confinement import launcher
from scripts.cluster.patience import patient

pytestmark = pytest.mark.slow

NAMESPACES = ("unshare", *(("--map-root-user",) if os.geteuid() else ()), "--mount", "--pid", "--fork", "--kill-child", "--mount-proc")
NO_LANDLOCK = "launcher._LANDLOCK_CREATE_RULESET = 9999"
KERNELS = {
    "landlock": "",
    "first-landlock": "launcher.landlock_version = lambda: 1",
    "namespace": NO_LANDLOCK,
    "neither": f"{NO_LANDLOCK}; launcher._MOUNT_SETATTR = 9999",
}
HOST = """
    mount --make-rshared /
    mkdir own disk tools tools/ifupdown2
    mount -t tmpfs disk disk
    echo old > disk/file
    mkdir disk/directory
    confined() { "$PYTHON" -ISBc "$LAUNCH" "$PWD/own" "$@"; }
    tool() { printf '#!/bin/sh\\n%s\\n' "$2" > "tools/$1"; chmod +x "tools/$1"; }
    state() { find disk -printf '%p %s %T@ %m\\n' | sort; cat /proc/self/mountinfo; }
"""
WRITES = (
    "echo new > disk/file; echo new >> disk/file; rm disk/file; mv disk/file disk/moved; mv disk/file own; rmdir disk/directory; "
    "mkdir disk/new; echo new > disk/new-file; ln -s file disk/link; ln disk/file disk/hard; mkfifo disk/fifo; "
    "ln -s ../disk/file own/link; echo new > own/link"
)


def on_host(directory: Path, kernel: str, script: str) -> str:
    """Run a script with the shell functions of `HOST`, and return its output."""
    if subprocess.run([*NAMESPACES, "true"], capture_output=True, check=False).returncode:
        pytest.skip("mount and PID namespaces are not available")
    if "landlock" in kernel and not launcher.landlock_version():
        pytest.skip("Landlock is not available")
    launch = f"import sys; sys.path.append({str(Path(launcher.__file__).parent)!r}); import launcher\n{KERNELS[kernel]}\n"
    environment = {**os.environ, "PYTHON": sys.executable, "LAUNCH": f"{launch}launcher.main(*sys.argv[1:])"}
    command = [*NAMESPACES, "sh", "-ec", HOST + script]
    done = subprocess.run(command, env=environment, cwd=directory, capture_output=True, text=True, timeout=patient(60), check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize("kernel", ["landlock", "first-landlock", "namespace"])
def test_a_program_writes_only_to_its_own_directory(tmp_path: Path, kernel: str) -> None:
    script = f"""
        tool writer '{WRITES}; mkdir own/new && echo own > own/new/file && echo > /dev/null && cat disk/file own/new/file'
        state > before; confined tools/writer; state | diff before -
        echo host > disk/file; cat disk/file
    """
    assert on_host(tmp_path, kernel, script) == "old\nown\nhost\n"


@pytest.mark.parametrize("kernel", ["landlock", "namespace"])
def test_a_program_cannot_truncate_a_file(tmp_path: Path, kernel: str) -> None:
    if kernel == "landlock" and launcher.landlock_version() < 3:
        pytest.skip("this version of Landlock does not cover truncate(2)")
    script = """! confined "$PYTHON" -ISc 'import os; os.truncate("disk/file", 0)'; cat disk/file"""
    assert on_host(tmp_path, kernel, script) == "old\n"


def test_root_without_capabilities_is_confined_too(tmp_path: Path) -> None:
    script = """
        tool writer 'echo new > disk/file; cat disk/file'
        setpriv --bounding-set=-all --inh-caps=-all "$PYTHON" -ISBc "$LAUNCH" "$PWD/own" tools/writer
    """
    assert on_host(tmp_path, "landlock", script) == "old\n"


def test_only_lvm_gets_its_locks_and_the_device_mapper(tmp_path: Path) -> None:
    script = """
        mount -t tmpfs run /run; mount -t tmpfs dev /dev; mkdir /run/lock /run/lvm /dev/mapper; touch /dev/mapper/control
        for name in lvm dmsetup blkid ifquery; do
            tool $name 'for file in /run/lock/a /run/lvm/a /run/a /dev/mapper/control /dev/mapper/a; do echo > $file && echo $file; done'
            echo $name $(confined tools/$name)
        done
    """
    expected = ["lvm /run/lock/a /run/lvm/a /dev/mapper/control", "dmsetup /dev/mapper/control", "blkid", "ifquery"]
    assert on_host(tmp_path, "landlock", script).splitlines() == expected


@pytest.mark.parametrize(("kernel", "expected"), [("landlock", ""), ("namespace", "grep\n"), ("neither", "")])
def test_a_namespace_is_the_last_resort_and_never_for_a_program_that_opens_devices(tmp_path: Path, kernel: str, expected: str) -> None:
    script = """
        for name in lvm blkid dmsetup grep; do
            tool $name 'readlink /proc/self/ns/mnt'
            namespace=$(confined tools/$name); [ -n "$namespace" ]
            [ "$namespace" = "$(readlink /proc/self/ns/mnt)" ] || echo $name
        done
    """
    assert on_host(tmp_path, kernel, script) == expected


def test_the_host_unmounts_a_file_system_while_a_program_hangs(tmp_path: Path) -> None:
    script = """
        mkfifo started; tool hang 'echo $$ > started; exec sleep 60'
        confined tools/hang & read pid < started
        grep " $PWD/disk " /proc/$pid/mountinfo | grep -c " ro,.* master:.* - tmpfs disk rw"
        umount disk
        grep -c " $PWD/disk " /proc/$pid/mountinfo || true
    """
    assert on_host(tmp_path, "namespace", script) == "1\n0\n"


def test_sysfs_does_not_look_like_that_of_a_container(tmp_path: Path) -> None:
    script = "tool ask 'test -w /sys && echo writable || echo read-only'; tools/ask; confined tools/ask"
    outside, inside = on_host(tmp_path, "namespace", script).split()
    assert inside == outside


@pytest.mark.parametrize("kernel", ["landlock", "namespace", "neither"])
def test_lvm_reads_its_settings_but_leaves_its_devices_file_alone(tmp_path: Path, kernel: str) -> None:
    script = """
        mkdir -p etc/lvm/devices/backup; echo settings > etc/lvm/lvm.conf; echo old > etc/lvm/devices/system.devices
        cp /etc/ld.so.cache etc; mount --bind etc /etc
        tool lvm 'cd ${LVM_SYSTEM_DIR:-/etc/lvm}; cat lvm.conf devices/system.devices; echo new > devices/system.devices || true'
        confined tools/lvm; cat /etc/lvm/devices/system.devices
    """
    assert on_host(tmp_path, kernel, script) == "settings\nold\nold\n"


IFUPDOWN2 = """
    mount -t tmpfs var /var/tmp
    tool ifupdown2/main 'rm disk/file; mkdir -p /var/tmp/network && echo answer'; ln -s ifupdown2/main tools/ifquery
"""


@pytest.mark.parametrize("kernel", ["landlock", "namespace"])
def test_ifupdown2_answers_without_its_state_directory(tmp_path: Path, kernel: str) -> None:
    assert on_host(tmp_path, kernel, f"{IFUPDOWN2} confined tools/ifquery; ls /var/tmp; cat disk/file") == "answer\nold\n"


def test_without_a_means_only_a_program_that_is_known_to_write_is_refused(tmp_path: Path) -> None:
    script = (
        f"{IFUPDOWN2} confined tools/ifquery 2>&1; echo; cat disk/file; rm tools/ifquery; tool ifquery 'echo one'; confined tools/ifquery"
    )
    refusal, *others = on_host(tmp_path, "neither", script).splitlines()
    assert refusal.startswith(launcher.FAILED) and others == ["old", "one"]


@pytest.mark.parametrize(("kernel", "expected"), [("namespace", "old\n"), ("landlock", "answer\nnetwork\nold\n")])
def test_there_is_no_namespace_if_it_would_keep_a_disk_mounted(tmp_path: Path, kernel: str, expected: str) -> None:
    script = f"""{IFUPDOWN2}
        mount -t tmpfs proc /proc; mkdir /proc/self
        printf '2 1 8:1 / / rw - ext4 a rw\\n3 2 253:0 / /srv rw - xfs b rw\\n' > /proc/self/mountinfo
        confined tools/ifquery; ls /var/tmp; cat disk/file
    """
    assert on_host(tmp_path, kernel, script) == expected


@pytest.mark.parametrize(
    ("root_tags", "device", "kind", "expected"),
    [
        ("shared:1 ", "253:0", "xfs", True),
        ("master:1 ", "253:0", "xfs", True),
        ("", "253:0", "xfs", False),
        ("", "0:40", "btrfs", False),
        ("", "0:40", "zfs", False),
        ("", "0:4", "nsfs", True),
    ],
)
def test_an_unmount_propagates_only_below_a_shared_mount(root_tags: str, device: str, kind: str, expected: bool) -> None:
    table = f"2 1 8:1 / / rw {root_tags}- ext4 /dev/sda1 rw\n3 2 {device} / /srv rw shared:2 - {kind} source rw\n"
    assert launcher.follows_unmounts(table.encode()) is expected

"""The script of pathmesh-nvme.service, as the unit contains it, on a tree of files and with stand-ins for its programs."""

import re
import subprocess
from pathlib import Path

import pytest

from apply.host.nvme_boot_file import NVME_BOOT_FILE, BootEntry, add_boot_entry, read_boot_entries
from apply.volumes.boot.nvme_unit import nvme_unit_text
from apply.volumes.boot.systemd_syntax import unit_settings

DB, WEB = "nqn.2001-05.com.example:db", "nqn.2001-05.com.example:web"
A, B = "10.0.1.1", "fd00::1"
UNTOUCHED = ("600", "off", "")
PROGRAMS = {
    "systemctl": 'cat "$ROOT/state"',
    "findmnt": 'cat "$ROOT/mount$(echo "$*" | grep -o usr)"',
    "zpool": 'cat "$ROOT/pool"',
    "sync": 'touch "$ROOT/synced"',
    "date": 'cat "$ROOT/clock"',
    "nvme": """
        echo "$*" >> "$ROOT/calls"
        address=${3#*=} port=${4#*=} nqn=${5#*=}
        [ ! -e "$ROOT/hangs-$address" ] || { echo $(($(cat "$ROOT/clock") + 60)) > "$ROOT/clock"; exit 1; }
        [ ! -e "$ROOT/refuses-$address" ] || exit 1
        new=$ROOT/sys/class/nvme/nvme$(wc -l < "$ROOT/calls")00
        mkdir -p "$new"; cd "$new"
        echo "$nqn" > subsysnqn; echo tcp > transport; echo "traddr=$address,trsvcid=$port,src_addr=10.9.9.9" > address
    """,
}


def script_in_unit() -> str:
    """Return the value of SCRIPT, unquoted as systemd does."""
    [value] = unit_settings([nvme_unit_text()])["Service.Environment"]
    assert re.fullmatch(r'"SCRIPT=(?:[^"\\%]|\\[\\"n]|%%)*"', value)
    return re.sub(r"\\(.)", lambda match: "\n" if match[1] == "n" else match[1], value[len('"SCRIPT=') : -1]).replace("%%", "%")


class Host:
    def __init__(self, root: Path) -> None:
        self.root = root
        self.write({"state": "running", "mount": "ext4 /dev/sda1", "mountusr": "ext4 /dev/sda1", "clock": "0"})
        for name, text in PROGRAMS.items():
            self.write({f"bin/{name}": f"#!/bin/sh\n{text}"})
            (root / "bin" / name).chmod(0o755)

    def write(self, files: dict[str, str]) -> None:
        for name, text in files.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(f"{text}\n")

    def link(self, name: str, target: str) -> None:
        (self.root / target).mkdir(parents=True, exist_ok=True)
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).symlink_to(self.root / target)

    def add_entries(self, *nqns: str, seconds: int = 120) -> None:
        for nqn in nqns:
            for portal in (f"{A}:4420", f"[{B}]:4420"):
                add_boot_entry(self.root, BootEntry(nqn, portal, seconds))

    def add_controller(self, number: int, nqn: str, address: str, **changes: str) -> None:
        attributes = {"subsysnqn": nqn, "transport": "tcp", "address": f"traddr={address},trsvcid=4420", "state": "live"}
        attributes |= {"ctrl_loss_tmo": "600", "fast_io_fail_tmo": "off", "delete_controller": "", **changes}
        self.write({f"sys/class/nvme/nvme{number}/{name}": value for name, value in attributes.items()})

    def settings(self, number: int) -> tuple[str, ...]:
        directory = self.root / f"sys/class/nvme/nvme{number}"
        return tuple((directory / name).read_text().strip() for name in ("ctrl_loss_tmo", "fast_io_fail_tmo", "delete_controller"))

    def run(self, verb: str) -> list[tuple[str, str]]:
        """Run the script, and return the subsystem and the address of each connect."""
        (self.root / "calls").write_text("")
        environment = {"PATH": f"{self.root}/bin:/usr/bin:/bin", "ROOT": str(self.root)}
        subprocess.run(["sh", "-c", script_in_unit(), "script", verb, self.root], env=environment, cwd=self.root, check=True)
        calls = (self.root / "calls").read_text().splitlines()
        matches = [
            re.fullmatch(r"connect --transport=tcp --traddr=(\S+) --trsvcid=4420 --nqn=(\S+) --ctrl-loss-tmo=-1", call) for call in calls
        ]
        return [(match[2], match[1]) if match else (call, "") for call, match in zip(calls, matches, strict=True)]

    def shut_down(self) -> None:
        self.write({"state": "stopping"})
        assert self.run("stop") == []


@pytest.fixture
def host(tmp_path: Path) -> Host:
    return Host(tmp_path)


def test_the_start_connects_only_what_is_missing_and_sets_the_waiting_times(host: Host) -> None:
    assert host.run("start") == []
    host.add_entries(DB, seconds=30)
    host.add_controller(0, DB, A, state="connecting")
    assert host.run("start") == [(DB, B)]
    assert host.settings(0) == ("-1", "30", "")
    assert (host.root / "sys/class/nvme/nvme100/fast_io_fail_tmo").read_text() == "30\n"
    assert host.run("start") == []


def test_a_controller_with_a_source_address_counts(host: Host) -> None:
    host.add_entries(DB)
    host.add_controller(0, DB, A)
    host.write({"sys/class/nvme/nvme0/address": f"traddr={A},trsvcid=4420,host_traddr=10.0.1.9"})
    assert host.run("start") == [(DB, B)]


def test_a_portal_that_hangs_delays_the_boot_only_once(host: Host) -> None:
    host.add_entries(DB, WEB)
    host.write({f"hangs-{A}": ""})
    assert host.run("start") == [(DB, A), (DB, B), (WEB, B)]


def test_a_refusal_does_not_skip_the_portal_and_a_subsystem_without_a_controller_is_tried_again(host: Host) -> None:
    host.add_entries(DB, WEB)
    host.write({f"refuses-{A}": "", f"refuses-{B}": ""})
    assert host.run("start") == [(DB, A), (DB, B), (WEB, A), (WEB, B)] * 2


def test_the_script_and_the_agent_read_the_same_entries(host: Host) -> None:
    lines = [
        f"# {DB} {A} 4420 1",
        f"{DB},hostnqn=nqn.other {A} 4420 1",
        f"{DB} {A},host_iface=eth0 4420 1",
        f"{DB} {A} 4420,tls 1",
        f"{DB} {A} 4420",
        f"{DB} {A} 4420 1s",
        f"--help {A} 4420 1",
        f"nqn.$(>ran);`>ran`*%n {A} 4420 -1",
        f" \t{WEB}\t{B}  4420 0 later",
    ]
    host.write({NVME_BOOT_FILE[1:]: "\n".join(lines)})
    expected = [("nqn.$(>ran);`>ran`*%n", A), (WEB, B)]
    assert host.run("start") == [(entry.nqn, entry.address) for entry in read_boot_entries(host.root)] == expected
    assert not (host.root / "ran").exists()


def test_only_a_shutdown_shortens_the_wait_and_it_deletes_only_controllers_that_are_not_live(host: Host) -> None:
    host.add_entries(DB)
    host.add_controller(0, DB, A)
    host.add_controller(1, DB, B, state="connecting")
    host.run("stop")
    assert host.settings(0) == host.settings(1) == UNTOUCHED
    host.shut_down()
    assert (host.settings(0), host.settings(1)) == (("600", "1", ""), ("600", "1", "1"))
    assert (host.root / "synced").exists()


@pytest.mark.parametrize(
    "other",
    [{"subsysnqn": f"{DB}2"}, {"transport": "rdma"}, {"address": f"traddr={A}1,trsvcid=4420"}, {"address": f"traddr={A},trsvcid=44201"}],
)
def test_the_controllers_of_other_software_are_left_alone(host: Host, other: dict[str, str]) -> None:
    host.add_entries(DB)
    host.add_controller(0, DB, A, state="connecting")
    host.write({f"sys/class/nvme/nvme0/{name}": value for name, value in other.items()})
    assert host.run("start") == [(DB, A), (DB, B)]
    host.shut_down()
    assert host.settings(0) == UNTOUCHED


@pytest.mark.parametrize(
    "files",
    [
        {"mount": "ext4 /dev/nvme7n1"},
        {"mount": "ext4 /dev/nvme7n1p2"},
        {"mount": "xfs /dev/dm-1"},
        {"mountusr": "xfs /dev/dm-1"},
        {"mount": "btrfs /dev/sda1", "sys/fs/btrfs/u/devices/sda1": "", "sys/fs/btrfs/u/devices/nvme7n1p2": ""},
        {"mount": "zfs rpool/ROOT/pve-1", "pool": "rpool\t9G\n\tmirror-0\t9G\n\t/dev/sda1\t9G\n\t/dev/nvme7n1p2\t9G"},
    ],
    ids=["namespace", "partition", "stacked", "usr", "btrfs", "zfs"],
)
def test_the_controllers_below_the_root_file_system_are_left_alone(host: Host, files: dict[str, str]) -> None:
    host.write({"sys/devices/nvme7n1/device/subsysnqn": DB, "sys/devices/nvme7n1/nvme7n1p2/partition": "2", **files})
    host.link("sys/class/block/nvme7n1", "sys/devices/nvme7n1")
    host.link("sys/class/block/nvme7n1p2", "sys/devices/nvme7n1/nvme7n1p2")
    host.link("sys/class/block/dm-1/slaves/dm-0", "sys/class/block/dm-0")
    host.link("sys/class/block/dm-0/slaves/nvme7n1p2", "sys/devices/nvme7n1/nvme7n1p2")
    host.add_entries(DB, WEB)
    host.add_controller(0, DB, A, state="connecting")
    host.add_controller(1, WEB, A, state="connecting")
    host.run("start")
    host.shut_down()
    assert (host.settings(0), host.settings(1)) == (UNTOUCHED, ("-1", "1", "1"))


def test_no_controller_is_changed_while_the_devices_of_the_root_file_system_are_unknown(host: Host) -> None:
    host.write({"mount": "zfs rpool/ROOT/pve-1"})
    host.add_entries(DB)
    host.add_controller(0, DB, A, state="connecting")
    assert host.run("start") == [(DB, B)]
    host.shut_down()
    assert host.settings(0) == UNTOUCHED


def test_the_unit_is_ordered_for_mounts_and_never_kills_a_connect() -> None:
    settings = {name: " ".join(values).split() for name, values in unit_settings([nvme_unit_text()]).items()}
    assert {"remote-fs-pre.target", "pathmesh.service"} <= set(settings["Unit.Before"])
    assert "network-online.target" in settings["Unit.After"]
    assert set(settings["Unit.Wants"]) == {"network-online.target", "remote-fs-pre.target"}
    assert (settings["Service.TimeoutStartSec"], settings["Service.KillMode"]) == (["infinity"], ["process"])
    assert not re.search(r"timeout.*nvme", script_in_unit())

"""An NVMe controller returns only with evidence, and the users of its namespaces are judged like those of a map."""

import json
import os
from ipaddress import ip_address
from pathlib import Path

import pytest

from agent.features.audit.facts import layers as layer_readers
from agent.features.audit.layers.controllers import Owners
from agent.features.audit.layers.host_nqn import cure_for_own_host
from apply.host.kernel.nvme_connections import fabric_controllers
from apply.host.nvme_boot_file import NVME_BOOT_FILE
from apply.host.run_command import ProgramOutput
from apply.tasks.inspection.boot_files import Reference
from apply.volumes.boot.nvme_connectors import NvmeCli
from apply.volumes.boot.nvme_unit import INSTALL_NVME_UNIT, NVME_UNIT, NVME_UNIT_FILE, nvme_unit_text
from apply.volumes.boot.unit_runs import Run
from tests.agent.features.audit.boot_host import UNITS, WANTS
from tests.agent.features.audit.layers.layer_host import RULES
from tests.agent.features.audit.layers.nvme_host import (
    AUTOCONNECT,
    CONF,
    HOST_ID,
    HOST_NQN,
    KEY,
    LINK,
    NAMESPACE,
    NQN,
    SUBSYSTEM,
    add_namespace,
    add_nvme_cli,
    boot,
    config_json,
    controllers,
    lines,
    subsystem_cell,
)
from tests.agent.features.audit.mount_host import GROUP_UUID, WORKING
from tests.agent.pasting import commands_in

pytestmark = pytest.mark.anyio

FAILS, UNKNOWN = "nvme-controller!", "nvme-controller?"
MOUNT = "UUID=u2 /srv/data ext4 _netdev 0 0"
NO_ENTRY = {CONF: "# -t tcp -a 10.0.1.10 -s 4420"}
ELSEWHERE = {CONF: "--transport=tcp --traddr=10.0.9.9"}
WITH_KEY = controllers(dhchap_secret=KEY)
ON_IPV6 = controllers(address="traddr=fd00::10,trsvcid=4420")
DISABLED = {f"{WANTS}/{AUTOCONNECT}": None}
STORAGE = f"nvmeof: fabric\n\tsubsysnqn {NQN}\n\tportals 10.0.1.10,10.0.2.10:4420\n\nlvm: san\n\tvgname vg\n"
GROUP = {"vg_name": "vg", "vg_uuid": GROUP_UUID, "vg_missing_pv_count": "0", "vg_exported": "", "vg_lock_type": "", "vg_systemid": ""}
OTHER_NQN, OTHER_ID = f"{HOST_NQN}-db", HOST_ID.replace("1", "4")
SECOND_NAME = {f"{SUBSYSTEM}/nvme1/hostnqn": OTHER_NQN, f"{SUBSYSTEM}/nvme1/hostid": OTHER_ID}
SECOND_KEY = {f"{SUBSYSTEM}/nvme1/dhchap_secret": KEY}
CONNECT = f"/usr/sbin/nvme connect -t tcp -a {{}} -n {NQN}"
FC_UNIT = "nvmefc-boot-connections.service"
LIST, UNIT_FILE = NVME_BOOT_FILE[1:], NVME_UNIT_FILE[1:]
LISTED = NO_ENTRY | {LIST: lines(f"{NQN} {{}} 4420 120")}
WITH_UNIT = {UNIT_FILE: nvme_unit_text(), f"{WANTS}/{NVME_UNIT}": ""}
VM = "etc/pve/nodes/n1/qemu-server/150.conf"


@pytest.fixture
def host(host):
    add_namespace(host)
    add_nvme_cli(host)
    host.enable("pve-guests.service", f"[Unit]\nAfter={AUTOCONNECT}")
    host.use("nvme0n1p1", MOUNT)
    return host


def add_second_namespace(host, wwid="uuid.other"):
    host.write("sys/block/nvme0n2", dev="259:2", wwid=wwid)
    host.write("sys/block/nvme0n2/nvme0n2p1", dev="259:3", partition="1")
    host.change({"sys/block/nvme0n2/device": Path(SUBSYSTEM)})


@pytest.mark.parametrize(
    ("link", "properties", "expected"),
    [
        ("by-label/data", "ID_FS_UUID=u3", "device-name!"),
        ("by-label/data", "ID_FS_UUID=u2", ""),  # a member or a copy
        ("by-partlabel/data", "ID_FS_UUID=u3", "device-name!"),
        ("by-partuuid/p1", "ID_FS_UUID=u3", "device-name!"),
        ("by-partuuid/p1", "ID_FS_UUID=u2", ""),
        ("by-uuid/u2", "ID_FS_UUID=u2", ""),
        ("by-id/nvme-MODEL_SERIAL-part1", "ID_FS_UUID=u3", "device-name!"),
        ("by-id/nvme-MODEL_SERIAL-part1", "ID_FS_UUID=u2", "device-name!"),
    ],
)
async def test_a_link_does_not_return_if_another_namespace_with_other_content_claims_it(host, link, properties, expected):
    add_second_namespace(host)
    host.signature = ProgramOutput(0, "ID_FS_UUID_ENC=u2\nID_FS_LABEL_ENC=data\n", "")
    host.change({f"dev/disk/{link}": Path("dev/nvme0n1p1")})
    host.udev("259:1", f"S:disk/{link}", "E:ID_FS_UUID=u2")
    host.use("nvme0n1p1", MOUNT.replace("UUID=u2", f"/dev/disk/{link}"))
    assert await host.faults() == ""
    host.udev("259:3", f"S:disk/{link}", f"E:{properties}")
    assert await host.faults() == expected


@pytest.mark.parametrize(("other", "expected"), [("p2", "device-name!"), ("p1", "")])
async def test_partitions_without_a_file_system_are_told_apart_by_their_uuids(host, other, expected):
    add_second_namespace(host)
    host.change({"dev/disk/by-partlabel/data": Path("dev/nvme0n1p1")})
    for number, uuid in (("259:1", "p1"), ("259:3", other)):
        host.udev(number, "S:disk/by-partlabel/data", f"E:ID_PART_ENTRY_UUID={uuid}")
    host.use("nvme0n1p1", MOUNT.replace("UUID=u2", "PARTLABEL=data"))
    assert await host.faults() == expected


@pytest.mark.parametrize("sharer", ["member", "path"])
async def test_the_members_of_a_file_system_and_the_paths_of_a_disk_may_share_a_link(host, sharer):
    add_second_namespace(host, NAMESPACE if sharer == "path" else "uuid.other")
    if sharer == "member":
        host.change({f"sys/fs/btrfs/u2/devices/nvme0n{number}p1": "" for number in (1, 2)})
    host.change({"dev/disk/by-id/nvme-MODEL_SERIAL-part1": Path("dev/nvme0n1p1")})
    for number in ("259:1", "259:3"):
        host.udev(number, "S:disk/by-id/nvme-MODEL_SERIAL-part1")
    host.use("nvme0n1p1", MOUNT.replace("UUID=u2", "/dev/disk/by-id/nvme-MODEL_SERIAL-part1"))
    assert "device-name" not in await host.reasons()


async def test_the_outdated_record_of_a_path_does_not_claim_the_label_of_its_map(host):
    host.signature = ProgramOutput(0, "ID_FS_LABEL_ENC=data\n", "")
    host.udev("253:0", "S:disk/by-label/data", "E:ID_FS_UUID=u1")
    host.write("sys/block/sdb", dev="8:16")
    host.udev("8:16", "S:disk/by-label/data", "E:ID_FS_UUID=former")
    host.change({"dev/disk/by-label/data": Path("dev/dm-0")})
    host.use("dm-0", MOUNT.replace("UUID=u2", "LABEL=data"))
    assert await host.faults() == ""


def own_unit(command, after="After=network-online.target"):
    commands = lines(f"ExecStart={command}")
    return {**NO_ENTRY, f"{UNITS}/san.service": f"[Unit]\n{after}\n[Service]\n{commands}", f"{WANTS}/san.service": ""}


def further_host(**entries):
    """Return a config.json whose first host has the default names."""
    [second] = json.loads(config_json(OTHER_NQN, hostid=OTHER_ID, **entries)["etc/nvme/config.json"])
    return {"etc/nvme/config.json": json.dumps([{"hostnqn": HOST_NQN, "hostid": HOST_ID}, second])}


def discovery_controllers(state):
    top, files = "sys/class/nvme-subsystem/nvme-subsys9", {}
    for net in (1, 2):
        attributes = {"transport": "tcp", "state": state, "address": f"traddr=10.0.{net}.10,trsvcid=8009"}
        files |= {f"{top}/nvme{net + 5}/{name}": value for name, value in attributes.items()}
    return {f"{top}/subsystype": "discovery", f"{top}/subsysnqn": "nqn.unique", CONF: lines("-t tcp -a {}"), **files}


def add_group(host):
    """Add the active volume vg/lv, which is dm-2, on the namespace."""
    host.device(2, "vg-lv", f"LVM-{GROUP_UUID}{'b' * 32}", "nvme0n1")
    host.change({"dev/vg/lv": Path("dev/dm-2")})
    host.groups = [GROUP]
    flags = {"vg_autoactivation": "enabled", "lv_autoactivation": "enabled", "lv_skip_activation": ""}
    host.volumes = [{"vg_name": "vg", "lv_name": "lv", "vg_tags": "", "lv_tags": "", **flags}]


def use_fibre_channel(host):
    host.enable(FC_UNIT)
    host.install({f"{RULES}/70-nvmf-autoconnect.rules": "# rules"})
    host.change({**NO_ENTRY, **controllers(transport="fc", address="traddr=nn-0x1:pn-0x2"), "etc/fstab": "UUID=u2 /srv/data ext4"})


async def warnings(host):
    return {check["code"]: check["warnings"] for check in (await host.report())["checks"] if check["warnings"]}


@pytest.mark.parametrize(
    "files", [{}, {UNIT_FILE: nvme_unit_text()}, {UNIT_FILE: Path("/dev/null")}], ids=["missing", "disabled", "masked"]
)
async def test_the_answer_is_no_until_the_unit_of_the_list_is_installed(host, files):
    host.change(LISTED | files)
    report = await host.report()
    assert report["answers"]["reboot"]["answer"] == "no"
    cures = {layer["cure"] for stack in report["layers"] for layer in stack["layers"] if layer["kind"] == "nvme-controller"}
    assert [commands_in(cure)[-1] for cure in cures] == [INSTALL_NVME_UNIT.split()]


async def test_a_sound_mount_shows_its_controllers_and_their_network(host):
    [stack] = [stack for stack in (await host.report())["layers"] if stack["kind"] == "mount"]
    assert (stack["luns"], stack["result"]) == ([NAMESPACE], "returns")
    kinds = [layer["kind"] for layer in stack["layers"]]
    assert kinds[:7] == ["mount", "device-name", "partition", "disk", "nvme-controller", "host-nqn", "interface"]
    assert await host.faults() == ""


SETUPS = {
    "no entry": (NO_ENTRY, FAILS),
    "no file": ({CONF: None}, FAILS),
    "entries of another transport": ({CONF: lines("-t rdma -a {} -s 4420")}, FAILS),
    "long options": ({CONF: lines("--transport=tcp --traddr {} --trsvcid=4420 -l -1 -p")}, ""),
    "another address": (ELSEWHERE, UNKNOWN),
    "one of two addresses": ({CONF: "-t tcp -a 10.0.1.10 -s 4420"}, UNKNOWN),
    "a port that may be closed": ({CONF: lines("-t tcp -a {}")}, UNKNOWN),
    "a connected discovery controller": (discovery_controllers("live"), ""),
    "a lost discovery controller": (discovery_controllers("connecting"), UNKNOWN),
    "an unknown option": ({CONF: lines("-t tcp -a {} -s 4420 --ctrl-los-tmo=9")}, UNKNOWN),
    "a value that is no number": ({CONF: lines("-t tcp -a {} -s 4420 --ctrl-loss-tmo=infinite")}, UNKNOWN),
    "an option without its value": ({CONF: lines("-t tcp -a {} -s 4420 --hostnqn")}, UNKNOWN),
    "an option that a line cannot have": ({CONF: lines("-t tcp -a {} -s 4420 --no-nbft")}, UNKNOWN),
    "line ends of Windows": ({CONF: lines("-t tcp -a {} -s 4420\r") + "\n"}, UNKNOWN),
    "the subsystem's NQN": ({CONF: lines(f"-t tcp -a {{}} -s 4420 --nqn={NQN}")}, FAILS),
    "the well-known NQN": ({CONF: lines("-t tcp -a {} -s 4420 -n nqn.2014-08.org.nvmexpress.discovery")}, ""),
    "an unknown NQN": ({CONF: lines("-t tcp -a {} -s 4420 -n nqn.unique")}, UNKNOWN),
    "the NQN of a discovery controller": (discovery_controllers("live") | {CONF: lines("-t tcp -a {} -n nqn.unique")}, ""),
    "the NQN of another discovery controller": (discovery_controllers("live") | {CONF: lines("-t tcp -a {} -n nqn.x")}, UNKNOWN),
    "own unit without an NQN": (own_unit("/usr/sbin/nvme connect -t tcp -a {} -s 4420"), UNKNOWN),
    "own unit with an option of discovery": (own_unit(f"{CONNECT} --persistent"), UNKNOWN),
    "another interface": ({CONF: lines("-t tcp -a {} -s 4420 -f eth9")}, UNKNOWN),
    "another source": ({CONF: lines("-t tcp -a {} -s 4420 -w 10.0.1.11")}, UNKNOWN),
    "both sources": ({CONF: "\n".join(f"-t tcp -a 10.0.{net}.10 -s 4420 -w 10.0.{net}.11" for net in (1, 2))}, ""),
    "unreadable": ({CONF: None, "etc/nvme/config.json/x": ""}, UNKNOWN),
    "an unreadable discovery.conf": ({CONF: None, f"{CONF}/x": ""}, UNKNOWN),
    "config.json": (NO_ENTRY | config_json(), ""),
    "config.json of an application": (NO_ENTRY | config_json(subsystem={"application": "other"}), FAILS),
    "config.json of the unit": (NO_ENTRY | config_json(subsystem={"application": "autoconnect"}), ""),
    "own unit without an address": (own_unit(f"/usr/sbin/nvme connect -n {NQN}") | {CONF: lines()} | DISABLED, "service!"),
    "own unit with only a transport": (own_unit("/usr/sbin/nvme connect-all -t rdma") | {CONF: lines()} | DISABLED, "service!"),
    "own unit with only an address": (own_unit("/usr/sbin/nvme connect-all -a {}") | {CONF: lines()} | DISABLED, "service!"),
    "own unit with a host name": (own_unit(CONNECT.format("array.example.com")), UNKNOWN),
    "own unit without the network's target": (own_unit(CONNECT, "") | {f"{UNITS}/network-online.target": None}, UNKNOWN),
    "IPv6 in another spelling": (ON_IPV6 | {CONF: "-t tcp -a FD00:0::10 -s 4420"}, ""),
    "the files of nvme-cli 3": ({CONF: None, "etc/nvme/nvme-fabrics.conf": "[Subsystem]\ncontroller = transport=tcp"}, UNKNOWN),
    "disabled": (DISABLED, "service!"),
    "masked": ({f"etc/systemd/system/{AUTOCONNECT}": Path("/dev/null")}, "service!"),
    "blacklisted module": ({"etc/modprobe.d/x.conf": "blacklist nvme-fabrics"}, "software?"),
    "own unit": (own_unit(f"/usr/sbin/nvme connect -t tcp -a {{}} -n {NQN}") | DISABLED, ""),
    "own unit for another subsystem": (own_unit("/usr/sbin/nvme connect -t tcp -a {} -n nqn.other"), FAILS),
    "own unit for another port": (own_unit(f"/usr/sbin/nvme connect -t tcp -a {{}} -s 4421 -n {NQN}"), FAILS),
    "own unit before the network": (own_unit(f"/usr/sbin/nvme connect -t tcp -a {{}} -n {NQN}", ""), UNKNOWN),
    "own unit with a variable": (own_unit("/usr/sbin/nvme connect -t tcp -a {} -n $NQN"), UNKNOWN),
    "the agent's list": (LISTED | WITH_UNIT, ""),
    "the list without its unit": (LISTED, FAILS),
    "the list with a disabled unit": (LISTED | {UNIT_FILE: nvme_unit_text()}, FAILS),
    "the list without its unit, but with discovery.conf": (LISTED | {CONF: lines()}, ""),
    "the unit without a list": (NO_ENTRY | WITH_UNIT, FAILS),
    "the list has one of two portals": (LISTED | WITH_UNIT | {LIST: f"{NQN} 10.0.1.10 4420 120"}, FAILS),
    "the list has another port": (LISTED | WITH_UNIT | {LIST: lines(f"{NQN} {{}} 4421 120")}, FAILS),
    "the list has another subsystem": (LISTED | WITH_UNIT | {LIST: lines("nqn.other {} 4420 120")}, FAILS),
    "an unreadable list": (NO_ENTRY | WITH_UNIT | {f"{LIST}/x": ""}, UNKNOWN),
    "the list has no key": (LISTED | WITH_UNIT | WITH_KEY, FAILS),
    "the list has no second name": (LISTED | WITH_UNIT | SECOND_NAME | further_host(subsystems=[]), "host-nqn!"),
    "the list without nvme-cli": (LISTED | WITH_UNIT | {"usr/sbin/nvme": None}, "software!"),
    "a daemon": ({**NO_ENTRY, f"{UNITS}/stacd.service": "[Unit]", f"{WANTS}/stacd.service": ""}, UNKNOWN),
    "a key that is stored nowhere": (WITH_KEY, FAILS),
    "a key that nvme-cli ignores": (WITH_KEY | {CONF: lines(f"-t tcp -a {{}} -s 4420 -S {KEY}")}, FAILS),
    "the host's key": (WITH_KEY | config_json(dhchap_key=KEY, subsystems=[]), ""),
    "the ports' keys": (WITH_KEY | config_json(port={"dhchap_key": KEY}), ""),
    "a host without a key": (WITH_KEY | config_json(), FAILS),
    "the key of another host": (WITH_KEY | further_host(dhchap_key=KEY, subsystems=[]), FAILS),
    "the key of another subsystem": (WITH_KEY | config_json(port={"dhchap_key": KEY}, subsystem={"nqn": "nqn.other"}), FAILS),
    "the unit's key": (WITH_KEY | own_unit(f"{CONNECT} -S {KEY}"), ""),
    "a unit that may have the key": (WITH_KEY | own_unit(f"{CONNECT} $OPTIONS"), UNKNOWN),
    "own unit with another file": (own_unit("/usr/sbin/nvme connect-all -J /etc/other.json"), UNKNOWN),
    "own unit for the firmware's table": (own_unit("/usr/sbin/nvme connect-all --nbft"), FAILS),
    "own unit that discovers": (own_unit("/usr/sbin/nvme connect-all -t tcp -a {} -s 4420"), ""),
    "own unit that keeps its discovery controller": (own_unit("/usr/sbin/nvme connect-all -t tcp -a {} -s 4420 --persistent"), ""),
    "an entry without an address": ({CONF: "-t tcp"}, FAILS),
    "a second name in discovery.conf": (SECOND_NAME | further_host(subsystems=[]), "host-nqn!"),
    "a second name in config.json": (SECOND_NAME | NO_ENTRY | further_host(), ""),
    "another host ID in the unit": (own_unit(f"{CONNECT} -I {OTHER_ID}"), "host-nqn!"),
    "a kernel without host NQNs": (controllers(hostnqn=""), ""),
    "a name from the unit that reads the files": (
        {f"{UNITS}/{AUTOCONNECT}": "[Unit]\n[Service]\nExecStart=/usr/sbin/nvme connect-all -q nqn.x"},
        "host-nqn!",
    ),
    "an ID from the unit that reads the files": (
        {f"{UNITS}/{AUTOCONNECT}": f"[Unit]\n[Service]\nExecStart=/usr/sbin/nvme connect-all -I {OTHER_ID}"},
        "host-nqn!",
    ),
    "an ID from the firmware": ({"etc/nvme/hostid": None}, ""),
    "no name to compare an unreadable one with": (controllers(hostnqn="") | {"etc/nvme/hostid": None, "etc/nvme/hostid/x": ""}, ""),
    "the port of RDMA": (controllers(transport="rdma") | {CONF: lines("-t rdma -a {}")}, ""),
    "no program": ({"usr/sbin/nvme": None}, "service! software!"),
    "a kernel without host IDs": (controllers(hostid=""), ""),
    "tls": (controllers(tls_key="0badc0de"), UNKNOWN),
    "another host NQN": ({"etc/nvme/hostnqn": f"{HOST_NQN}x"}, "host-nqn!"),
    "another host ID": ({"etc/nvme/hostid": HOST_ID.replace("1", "3")}, "host-nqn!"),
    "the host ID in upper case": ({"etc/nvme/hostid": HOST_ID.upper()}, ""),
    "a name from config.json": ({"etc/nvme/hostnqn": f"{HOST_NQN}x"} | config_json(subsystems=[]), ""),
    "another name in config.json": (config_json(f"{HOST_NQN}x", subsystems=[]), "host-nqn!"),
    "a name from the firmware": ({"etc/nvme/hostnqn": None, "etc/nvme/hostid": None}, ""),
    "a name from the unit": (own_unit(f"/usr/sbin/nvme connect -t tcp -a {{}} -n {NQN} -q {HOST_NQN}") | {"etc/nvme/hostnqn": "nqn.x"}, ""),
    "no _netdev": ({"etc/fstab": "UUID=u2 /srv/data ext4 defaults", f"{WANTS}/network-online.target": ""}, "mount!"),
    "no entry in fstab": ({"etc/fstab": "", f"{WANTS}/network-online.target": ""}, "mount!"),
    "the kernel's name": ({"etc/fstab": "/dev/nvme0n1p1 /srv/data ext4 _netdev"}, "device-name!"),
    "another part of the namespace": ({"etc/fstab": f"{LINK} /srv/data ext4 _netdev"}, "device-name!"),
    "nothing waits for the network": ({"etc/fstab": "", "proc/self/mountinfo": ""}, UNKNOWN),
    "a unit waits for the network": ({"etc/fstab": "", "proc/self/mountinfo": "", f"{WANTS}/network-online.target": ""}, ""),
}


@pytest.mark.parametrize("name", SETUPS)
async def test_the_verdict_from_the_files(host, name):
    files, expected = SETUPS[name]
    host.change(files)
    host.install({file: text for file, text in files.items() if file.startswith(UNITS) and text is not None})
    report = await host.report()
    assert await host.faults(report) == expected
    assert "a-secret-key" not in json.dumps(report)


@pytest.mark.parametrize(
    ("before", "connected_at", "after", "expected"),
    [
        (ELSEWHERE, 10, {}, ""),
        (ELSEWHERE | WITH_KEY | {"etc/nvme/hostnqn": "nqn.x"}, 10, {}, ""),
        (ELSEWHERE, 40, {}, UNKNOWN),
        (ELSEWHERE, 10, {CONF: "-t tcp -a 10.0.9.8"}, UNKNOWN),
        (ELSEWHERE, 10, NO_ENTRY, FAILS),
        (ELSEWHERE, 10, DISABLED, f"{UNKNOWN} service!"),
        ({}, 10, {"etc/nvme/hostnqn": "nqn.x"}, "host-nqn!"),
        ({}, 40, {}, UNKNOWN),
        (DISABLED, 40, {}, "service!"),
        (NO_ENTRY, 40, {CONF: lines()}, ""),
        (NO_ENTRY, 10, {}, UNKNOWN),
        (NO_ENTRY, 40, {}, FAILS),
        (LISTED, 10, {}, FAILS),  # the agent has connected it
        (NO_ENTRY, 40, LISTED | WITH_UNIT, ""),
        (LISTED | WITH_UNIT, 40, {}, UNKNOWN),
        (LISTED | WITH_UNIT | {LIST: ""}, 40, {LIST: LISTED[LIST]}, ""),
        (LISTED | WITH_UNIT | {f"{UNIT_FILE}.d/x.conf": "[Service]\nExecStart=\nExecStart=-true"}, 40, {LIST: LISTED[LIST]}, UNKNOWN),
        (LISTED | WITH_UNIT | {f"{UNIT_FILE}.d/x.conf": "[Service]\nEnvironment=SCRIPT=true"}, 40, {LIST: LISTED[LIST]}, UNKNOWN),
        (NO_ENTRY, 40, LISTED | WITH_UNIT | {UNIT_FILE: nvme_unit_text().replace("=tcp", "=rdma")}, "service?"),
    ],
)
async def test_the_last_boot_is_evidence_while_its_files_are_unchanged(host, monkeypatch, before, connected_at, after, expected):
    host.change(before)
    boot(host, monkeypatch, connected_at)
    host.change(after)
    assert await host.faults() == expected


@pytest.mark.parametrize(
    ("run", "first", "second", "expected"),
    [
        (Run("failed", tried=9, began=9, ended=12), 10, 10, ""),
        (Run("failed", tried=9, began=9, ended=12), 10, 90, UNKNOWN),
        (Run("inactive", tried=89, began=89, ended=91, main_began=89), 90, 90, ""),
    ],
)
async def test_a_start_of_the_unit_proves_the_controllers_that_it_connected(host, monkeypatch, run, first, second, expected):
    boot(host, monkeypatch, first, {AUTOCONNECT: run})
    host.change({"run/udev/data/c240:1": f"I:{second}000000"})
    assert await host.faults() == expected


@pytest.mark.parametrize(
    ("entries", "namespace_at", "last_event", "expected"),
    [
        (ELSEWHERE, 10, 10, ""),
        (ELSEWHERE, 10, 40, UNKNOWN),  # it may have been connected by hand
        (ELSEWHERE, 10, -10, UNKNOWN),  # the clock has been set since
        ({}, 10, 40, ""),  # both controllers have reconnected
        ({}, 40, 40, UNKNOWN),
    ],
)
async def test_an_empty_record_shows_the_last_event(host, monkeypatch, entries, namespace_at, last_event, expected):
    """On a real host, the record of a controller in udev's database is an empty file."""
    host.change({**entries, "run/udev/data/b259:0": f"S:{LINK[5:]}\nI:{namespace_at}000000"})
    boot(host, monkeypatch)
    started = (await layer_readers.read_last_boot(host.root, None)).started
    for record in host.root.glob("run/udev/data/c240:*"):
        record.write_text("")
        os.utime(record, (started + last_event,) * 2)
    assert await host.faults() == expected


async def test_a_mount_or_storage_does_not_depend_on_the_controllers_of_another_subsystem(host):
    host.change({"etc/pve/storage.cfg": STORAGE.partition("lvm:")[0]})
    top = "sys/class/nvme-subsystem/nvme-subsys5"
    host.change({f"{top}/subsysnqn": "nqn.other"})
    host.write(f"{top}/nvme5", transport="tcp", state="live", address="traddr=10.0.7.10,trsvcid=4420")
    stacks = (await host.report())["layers"]
    assert [stack["result"] for stack in stacks if stack["kind"] in ("mount", "storage")] == ["returns"] * 2
    assert "not-checked" in [stack["result"] for stack in stacks]


async def test_a_subsystems_nqn_in_an_entry_is_named_as_the_mistake(host):
    host.change(SETUPS["the subsystem's NQN"][0])
    assert all("`--nqn`" in warning["evidence"] for warning in (await warnings(host))["layer-not-persistent"])


async def test_the_cures_make_the_host_sound(host):
    host.change({**NO_ENTRY, "etc/fstab": "/dev/nvme0n1p1 /srv/data ext4 _netdev"})
    found = await warnings(host)
    commands = [command for warning in found["layer-not-persistent"] for command in commands_in(warning["cure"])]
    assert f"{LINK}-part1" in found["mount-source-wrong"][0]["cure"]
    host.change({CONF: "\n".join(" ".join(command[2:]) for command in commands), "etc/fstab": MOUNT})
    assert await host.faults() == ""


async def test_a_changed_name_is_one_warning_as_for_iscsi(host):
    host.change({"etc/nvme/hostnqn": "nqn.x"})
    assert {code: len(found) for code, found in (await warnings(host)).items()} == {"initiator-name-changed": 1}
    assert "put the present one into /etc/nvme/hostnqn" in (await warnings(host))["initiator-name-changed"][0]["cure"]


@pytest.mark.parametrize(("files", "has_key"), [({}, False), (NO_ENTRY, False), (SECOND_KEY, True), (NO_ENTRY | SECOND_KEY, True)])
async def test_the_cure_for_a_second_name_keeps_the_name_of_the_other_controllers(host, files, has_key):
    host.change(SECOND_NAME | files)
    found = await warnings(host)
    [renamed] = found["initiator-name-changed"]
    cures = [renamed["cure"], *(item["cure"] for item in found.get("layer-not-persistent", ()) if "10.0.2.10" in item["evidence"])]
    assert len(cures) == 1 + bool(files)
    for cure in cures:
        assert "leave /etc/nvme/hostnqn" in cure and OTHER_NQN in cure and OTHER_ID in cure and ("dhchap_key" in cure) == has_key
    assert all("discovery.conf" in item["cure"] for item in found.get("layer-not-persistent", ()) if "10.0.1.10" in item["evidence"])


@pytest.mark.parametrize(("files", "words"), [(WITH_KEY, "dhchap_key"), (DISABLED, f"systemctl enable {AUTOCONNECT}")])
async def test_the_cure_for_a_missing_entry_names_what_else_the_boot_needs(host, files, words):
    host.change(NO_ENTRY)
    assert not any(words in item["cure"] for item in (await warnings(host))["layer-not-persistent"])
    host.change(files)
    assert all(words in item["cure"] for item in (await warnings(host))["layer-not-persistent"])


async def test_the_network_is_asked_for_each_controller(host, monkeypatch):
    asked = {}

    async def network_layers(_host, _boot, peers):
        asked.update(peers)
        return {}

    monkeypatch.setattr(layer_readers, "network_layers", network_layers)
    host.change({f"{SUBSYSTEM}/nvme1/address": "traddr=10.0.2.10,trsvcid=4420"})
    await host.report()
    assert asked["nvme0"].connection == ("10.0.1.10", 4420, "10.0.1.11", 0, "")
    assert asked["nvme1"] == ("10.0.2.10", None, True)


@pytest.mark.parametrize(("nets", "expected"), [((1, 2), ""), ((1,), f"mount! {FAILS}")])
async def test_the_firmware_connects_the_addresses_in_its_table(host, nets, expected):
    host.change({**NO_ENTRY, "etc/fstab": "UUID=u2 /srv/data ext4", "sys/firmware/acpi/tables/NBFT": ""})
    table = b"".join(ip_address(f"::ffff:10.0.{net}.10").packed for net in nets) + NQN.encode() + b"\0"
    (host.root / "sys/firmware/acpi/tables/NBFT").write_bytes(table)
    assert await host.faults() == expected


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({}, ""),
        ({f"{WANTS}/{FC_UNIT}": None}, "service!"),
        ({f"{RULES}/70-nvmf-autoconnect.rules": None}, "software!"),
        ({"etc/systemd/system/nvmf-connect@.service": Path("/dev/null")}, FAILS),
        (WITH_KEY, FAILS),
        ({f"{UNITS}/stacd.service": "[Unit]", f"{WANTS}/stacd.service": ""}, f"{UNKNOWN} service?"),
    ],
)
async def test_fibre_channel_needs_neither_an_entry_nor_netdev(host, files, expected):
    use_fibre_channel(host)
    host.change(files)
    assert await host.faults() == expected


@pytest.mark.parametrize(("place", "expected"), [("/var/lib/kubelet/plugins/x", ""), ("/srv/data", f"mount! {FAILS}")])
async def test_a_platform_connects_only_its_own_volumes(host, place, expected):
    host.change({**NO_ENTRY, "var/lib/kubelet/x": "", **controllers(hostnqn="nqn.of-the-plugin" if not expected else HOST_NQN)})
    host.use("nvme0n1p1", "", place)
    assert await host.faults() == expected


@pytest.mark.parametrize(("options", "expected"), [("_netdev", FAILS), ("_netdev,noauto", "")])
async def test_a_platform_does_not_connect_an_entry_of_the_boot(host, options, expected):
    host.use("", f"UUID=u2 /srv/data ext4 {options}")
    host.change({**NO_ENTRY, "var/lib/kubelet/x": ""})
    assert await host.faults() == expected


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({}, ""),
        ({CONF: lines(), **DISABLED}, ""),
        ({CONF: lines(), **DISABLED, f"{WANTS}/network-online.target": ""}, ""),
        ({"etc/pve/storage.cfg": STORAGE.replace("\tportals", "\tdisable\n\tportals")}, FAILS),
        ({"etc/pve/storage.cfg": STORAGE.replace("10.0.1.10,", "")}, UNKNOWN),
        (
            {"etc/pve/storage.cfg": STORAGE.replace("10.0.1.10,", ""), CONF: lines(), **DISABLED, f"{WANTS}/network-online.target": ""},
            "service!",
        ),
        (controllers(transport="rdma"), FAILS),
        (ON_IPV6 | {"etc/pve/storage.cfg": STORAGE.replace("10.0.1.10", "[fd00::10]:4420")}, ""),
        (WITH_KEY, UNKNOWN),
        (controllers(tls_key="0badc0de"), UNKNOWN),
        ({"etc/fstab": "tmpfs /srv/other tmpfs defaults"}, ""),
        ({"etc/fstab": "/dev/vg/lv /srv/data ext4 _netdev", **ELSEWHERE}, UNKNOWN),
        ({"etc/fstab": "/dev/vg/lv /srv/data ext4 _netdev"}, FAILS),
        ({"etc/fstab": "/dev/vg/lv /srv/data ext4 _netdev", CONF: lines()}, ""),
        ({VM: "scsi0: san:lv"}, ""),
        ({VM: "onboot: 1\nscsi0: san:lv"}, FAILS),
        ({VM: "onboot: 1\nscsi0: san:lv", "etc/pve/storage.cfg": f"{STORAGE}\tbase fabric:nvme-{NAMESPACE}"}, ""),
        ({VM: f"onboot: 1\nscsi0: fabric:nvme-{NAMESPACE}"}, ""),
        ({VM: f"onboot: 1\nscsi0: {LINK}"}, FAILS),
        ({VM: "onboot: 1\nscsi0: /dev/nvme0n1", CONF: lines(), f"{WANTS}/network-online.target": ""}, "device-name!"),
    ],
)
async def test_proxmox_connects_its_storages_but_only_after_the_mounts_and_guests(host, files, expected):
    add_group(host)
    host.use("", "")
    host.change({**NO_ENTRY, VM: "", "etc/pve/local": Path("etc/pve/nodes/n1"), "etc/pve/storage.cfg": STORAGE, **files})
    assert await host.faults() == expected


@pytest.mark.parametrize(("order", "expected"), [(f"After={AUTOCONNECT}", ""), ("", "guest!")])
async def test_a_guest_must_start_after_the_unit_that_connects(host, order, expected):
    host.enable("pve-guests.service", f"[Unit]\n{order}")
    host.change({VM: f"onboot: 1\nscsi0: {LINK}", "etc/pve/local": Path("etc/pve/nodes/n1")})
    assert await host.faults() == expected


async def test_a_guest_whose_start_connects_its_storage_need_not_wait_for_the_unit(host):
    host.use("", "")
    host.enable("pve-guests.service", "[Unit]")
    host.change({VM: f"onboot: 1\nscsi0: fabric:nvme-{NAMESPACE}", "etc/pve/local": Path("etc/pve/nodes/n1")})
    host.change({"etc/pve/storage.cfg": STORAGE, f"{WANTS}/network-online.target": ""})
    assert await host.faults() == ""
    host.change({VM: f"onboot: 1\nscsi0: {LINK}"})
    assert await host.faults() == "guest!"


async def test_a_volume_group_on_a_namespace_is_judged_like_one_on_a_map(host):
    add_group(host)
    host.use("dm-2", "/dev/vg/lv /srv/data ext4 _netdev")
    assert await host.faults() == ""
    host.volumes[0]["lv_autoactivation"] = ""
    assert list(await warnings(host)) == ["volume-not-activated"]
    host.groups = []
    [hidden] = (await warnings(host))["vg-hidden"]
    assert ["lvm", "lvmdevices", "--adddev", LINK] in commands_in(hidden["cure"])
    host.cells["n1"] = [WORKING, subsystem_cell("failed")]
    assert not await warnings(host) and (await host.report())["strict"]["not_checked"]


async def test_a_storage_without_an_active_volume_still_needs_its_controllers(host):
    host.use("", "")
    host.groups = [GROUP]
    host.change({"run/lvm/pvs_online/x": "259:1\nvg:vg", "etc/pve/storage.cfg": "lvm: san\n\tvgname vg", **NO_ENTRY})
    [stack] = [stack for stack in (await host.report())["layers"] if stack["kind"] == "storage"]
    assert (stack["luns"], stack["result"]) == ([NAMESPACE], "does-not-return")
    host.groups = []
    assert "vg-hidden" in await warnings(host)
    host.cells["n1"] = [WORKING, subsystem_cell("failed")]
    assert "vg-hidden" not in await warnings(host), "LVM cannot find a group without a path"


@pytest.mark.parametrize("is_guest_disk", [True, False])
async def test_a_guests_group_on_a_namespace_must_not_be_active(host, is_guest_disk):
    add_group(host)
    host.change({VM: f"scsi0: {LINK}" if is_guest_disk else "", "etc/pve/local": Path("etc/pve/nodes/n1")})
    cures = [result.cure for code, result in await host.results() if code == "guest-vg-active" and hasattr(result, "cure")]
    assert [f'"r|^{LINK}(-part' in cure for cure in cures] == [True] * is_guest_disk


@pytest.mark.parametrize("name", ["hostnqn", "hostid"])
async def test_an_unreadable_name_of_the_host_is_not_checked(host, name):
    host.change({f"etc/nvme/{name}": None})
    (host.root / "etc/nvme" / name).mkdir()
    assert await host.faults() == "host-nqn?"


FABRICS, DISCOVERD = "etc/nvme/nvme-fabrics.conf", "nvme-discoverd.service"
VERSION_3_0 = {f"{FABRICS}.sample": "[Subsystem]\ncontroller = transport=tcp;traddr=192.0.2.1"}
VERSION_3_2 = {f"{UNITS}/{DISCOVERD}": "[Unit]", f"{UNITS}/{AUTOCONNECT}": None, **DISABLED}
STORED = {FABRICS: "[Discovery Controller]\ncontroller = transport=tcp;traddr=10.0.1.10"}


@pytest.mark.parametrize(("version", "unit"), [(VERSION_3_0 | DISABLED, AUTOCONNECT), (VERSION_3_2, DISCOVERD)])
async def test_cures_name_the_files_and_units_of_nvme_cli_3(host, monkeypatch, version, unit):
    host.change({**version, **WITH_KEY, FABRICS: "# controller = x"})  # discovery.conf still has both addresses
    report = await host.report()
    assert await host.faults(report) == FAILS
    cures = " ".join(warning["cure"] for check in report["checks"] for warning in check["warnings"])
    assert "'controller = transport=tcp;traddr=10.0.1.10;trsvcid=4420'" in cures and "kxchap-secret" in cures
    assert f"`systemctl enable {unit}`" in cures and "discovery.conf" not in cures and "config.json" not in cures
    host.change(STORED)
    assert await host.faults() == f"{UNKNOWN} service!"
    host.change({f"{WANTS}/{unit}": ""})
    boot(host, monkeypatch)
    assert await host.faults() == ""


@pytest.mark.parametrize("files", [{}, NO_ENTRY | config_json()])
async def test_nvme_cli_3_does_not_convert_the_older_files_at_boot(host, files):
    host.change(VERSION_3_0 | files)
    assert await host.faults() == UNKNOWN
    assert "`nvme config convert`" in json.dumps(await host.report())


async def test_nvme_cli_3_takes_no_host_from_config_json(host):
    host.change({**VERSION_3_0, **STORED, **config_json(OTHER_NQN)})
    assert await host.faults() == UNKNOWN
    host.change(controllers(hostnqn=OTHER_NQN))
    assert await host.faults() == f"host-nqn! {UNKNOWN}"
    host.change({f"{FABRICS}.d/db.conf": f"[Host]\nhostnqn = {OTHER_NQN}"})
    assert await host.faults() == UNKNOWN


async def test_a_guest_can_overtake_a_daemon_that_connects(host, monkeypatch):
    host.use("", "")
    host.change({**VERSION_3_2, **STORED, f"{WANTS}/{DISCOVERD}": "", "etc/libvirt/qemu/autostart/db.xml": ""})
    host.change({"etc/libvirt/qemu/db.xml": f"<domain><disk><source dev='{LINK}'/></disk></domain>"})
    host.enable("libvirtd.service", f"[Unit]\nAfter={DISCOVERD}")
    boot(host, monkeypatch)
    assert await host.faults() == "guest?"


async def test_nvme_cli_3_takes_no_key_from_config_json(host):
    host.change({**VERSION_3_0, **WITH_KEY, **own_unit(CONNECT), **config_json(port={"dhchap_key": KEY})})
    assert FAILS in await host.faults()


@pytest.mark.parametrize("key", [{}, SECOND_KEY])
async def test_nvme_cli_3_stores_a_second_name_in_a_drop_in(host, key):
    host.change({**VERSION_3_0, **STORED, **SECOND_NAME, **key})
    [renamed] = (await warnings(host))["initiator-name-changed"]
    assert f"{FABRICS}.d" in renamed["cure"] and ("kxchap-secret" in renamed["cure"]) == bool(key)


async def test_no_name_is_called_a_second_one_if_the_firmware_decides_the_default(host):
    host.change({**NO_ENTRY, **SECOND_NAME, "etc/nvme/hostnqn": None, "etc/nvme/hostid": None})
    assert all("discovery.conf" in item["cure"] for item in (await warnings(host))["layer-not-persistent"])


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        (VERSION_3_2, ""),
        (VERSION_3_2 | {f"{UNITS}/{FC_UNIT}": None, f"{WANTS}/{FC_UNIT}": None}, f"{UNKNOWN} service!"),
        ({f"{UNITS}/{FC_UNIT}": None, f"{WANTS}/{FC_UNIT}": None}, "service!"),
    ],
)
async def test_fibre_channel_needs_the_daemon_only_if_it_has_replaced_the_unit(host, files, expected):
    use_fibre_channel(host)
    host.change(files)
    assert await host.faults() == expected


async def test_the_last_boot_shows_that_fibre_channel_gets_its_key(host, monkeypatch):
    use_fibre_channel(host)
    host.change(WITH_KEY)
    boot(host, monkeypatch)
    assert await host.faults() == ""


async def test_a_mount_beside_the_root_file_system_need_not_wait_for_the_network(host):
    host.change({"etc/fstab": "UUID=u2 /srv/data ext4 defaults"})
    assert "mount!" in await host.faults()
    host.mount({"/": "nvme0n1", "/srv/data": "nvme0n1p1"})
    assert "mount!" not in await host.faults()


@pytest.mark.parametrize(
    ("files", "is_second"),
    [
        ({}, False),
        ({"etc/nvme/hostid": None}, False),
        ({"etc/nvme/hostid": OTHER_ID}, True),
        ({"etc/nvme/hostnqn": "nqn.x"}, True),
    ],
)
async def test_a_controller_with_the_default_names_needs_no_host_of_its_own(host, files, is_second):
    host.change(SECOND_NAME | files)
    first, second = fabric_controllers(host.root / "sys")
    assert bool(cure_for_own_host(host.root, first, [first, second], NvmeCli())) == is_second


@pytest.mark.parametrize(("on_demand", "expected"), [(True, "returns"), (False, "does-not-return")])
async def test_proxmox_is_early_enough_for_a_guest_that_does_not_start_at_boot(host, monkeypatch, on_demand, expected):
    host.use("", "")
    host.change({**NO_ENTRY, "etc/pve/storage.cfg": STORAGE})
    disk = Reference(LINK, "VM 150", guest="VM 150", on_demand=on_demand)
    monkeypatch.setattr(layer_readers, "Owners", lambda storages, _disks, platform: Owners(storages, [disk], platform))
    layers = [layer for stack in (await host.report())["layers"] for layer in stack["layers"]]
    assert {layer["result"] for layer in layers if layer["kind"] == "nvme-controller"} == {expected}


async def test_a_guest_on_fibre_channel_has_no_unit_to_wait_for(host):
    use_fibre_channel(host)
    host.change({VM: f"onboot: 1\nscsi0: {LINK}", "etc/pve/local": Path("etc/pve/nodes/n1")})
    assert await host.faults() == ""


async def test_a_daemon_connects_without_the_nvme_program(host, monkeypatch):
    host.change({**VERSION_3_2, **STORED, f"{WANTS}/{DISCOVERD}": "", "usr/sbin/nvme": None})
    boot(host, monkeypatch)
    assert await host.faults() == ""


async def test_a_boot_of_unknown_length_does_not_show_that_an_entry_has_failed(host, monkeypatch):
    boot(host, monkeypatch, connected_at=40, seconds=0.0)
    assert await host.faults() == ""


async def test_a_guest_is_not_blamed_for_overtaking_a_unit_that_does_not_start(host):
    host.enable("pve-guests.service", "[Unit]")
    host.change({VM: f"onboot: 1\nscsi0: {LINK}", "etc/pve/local": Path("etc/pve/nodes/n1"), **DISABLED})
    assert await host.faults() == "service!"


async def test_the_last_boot_is_no_evidence_after_a_change_of_the_admins_unit(host, monkeypatch):
    unit = "etc/systemd/system/san.service"
    host.change({**NO_ENTRY, unit: "[Service]\nExecStart=/usr/sbin/nvme connect $OPTIONS", f"{WANTS}/san.service": Path(unit)})
    boot(host, monkeypatch)
    assert await host.faults() == ""
    host.change({unit: "[Service]\nExecStart=/usr/sbin/nvme connect $OTHER_OPTIONS"})
    assert UNKNOWN in await host.faults()


async def test_a_platform_connects_its_volumes_although_an_entry_may_also_lead_to_them(host):
    host.change({**ELSEWHERE, "var/lib/kubelet/x": ""})
    host.use("nvme0n1p1", "", "/var/lib/kubelet/plugins/x")
    assert await host.faults() == ""

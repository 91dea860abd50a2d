"""The scenarios of the audit on one host. Each step changes a new sound host, as the tests of the layers do."""

import asyncio
import os
import shutil
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import patch

from scripts.comparison.helpers import helper
from scripts.comparison.recording import Recorder
from scripts.comparison.scenarios.file_host import WWID, file_host
from scripts.comparison.scenarios.scenario import Scenario

Files = Mapping[str, str | Path | None]
"""The text of each file, the target of a link, or None to delete it."""

MOUNT_COUNTS = (5, 55)
_NULL = Path("/dev/null")
_UNITS, _WANTS, _RULES = "usr/lib/systemd/system", "etc/systemd/system/sysinit.target.wants", "usr/lib/udev/rules.d"
_RECORD = "etc/iscsi/nodes/iqn.2001-05.com.example:a/10.0.1.10,3260,1/default"
_MD_UUID = "11111111:22222222:33333333:44444444"
_AFTER_ALL_WRITES = 100 * 365 * 86_400 * 10**6
"""An uptime in microseconds. The ctime of a key file cannot be set back, so a sound volume must have been opened later."""


def _fstab(source: str = "/dev/mapper/data", kind: str = "ext4", options: str = "_netdev") -> dict[str, str]:
    return {"etc/fstab": f"{source} /srv/data {kind} {options} 0 0"}


def _record(*lines: str) -> Files:
    portal = ("node.name = iqn.2001-05.com.example:a", "node.conn[0].address = 10.0.1.10", "node.conn[0].port = 3260")
    return {_RECORD: "\n".join((*portal, *lines))}


MOUNTS: dict[str, Files] = {
    "no entry": {"etc/fstab": ""},
    "noauto": _fstab(options="_netdev,noauto"),
    "no _netdev": _fstab(options="defaults"),
    "an unknown option": _fstab(options="_netdev,nosuchoption"),
    "an absent unit": _fstab(options="_netdev,x-systemd.requires=absent.service"),
    "an ordering cycle": _fstab(options="_netdev,x-systemd.before=open-iscsi.service"),
    "another type": _fstab(kind="xfs"),
    "by UUID": _fstab("UUID=u1"),
    "an absent UUID": _fstab("UUID=u2"),
    "a kernel name": _fstab("/dev/dm-0"),
    "a path": _fstab("/dev/sda"),
    "two entries": {"etc/fstab": "/dev/mapper/data /srv/data ext4 _netdev 0 0\nUUID=u2 /srv/data ext4 _netdev 0 0"},
    "a masked mount": {"etc/systemd/system/srv-data.mount": _NULL},
    "swap without a unit": {"proc/swaps": "Filename Type\n/dev/dm-0 partition 1 0 -2"},
}
SERVICES: dict[str, Files] = {
    "remote-fs.target is disabled": {f"{_WANTS}/remote-fs.target": None},
    "multipathd is disabled": {f"{_WANTS}/multipathd.service": None},
    "multipathd has another command": {"etc/systemd/system/multipathd.service.d/a.conf": "[Service]\nExecStart=\nExecStart=/usr/sbin/lvm"},
    "iscsid is masked": {"etc/systemd/system/iscsid.service": _NULL},
    "open-iscsi is disabled": {f"{_WANTS}/open-iscsi.service": None},
    "a udev rule is missing": {f"{_RULES}/60-multipath.rules": None},
    "a module is blacklisted": {"etc/modprobe.d/a.conf": "blacklist iscsi-tcp"},
    "the WWID is not listed": {"etc/multipath/wwids": ""},
    "the WWID is blacklisted": {"etc/multipath.conf": f"blacklist {{\nwwid {WWID}\n}}"},
    "the alias is gone": {"etc/multipath/conf.d/names.conf": None},
    "multipath.conf has a typing error": {"etc/multipath.conf": "defaults {\npolling_intervall 5\n}"},
    "another initiator name": {"etc/iscsi/initiatorname.iscsi": "InitiatorName=iqn.2001-05.com.example:other"},
    "a manual login": _record("node.startup = manual"),
    "a record that does not scan": _record("node.startup = automatic", "node.session.scan = manual"),
    "a record without CHAP": {"sys/class/iscsi_session/session1/username": "host1"},
}
ENCRYPTED: dict[str, Files] = {
    "LUKS": {},
    "LUKS without an entry": {"etc/crypttab": ""},
    "LUKS with a new key": {"etc/key": "another key", "run/udev/data/b253:1": "I:1000000\nE:ID_FS_TYPE=ext4"},
}
NAMESPACES: dict[str, Files] = {
    "sound": {},
    "no entry for the controllers": {"etc/nvme/discovery.conf": ""},
    "the service is disabled": {f"{_WANTS}/nvmf-autoconnect.service": None},
    "another host NQN": {"etc/nvme/hostnqn": "nqn.2001-05.com.example:other"},
    "a kernel name": _fstab("/dev/nvme0n1p1"),
    "no _netdev": _fstab("UUID=u2", options="defaults"),
}
NETWORKS = {
    "ifupdown": ("sound", "no-auto", "comment-after-mtu", "rejected", "unknown-interface", "hotplug", "own-command"),
    "ifupdown2": ("sound", "auto-after-stanza", "comment-after-address", "other-option", "pending"),
    "netplan": ("sound", "rejected", "activation-off"),
    "networkd": ("sound",),
    "network-manager": ("sound", "rejected", "no-autoconnect"),
}
"""The variants in `tests/data/network`, by network manager."""


def _add_encrypted_volume(files: Any) -> None:
    files.device(1, "vault", "CRYPT-LUKS2-1-vault", "dm-0")
    files.udev("253:1", f"I:{_AFTER_ALL_WRITES}", "E:ID_FS_TYPE=ext4")
    files.install({"etc/key": "a key", f"{_UNITS}/remote-cryptsetup.target": "[Unit]"})
    files.change({"etc/crypttab": "vault /dev/mapper/data /etc/key luks,_netdev", **_fstab("/dev/mapper/vault")})
    files.mount({"/srv/data": "dm-1"})


def _add_md_array(files: Any) -> None:
    files.change({"sys/block/md0/dev": "9:0", "sys/block/md0/slaves/dm-0": "", "sys/block/dm-0/holders/md0": "", "dev/md0": ""})
    files.udev("9:0", f"E:MD_UUID={_MD_UUID}", "E:MD_NAME=other:0", "E:MD_METADATA=1.2")
    files.change(_fstab("/dev/md0"))
    files.mount({"/srv/data": "md0"})


def _add_zfs_pool(files: Any) -> None:
    files.udev("253:0", "E:ID_FS_TYPE=zfs_member", "E:ID_FS_LABEL=tank", "E:ID_FS_UUID=7")
    files.change({"proc/spl/kstat/zfs/tank/guid": "7", "proc/spl/kstat/zfs/tank/state": "ONLINE", "etc/fstab": ""})
    files.change({"proc/self/mountinfo": "1 1 0:9 / /tank rw - zfs tank rw"})
    files.enable("zfs-mount.service")


def _add_namespace(files: Any) -> None:
    helper("add_namespace")(files)
    helper("add_nvme_cli")(files)
    for number in (0, 1):  # see the addresses of the sessions in `file_host`
        address = f"traddr=10.0.{number + 1}.10,trsvcid=4420,src_addr=127.0.0.{number + 1}"
        files.change({f"sys/class/nvme-subsystem/nvme-subsys0/nvme{number}/address": address})
    files.change(_fstab("UUID=u2"))
    files.mount({"/srv/data": "nvme0n1p1"})


def changes(cases: Mapping[str, Files], recorder: Recorder, prepare: Callable[[Any], None] | None = None) -> None:
    for step, changed in cases.items():
        with file_host(recorder) as host:
            if prepare is not None:
                prepare(host.files)
            host.files.change(changed)
            host.audit(step, brief=True)


def sound_and_broken(recorder: Recorder) -> None:
    with file_host(recorder) as host:
        host.audit("sound")
        host.files.change(_fstab(options="defaults") | {"etc/multipath/wwids": ""})
        host.audit("no _netdev, and the WWID is not listed")


def stacks(recorder: Recorder) -> None:
    changes(ENCRYPTED, recorder, _add_encrypted_volume)
    arrays = {"md": f"ARRAY /dev/md0 UUID={_MD_UUID}", "md under another name": f"ARRAY /dev/md1 UUID={_MD_UUID}"}
    changes({step: {"etc/mdadm/mdadm.conf": line} for step, line in arrays.items()}, recorder, _add_md_array)
    changes({"ZFS without an import": {}}, recorder, _add_zfs_pool)


def logical_volumes(recorder: Recorder) -> None:
    # The command runs no LVM for a simulated host. The helper has a stand-in, and builds the report from the checks for a reboot.
    cases = {"sound": ({}, {}), "skipped": ({"lv_skip_activation": "skip activation"}, {})}
    cases |= {"incomplete": ({}, {"vg_missing_pv_count": "1"}), "of another host": ({}, {"vg_systemid": "n2"})}
    for step, (volume, group) in cases.items():
        with file_host(recorder) as host:
            host.files.add_group(**volume)
            host.files.groups[0] |= group
            host.files.change(_fstab("/dev/vg/lv"))
            host.files.mount({"/srv/data": "dm-2"})
            recorder.begin(step)
            recorder.document("report", host.loop.run_until_complete(host.files.report()))


def networks(recorder: Recorder) -> None:
    # The command would ask this machine's kernel and network manager. The helper has recorded answers, and returns only the layers.
    root = recorder.directory / "n1"
    for manager, variants in NETWORKS.items():
        for variant in variants:
            with patch.dict(os.environ):
                os.environ.pop("RUNTIME_DIRECTORY", None)  # it would be a part of the commands, which were recorded without it
                layers = asyncio.run(helper("NetworkHost")(root, manager, variant).layers())
            assert layers, "the host has no network"
            recorder.begin(f"{manager} {variant}")
            verdicts = {name: layer.verdict for name, layer in layers.items()}
            recorder.document("layers", {name: [item.result, item.code, item.evidence, item.cure] for name, item in verdicts.items()})
            shutil.rmtree(root)


def many_mounts(recorder: Recorder) -> None:
    for count in MOUNT_COUNTS:
        with file_host(recorder) as host:
            places, entries = {}, []
            for number in range(1, count + 1):
                uuid, place = f"7c2e90d4-61aa-4b37-8f05-{number:012}", f"/srv/db/data{number:02}"
                host.files.device(100 + number, f"data-part{number}", f"part{number}-mpath-{WWID}", "dm-0")
                properties = f"S:disk/by-uuid/{uuid}\nE:ID_FS_UUID={uuid}\nE:ID_FS_TYPE=xfs"
                link = Path(f"dev/dm-{100 + number}")
                host.files.change({f"run/udev/data/b253:{100 + number}": properties, f"dev/disk/by-uuid/{uuid}": link})
                places[place] = link.name
                entries.append(f"UUID={uuid} {place} xfs _netdev 0 0")
            host.files.mount(places, "xfs")
            host.files.change({"etc/fstab": "\n".join(entries)})
            host.audit(f"{count} correct mounts", brief=True)


SCENARIOS = [
    Scenario("audit-host", "The local audit of a sound and of a broken host, in every format.", sound_and_broken),
    Scenario("audit-mounts", "The local audit after a change of a mount.", partial(changes, MOUNTS)),
    Scenario("audit-services", "The local audit after a change of a service, a map's files or a login.", partial(changes, SERVICES)),
    Scenario("audit-stacks", "The local audit of LUKS, md and ZFS.", stacks),
    Scenario("audit-nvme", "The local audit of a mounted NVMe namespace.", partial(changes, NAMESPACES, prepare=_add_namespace)),
    Scenario("audit-lvm", "The checks for a reboot of a mounted logical volume.", logical_volumes),
    Scenario("audit-network", "The network's layers under five network managers.", networks),
    Scenario("large-mounts", f"The local audit of hosts with {MOUNT_COUNTS[0]} and {MOUNT_COUNTS[1]} correct mounts.", many_mounts),
]

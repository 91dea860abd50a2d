"""The services that a cluster file system in fstab needs at boot."""

from pathlib import Path

import pytest

from tests.agent.features.audit.boot_host import UNITS
from tests.agent.features.audit.layers.layer_host import FSTAB_LINE

pytestmark = pytest.mark.anyio

O2CB, DLM = ("o2cb", "ocfs2"), ("corosync", "dlm")
CLUSTER = {
    "etc/ocfs2/cluster.conf": "node:\n\tname = n1\n\tcluster = shop\n\ncluster:\n\tnode_count = 1\n\tname = shop\n\nnode:\n\tname = n2"
}
ON = CLUSTER | {"etc/default/o2cb": '# O2CB_ENABLED=false\nO2CB_ENABLED=true\nO2CB_BOOTCLUSTER="shop" # ours'}


def with_options(options):
    return {"etc/fstab": FSTAB_LINE.replace("ext4", "gfs2").replace("_netdev", f"_netdev,{options}")}


def mount(host, kind, options):
    host.udev("253:0", "S:disk/by-uuid/u1", f"E:ID_FS_TYPE={kind}")
    table = f"1 1 253:0 / /srv/data rw - {kind} /dev/dm-0 {options}" if options else ""
    host.change({"etc/fstab": FSTAB_LINE.replace("ext4", kind), "proc/self/mountinfo": table})


@pytest.mark.parametrize(
    ("kind", "options", "enabled", "files", "expected"),
    [
        ("ocfs2", "rw,heartbeat=local", O2CB, ON, ""),
        ("ocfs2", "rw,heartbeat=local", ["ocfs2"], ON, "needs o2cb.service"),
        ("ocfs2", "", ["ocfs2"], ON, "needs o2cb.service"),
        ("ocfs2", "rw,cluster_stack=o2cb,heartbeat=global", ["o2cb"], ON, "needs ocfs2.service"),
        ("ocfs2", "rw,heartbeat=local", O2CB, {}, "/etc/default/o2cb does not enable"),
        ("ocfs2", "rw,heartbeat=local", O2CB, {"etc/default/o2cb": "O2CB_ENABLED=true\nO2CB_ENABLED=false"}, "does not enable"),
        ("ocfs2", "rw,heartbeat=local", O2CB, ON | {"etc/sysconfig/o2cb": 'O2CB_ENABLED="false"'}, "/etc/sysconfig/o2cb does not"),
        ("ocfs2", "rw,heartbeat=none", [], {}, ""),
        ("ocfs2", "rw,heartbeat=none,cluster_stack=pcmk", O2CB, ON, "needs dlm.service"),
        *(
            ("ocfs2", "rw,heartbeat=local", O2CB, ON | {"etc/default/o2cb": f"O2CB_ENABLED=true\n{line}"}, "names no cluster")
            for line in ("", "O2CB_BOOTCLUSTER=", "O2CB_BOOTCLUSTER=ocfs2", "O2CB_BOOTCLUSTER=n2")
        ),
        ("ocfs2", "rw,heartbeat=none,cluster_stack=pcmk", DLM, {}, "not ordered after dlm.service"),
        ("gfs2", "rw", DLM, {}, "not ordered after dlm.service"),
        ("gfs2", "rw", DLM, with_options("x-systemd.requires=dlm.service"), ""),
        ("gfs2", "rw", DLM, with_options("x-systemd.automount"), ""),
        ("gfs2", "rw", ["corosync"], {}, "needs dlm.service"),
        ("gfs2", "rw,lockproto=lock_nolock", [], {}, ""),
        ("lustre", "rw", [], {}, "does not know which services"),
    ],
)
async def test_the_mount_is_not_checked_unless_its_services_start(host, kind, options, enabled, files, expected):
    mount(host, kind, options)
    host.install({f"{UNITS}/{name}.service": "[Unit]" for name in (*O2CB, *DLM)})
    for name in enabled:
        host.enable(f"{name}.service")
    host.change(files)
    reasons = await host.reasons()
    assert (reasons.startswith("mount? ") and expected in reasons) if expected else reasons == ""


@pytest.mark.parametrize(("link", "faults"), [("S01o2cb", ""), ("K01o2cb", "mount?")])
async def test_debians_init_scripts_count_while_they_are_enabled(host, link, faults):
    mount(host, "ocfs2", "rw,heartbeat=local")
    host.install({f"etc/init.d/{name}": "script" for name in O2CB})
    host.change(ON | {f"etc/rc3.d/{link}": Path("etc/init.d/o2cb"), "etc/rc3.d/S02ocfs2": Path("etc/init.d/ocfs2")})
    assert await host.faults() == faults

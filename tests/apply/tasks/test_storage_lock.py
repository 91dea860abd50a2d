"""The command that takes Proxmox VE's storage lock, run by a shell against a model of that lock."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from apply.host.run_command import HostProgramRunner
from apply.tasks.storage_lock import StorageLock, pvresize_command, read_storage_lock

DEVICE = "/dev/mapper/it's $HOME"
FILES = {
    "PVE/Cluster.pm": """package PVE::Cluster; sub cfs_update {}
        sub cfs_lock_storage { my ($id, $timeout, $code) = @_;
            if (mkdir "locks/$id") { eval { $code->() }; rmdir "locks/$id" } else { $@ = "timeout" } undef } 1;""",
    "PVE/Storage.pm": "package PVE::Storage; use PVE::Cluster; sub config { +{ids => {a => {vgname => 'data'}, local => {}}} } 1;",
    "pvresize": '#!/bin/sh\necho "$1" $(ls locks); exit $STATUS\n',
}


@pytest.mark.skipif(not shutil.which("perl"), reason="perl is not installed")
@pytest.mark.parametrize(
    ("lock", "held"), [(StorageLock(storages=("a",)), "a"), (StorageLock(storages=("a", "b")), "a b"), (StorageLock(unknown="why"), "a")]
)
def test_pvresize_runs_only_under_all_locks_and_failures_are_reported(tmp_path, lock, held):
    for directory in ("PVE", "locks"):
        (tmp_path / directory).mkdir()
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)
    (tmp_path / "pvresize").chmod(0o755)

    def run(status):
        environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "PERL5LIB": str(tmp_path), "STATUS": str(status)}
        argv = ["sh", "-c", pvresize_command(DEVICE, "data", lock)]
        result = subprocess.run(argv, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
        return result.returncode == 0, result.stdout

    assert (run(0), run(5)) == ((True, f"{DEVICE} {held}\n"), (False, f"{DEVICE} {held}\n"))
    (tmp_path / "locks" / held[-1]).mkdir()
    assert run(0) == (False, "")


def test_the_manual_shows_the_same_command():
    page = (Path(__file__).parents[3] / "docs/how-to/grow-a-lun.md").read_text()
    assert pvresize_command("/dev/mapper/vmpool-c", "data", StorageLock(storages=("vmstore",))) in page


@pytest.mark.anyio
async def test_a_proxmox_host_that_may_not_read_its_storages_needs_the_lock(tmp_path):
    assert not (await read_storage_lock(HostProgramRunner(), tmp_path, None, "data")).required
    (tmp_path / "etc/pve").mkdir(parents=True)
    assert (await read_storage_lock(HostProgramRunner(), tmp_path, None, "data")).required

"""The views of LVM on which `pvresize` does not run, and the step that is left to the admin."""

import pytest

from apply.cells.tasks import StepState
from apply.tasks.task import Operation
from apply.volumes.lvm import Lvm
from apply.volumes.vg_report import LvmDevice, LvmReport
from store.codes.host import PROGRAM_TIMEOUT
from store.errors import UnavailableError
from tests.apply.tasks.grown_lun import OTHER, SHARED, WWID, host_with_grown_lun, install_proxmox, resize
from tests.apply.tasks.nvme_host import nvme_host, wwid

pytestmark = pytest.mark.anyio


@pytest.fixture
def host(tmp_path):
    return host_with_grown_lun(tmp_path)


def report_only(monkeypatch, device):
    async def report(lvm):
        return LvmReport((device,))

    monkeypatch.setattr(Lvm, "report", report)


async def refusal(host):
    state, progress = await resize(host, "n1")
    assert (state, progress.code, list(progress.commands), host.lvm.resized) == (StepState.FAILED, "pvresize-failed", [], [])
    return progress.message


async def test_a_node_without_lvm_refuses(host):
    async def is_missing(name):
        return False

    host.lvm.has = is_missing
    assert "LVM is not installed" in await refusal(host)


async def test_a_volume_that_lvm_has_on_a_path_is_refused(host, monkeypatch):
    report_only(monkeypatch, LvmDevice("/dev/sda", "8:0", "path", WWID, is_pv=True, group="data"))
    assert "LVM uses path /dev/sda" in await refusal(host)


async def test_a_device_that_lvm_sees_with_another_size_is_refused(host):
    host.lvm.wwid = OTHER  # LVM reports the size of that map
    host.maps[OTHER].size *= 4
    assert "with 256 MiB instead of 128 MiB" in await refusal(host)


async def test_the_hint_for_a_partition_of_a_namespace_uses_partx(tmp_path, monkeypatch):
    host, nvme = nvme_host(tmp_path)
    nvme.grow()
    report_only(monkeypatch, LvmDevice("/dev/nvme0n1p1", "259:9", "namespace", wwid(1), is_pv=True, group="data"))
    state, progress = await host.run(Operation.RESIZE, wwid=wwid(1), namespaces=True, pvresize_node="n1")
    assert (state, host.lvm.resized) == (StepState.FAILED, [])
    assert progress.hint.split("`")[1::2] == [f"partx --update /dev/disk/by-id/nvme-{wwid(1)}", "pvresize /dev/nvme0n1p1"]


async def test_a_pvresize_that_is_still_running_has_not_failed(host):
    async def time_out(*argv, seconds):
        raise UnavailableError("lvm pvresize is still running", code=PROGRAM_TIMEOUT)

    host.lvm.run_modifying = time_out
    state, progress = await resize(host, "n1")
    assert (state, progress.code) == (StepState.WAITING, PROGRAM_TIMEOUT)


@pytest.mark.parametrize("recent", [True, None])
async def test_a_step_stays_with_the_admin_after_its_reason_has_gone(host, recent):
    host.agentless = ("pve3",)
    await resize(host, "n1")
    host.agentless = ()
    host.recent = recent
    state, progress = await resize(host, "n1")
    assert (state, list(progress.commands), host.lvm.resized) == (StepState.MANUAL, ["pvresize /dev/mapper/pool"], [])


async def test_a_command_that_takes_the_storage_lock_warns_against_repeating_it(host):
    install_proxmox(host, SHARED)
    assert "do not repeat it" in (await resize(host, "n1")).progress.hint

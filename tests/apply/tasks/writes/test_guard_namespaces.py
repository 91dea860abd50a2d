"""The questions to the controllers of a native namespace immediately before a write."""

import pytest

from apply.tasks.writes.guard import WriteGuard
from apply.volumes.lvm import Lvm
from apply.volumes.vg_report import LvmDevice, LvmReport
from store.errors import PathmeshError
from tests.apply.tasks.nvme_host import OLD, nvme_host, wwid

pytestmark = pytest.mark.anyio


def guard_of(host, namespace):
    return WriteGuard(host=host.task_host(), wwid=namespace, name="fast", inspect_everywhere=host.inspect_everywhere, is_namespace=True)


def disconnect(nvme):
    nvme.states = dict.fromkeys(nvme.states, "connecting")
    nvme.write()


@pytest.mark.parametrize(
    ("event", "code"),
    [
        (lambda nvme: nvme.set_wwid(1, wwid(9)), "device-missing"),
        (lambda nvme: nvme.set_wwid(2, wwid(1)), "device-missing"),
        (disconnect, "no-usable-path"),
        (lambda nvme: nvme.identities.update({("nvme1", 1): wwid(9)}), "other-disk"),
        (lambda nvme: nvme.silent.add("nvme1"), "map-unknown"),
        (lambda nvme: nvme.array["nvme1"].pop(1), "map-unknown"),
        (lambda nvme: nvme.grow(1, "nvme1", size=OLD // 2), "map-unknown"),
    ],
    ids=["no device", "two devices", "no live path", "other disk", "silent", "detached", "smaller"],
)
async def test_nothing_is_written_unless_all_live_controllers_confirm_the_namespace(tmp_path, event, code):
    host, nvme = nvme_host(tmp_path)
    lvm = Lvm(host.lvm, host.root)
    report = await lvm.report()
    write = await guard_of(host, wwid(1)).resize_volume(lvm, report.devices[0], report)
    event(nvme)
    with pytest.raises(PathmeshError) as refused:
        await write.run()
    assert (refused.value.code, host.lvm.resized) == (code, [])


async def test_a_namespace_without_an_identifier_passes_with_a_warning(tmp_path):
    host, nvme = nvme_host(tmp_path)
    made_up = "nvme.0000-5331-4c4142-00000001"
    nvme.set_wwid(1, made_up)
    [warning] = await guard_of(host, made_up).check_host_may_resize()
    assert "nvme0n1 was not verified" in warning


async def test_only_the_own_namespace_takes_the_place_of_a_map(tmp_path):
    host, _ = nvme_host(tmp_path)
    own = LvmDevice("/dev/nvme0n1", "259:1", "namespace", wwid(1))
    others = (LvmDevice("/dev/nvme0n2", "259:2", "namespace", wwid(2)), LvmDevice("/dev/sda3", "8:3"))
    report = await guard_of(host, wwid(1)).as_map(LvmReport((own, *others)))
    assert [device.kind for device in report.devices] == ["map", "namespace", "other"]

"""The health of an `lvm` storage whose base is a namespace."""

import pytest

from apply.cells.storage import VolumeGroupDetail
from apply.config.model import build_model
from apply.volumes.vg_health import LvmState, group_cell
from apply.volumes.vg_messages import describe_vg_problem
from apply.volumes.vg_report import LvmDevice, LvmReport
from store.codes.advice import text_of

WWID = "eui.0000000000000001"
SHELF = {"type": "nvmeof", "subsysnqn": "nqn.2001-05.com.example:shelf", "portals": "10.0.0.1:4420"}
MODEL = build_model({"storage/shelf": SHELF, "storage/vm": {"type": "lvm", "vgname": "vg", "base": f"shelf:{WWID}"}}, {})
DEVICE = LvmDevice("/dev/nvme0n1", "259:1", "namespace", WWID)


@pytest.mark.parametrize(
    ("readable", "devices", "code", "step"),
    [
        (set(), (), "vg-lun-lost", f"lun show {WWID}"),
        ({WWID}, (), "lvm-ignores-map", f"--adddev /dev/disk/by-id/nvme-{WWID}"),
        ({WWID}, (DEVICE,), "vg-missing", "create-vg vm"),
    ],
)
def test_only_a_namespace_that_lvm_reads_gets_the_advice_to_create_the_group(readable, devices, code, step):
    cell = group_cell(MODEL.storages["vm"], MODEL, LvmState(LvmReport(devices), readable=frozenset(readable)), 0.0)
    assert cell.reasons == (code,)
    assert step in text_of(describe_vg_problem(cell.reasons[0], "vm", cell.read(VolumeGroupDetail))[1])

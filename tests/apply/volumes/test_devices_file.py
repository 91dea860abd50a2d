"""LVM's devices file."""

from pathlib import Path

import pytest

from apply.volumes.devices_file import devices_file_lacks

WWID = "3624a9370e92ace0b12e941bf000cb4d5"
ENTRY = f"IDTYPE=mpath_uuid IDNAME=mpath-{WWID} DEVNAME=/dev/mapper/pool PVID=.\n"


@pytest.mark.parametrize(("entries", "lacks"), [("", True), (ENTRY, False), (f"# {ENTRY}", True), (ENTRY.replace(WWID, WWID + "0"), True)])
def test_only_an_entry_of_the_map_lists_a_lun(tmp_path: Path, entries: str, lacks: bool) -> None:
    assert not devices_file_lacks(WWID, tmp_path)
    (tmp_path / "etc/lvm/devices").mkdir(parents=True)
    (tmp_path / "etc/lvm/devices/system.devices").write_text(f"VERSION=1.1.2\n{entries}")
    assert devices_file_lacks(WWID, tmp_path) == lacks


def test_a_namespace_is_listed_by_its_own_wwid(tmp_path: Path) -> None:
    (tmp_path / "etc/lvm/devices").mkdir(parents=True)
    (tmp_path / "etc/lvm/devices/system.devices").write_text("IDTYPE=sys_wwid IDNAME=eui.01 DEVNAME=/dev/nvme0n1 PVID=.\n")
    assert not devices_file_lacks("eui.01", tmp_path, is_namespace=True)
    assert devices_file_lacks("eui.02", tmp_path, is_namespace=True) and devices_file_lacks("eui.01", tmp_path)

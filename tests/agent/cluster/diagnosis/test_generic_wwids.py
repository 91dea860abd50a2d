"""Different sizes under a WWID that unrelated disks share."""

import pytest

from agent.cluster.diagnosis.rows.maps import diagnose_map
from store.codes.finding import Finding
from store.health.cells import MULTIPATH_MAP, Cell
from store.health.matrix import CellState, EffectiveCell, Expectation

TGT = "360000000000000000e00000000010001"
ONE, OTHER = (f"iscsi:10.0.0.1>10.0.0.9:3260,1,iqn.2019-10.com.example:{name}" for name in "ab")


def findings(wwid: str, *paths: str, configured: bool = False) -> tuple[Finding, ...]:
    """Diagnose a WWID whose size is 1 GiB on n1, 2 GiB on n2, and so on."""
    cells = {}
    for number, path in enumerate(paths, 1):
        detail = {"serials": ["beaf11"], "size_bytes": number << 30, "path_list": [{"id": path, "class": "active"}]}
        cells[f"n{number}"] = EffectiveCell(CellState.HEALTHY, (), Cell(MULTIPATH_MAP, wwid, "healthy", (), detail))
    return tuple(diagnose_map(wwid, cells, Expectation(frozenset(cells)) if configured else Expectation(stray=True), ()).findings)


@pytest.mark.parametrize(("wwid", "paths"), [(TGT, (ONE, OTHER)), ("0QEMU_QEMU_HARDDISK_drive-scsi0", ("other:virtio2", "other:virtio2"))])
def test_different_disks_are_never_told_to_resize(wwid: str, paths: tuple[str, ...]) -> None:
    assert not findings(wwid, *paths)
    [problem] = findings(wwid, *paths, configured=True)
    assert "different disks" in problem.hint and "resize" not in problem.hint


@pytest.mark.parametrize(("wwid", "paths"), [(TGT, (ONE, ONE, OTHER)), ("3624a9370e92ace0b12e941bf000cb4d5", (ONE, OTHER))])
def test_a_common_target_or_a_unique_wwid_shows_that_one_disk_has_grown(wwid: str, paths: tuple[str, ...]) -> None:
    [problem] = findings(wwid, *paths)
    assert problem.nodes == ("n1",) and problem.message.endswith("on n2") and "lun resize" in problem.hint

"""Detection of ZFS pools from udev and kernel data."""

from pathlib import Path

from apply.host.zfs_pools import imported_pools, pools_on


def test_pools_by_their_labels(tmp_path: Path) -> None:
    data = tmp_path / "run/udev/data"
    data.mkdir(parents=True)
    (data / "b253:1").write_text("S:disk/by-id/x\nE:ID_FS_TYPE=zfs_member\nE:ID_FS_LABEL=tank\n")
    (data / "b253:2").write_text("E:ID_FS_TYPE=ext4\nE:ID_FS_LABEL=tank\n")
    (data / "b253:3").write_text("E:ID_FS_TYPE=zfs_member\nE:ID_FS_LABEL=tank\nE:broken\n")
    numbers = {"253:1": "361", "253:2": "362", "253:3": "363", "253:4": "364"}
    assert pools_on(numbers, tmp_path) == {"tank": frozenset({"361", "363"})}
    (tmp_path / "proc/spl/kstat/zfs/rpool").mkdir(parents=True)
    (tmp_path / "proc/spl/kstat/zfs/arcstats").touch()
    assert imported_pools(tmp_path) == {"rpool"} and imported_pools(tmp_path / "none") == frozenset()

"""The thin pools and the copy-on-write snapshots that a boot activates, according to LVM's report."""

from collections.abc import Collection, Mapping, Sequence

from apply.cells.audit.boot import Family
from apply.volumes.lvm import volume_families
from store.grouping import group_by

FAMILY_FIELDS = ("vg_name", "lv_name", "segtype", "pool_lv", "origin")


def fragile_families(rows: Sequence[Mapping[str, str]], automatic: Collection[str]) -> tuple[list[Family], bool]:
    """Return the thin pools and the volumes with snapshots that a boot activates, and whether it activates any other volume.

    `rows` are the `FAMILY_FIELDS` of one group, and `automatic` has the names of the volumes that LVM may autoactivate.
    """
    roots = volume_families(rows)
    members = group_by(rows, lambda row: roots[row["lv_name"]])
    families = []
    has_plain = False
    for _, family in sorted(members.items()):
        pools = [row["lv_name"] for row in family if row["segtype"] == "thin-pool"]
        snapshots = [row for row in family if row["origin"] and row["segtype"] != "thin"]
        # A snapshot is activated with its origin, whatever its own flags are. That of a sparse volume is not listed.
        starters = [row["lv_name"] for row in family if row not in snapshots or row["origin"] not in roots]
        if not any(name in automatic for name in starters):
            continue
        if pools or snapshots:
            names = pools or sorted(row["lv_name"] for row in snapshots)
            families.append(Family(names, is_pool=bool(pools), volumes=sorted(row["lv_name"] for row in family)))
        else:
            has_plain = True
    return families, has_plain

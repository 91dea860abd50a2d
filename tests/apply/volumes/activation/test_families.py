"""The thin pools and snapshots that a boot activates."""

import pytest

from apply.cells.audit.boot import Family
from apply.volumes.activation.families import FAMILY_FIELDS, fragile_families

VOLUMES = [
    ("san", "pool", "thin-pool", "", ""),
    ("san", "thin", "thin", "pool", ""),
    ("san", "data", "linear", "", ""),
    ("san", "before", "linear", "", "data"),
    ("san", "plain", "linear", "", ""),
]


@pytest.mark.parametrize(
    ("automatic", "families", "has_plain"),
    [
        ("thin", [Family(["pool"], is_pool=True, volumes=["pool", "thin"])], False),
        ("data", [Family(["before"], is_pool=False, volumes=["before", "data"])], False),
        ("before", [], False),
        ("plain", [], True),
    ],
)
def test_a_volume_brings_its_pool_or_its_snapshots(automatic, families, has_plain):
    rows = [dict(zip(FAMILY_FIELDS, volume, strict=True)) for volume in VOLUMES]
    assert fragile_families(rows, [automatic]) == (families, has_plain)

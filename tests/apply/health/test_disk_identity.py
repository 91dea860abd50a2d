"""The proof that a device is not the disk of a WWID."""

import pytest

from apply.health.disk_identity import proves_other_disk

NAA, OTHER_NAA, SHORT_NAA = "36001405000000000000000000000000a", "36001405000000000000000000000000b", "35000c500a0b00001"


def probed(wwid: str) -> dict[str, str]:
    return {"ID_SERIAL": wwid, "ID_SERIAL_SHORT": wwid[1:]}


@pytest.mark.parametrize(
    ("wwid", "page", "udev"),
    [
        (NAA, [OTHER_NAA], probed(NAA)),
        (NAA, [OTHER_NAA], {}),
        (NAA, [OTHER_NAA], probed(OTHER_NAA)),
        (NAA, [SHORT_NAA], {"ID_SERIAL": NAA, "SCSI_IDENT_LUN_NAA_REGEXT": NAA[1:]}),
        ("20011223344556677", ["20011223344556678"], {}),
        ("1LAB_disk_1", ["1LAB_disk_2"], probed("1LAB_disk_1")),
    ],
)
def test_another_designator_is_proof(wwid: str, page: list[str], udev: dict[str, str]) -> None:
    assert proves_other_disk(wwid, page, udev)


@pytest.mark.parametrize(
    ("wwid", "page", "udev"),
    [
        pytest.param(NAA, [], probed(NAA), id="no page"),
        pytest.param(NAA, [OTHER_NAA, NAA], probed(NAA), id="the tools prefer different designators"),
        pytest.param(NAA.upper(), [NAA], probed(NAA.upper()), id="case"),
        pytest.param(NAA, [SHORT_NAA, "1LAB_1"], {}, id="another type, of unknown origin"),
        pytest.param(NAA, [OTHER_NAA], {**probed(OTHER_NAA), "ID_SERIAL": NAA}, id="assigned by a rule"),
        pytest.param(NAA, [OTHER_NAA], {**probed(OTHER_NAA), "SITE_ID": NAA}, id="uid_attribute"),
        pytest.param("0x6001405000000000", [NAA], {"ID_WWN": "0x6001405000000000"}, id="ID_WWN"),
        pytest.param("1LAB     disk 1  ", ["1LAB_disk_1"], probed("1LAB     disk 1  "), id="padding"),
        pytest.param("1LAB_a_long_na", ["1LAB_a_long_name"], probed("1LAB_a_long_na"), id="truncated"),
        pytest.param("1LAB_disk_1", ["1LAB_disk_2"], {}, id="text of unknown origin"),
        pytest.param("SLAB_DISK_17", [NAA], {"ID_SERIAL": "SLAB_DISK_17", "ID_SERIAL_SHORT": "LAB_DISK_17"}, id="page 0x80"),
        pytest.param("ST4000_Z1Z0", [SHORT_NAA], {"ID_SERIAL": "ST4000_Z1Z0", "ID_SERIAL_SHORT": "Z1Z0"}, id="ATA"),
        pytest.param("eui.0011223344556677", ["20011223344556678"], {}, id="NVMe"),
    ],
)
def test_a_difference_with_another_explanation_is_no_proof(wwid: str, page: list[str], udev: dict[str, str]) -> None:
    assert not proves_other_disk(wwid, page, udev)

"""The rules for the LUN on which a volume group is created."""

import pytest

from apply.tasks.inspection.contents import Content
from apply.tasks.writes.new_group import check_blank, check_new_group
from apply.volumes.signatures import Signature
from store.errors import UsageError
from tests.apply.volumes.lvm_reports import DISK, OTHER, PATH, A, member, report, row


def check(rows, signatures, *, overwrite=False):
    contents = [Content(Signature(kind)) for kind in signatures]
    check_new_group(report(*rows), A, "vg", contents)
    check_blank(report(*rows), A, contents, overwrite_unknown_data=overwrite)


def test_an_empty_map_may_become_a_group():
    check([row()], ())
    check([row(pv_uuid="1m8jE9")], ("LVM2_member",))
    check([row(), member("253:1", "other", OTHER)], ())


def test_unknown_data_needs_the_option():
    with pytest.raises(UsageError) as caught:
        check([row()], ("",))
    assert caught.value.code == "unknown-data"
    check([row()], ("",), overwrite=True)


@pytest.mark.parametrize("overwrite", [False, True])
@pytest.mark.parametrize(
    ("rows", "signatures", "code", "expected"),
    [
        ([], (), "lvm-ignores-map", "devices file"),
        ([row(DISK)], (), "lvm-ignores-map", "each other node"),
        ([], ("LVM2_member",), "lvm-ignores-map", "Choose another LUN"),
        ([row(), row(PATH)], (), "lvm-sees-paths", "/dev/8:0"),
        ([member()], ("LVM2_member",), "exists", "already"),
        ([member(group="other")], ("LVM2_member",), "in-use", "volume group other"),
        ([row(pv_uuid="1m8jE9", pv_in_use="used")], ("LVM2_member",), "in-use", "missing devices"),
        ([row(), member("253:1")], (), "vg-exists", "another device"),
        ([row()], ("ext4",), "foreign-signature", "ext4"),
        ([row()], ("LVM2_member",), "foreign-signature", "LVM2_member"),
        ([row(pv_uuid="1m8jE9")], ("LVM2_member", "gpt"), "foreign-signature", "gpt"),
        ([row(), row("253:2")], (), "foreign-signature", "partitions"),
    ],
)
def test_obstacles_to_creating_a_volume_group_are_reported(rows, signatures, code, expected, overwrite):
    with pytest.raises(UsageError) as caught:
        check(rows, signatures, overwrite=overwrite)
    assert caught.value.code == code and expected in caught.value.message + caught.value.hint and caught.value.hint

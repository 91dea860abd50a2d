"""The grouping of items by a key."""

from store.grouping import group_by


def test_keys_and_items_keep_the_order_in_which_they_occur() -> None:
    assert list(group_by(["sdb", "nvme0", "sda"], lambda name: name[0]).items()) == [("s", ["sdb", "sda"]), ("n", ["nvme0"])]

"""The changes of shared settings that can end the queueing sooner."""

import pytest

from apply.reconcile.harms.shared_settings import _changes


@pytest.mark.parametrize(("old", "new", "is_worse"), [("infinity", "3600", True), ("3600", "infinity", False), ("", "30", True)])
def test_only_a_shorter_dev_loss_tmo_is_reported(old, new, is_worse):
    assert any(_changes({"dev_loss_tmo": old}, {"dev_loss_tmo": new})) is is_worse

"""The report of the renames that have happened."""

from apply.reconcile.names.rename_log import RenameLog
from apply.volumes.names.model import Rename


def test_only_a_map_whose_name_has_changed_is_reported():
    renames = []
    log = RenameLog(renames.append)
    log.observe({"361": "old", "362": "same", "363": "removed"})
    log.observe({"361": "new", "362": "same", "364": "created"})
    assert renames == [Rename("361", "old", "new")]

"""The values that maps keep, which come only from a file that Pathmesh has written."""

import pytest

from apply.files.queueing_file import with_kept_values
from apply.files.render import QUEUEING_DROP_IN, RenderedFile, hashes_of
from apply.reconcile.journal import CommittedFiles, JournalState
from tests.apply.reconcile.planning import observed

KEPT = {"361": {"no_path_retry": "queue"}}
VERIFIED = with_kept_values({}, KEPT)
FOREIGN = {QUEUEING_DROP_IN: RenderedFile(b"multipaths {\nmultipath {\nwwid 362\nno_path_retry 5\n}\n}\n", 0o644)}


@pytest.mark.parametrize(
    ("installed", "verified", "values"),
    [(VERIFIED, VERIFIED, KEPT), ({}, VERIFIED, KEPT), (FOREIGN, VERIFIED, KEPT), (FOREIGN, {}, {})],
    ids=["managed", "deleted", "overwritten", "never managed"],
)
def test_no_value_is_kept_from_a_foreign_file(installed, verified, values):
    records = JournalState(committed=CommittedFiles(hashes_of(verified)))
    assert observed(installed=installed, backups=verified, records=records).kept_values == values

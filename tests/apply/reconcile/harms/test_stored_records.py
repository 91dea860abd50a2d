"""The stored forms of the kept queueing and of the built-in values."""

from pathlib import Path

import msgspec

from apply.cells.apply_outcome import ApplyOutcome, ApplyState
from apply.cells.kept_queueing import KeptQueueing
from apply.files.queueing_file import kept_values
from apply.files.render import QUEUEING_DROP_IN, RenderedFile
from apply.reconcile.journal import BuiltInValue, CommittedFiles

GOLDEN = Path(__file__).parents[3] / "data/golden/kept_queueing-1"
KEPT = {"361": KeptQueueing("361", "db", "outage", "queue", "no"), "362": KeptQueueing("362", "root", "root", "60")}
OUTCOME = ApplyOutcome(ApplyState.IN_SYNC, "d", kept_queueing=KEPT, root_queueing={"362": 300})
COMMITTED = CommittedFiles({}, "f", built_in=(BuiltInValue("LAB", "SAN", None, "no_path_retry", "18"),))
VALUES = {"361": {"no_path_retry": "queue", "flush_on_last_del": "no"}, "362": {"no_path_retry": "60"}}


def test_the_records_and_the_file_can_be_read():
    assert msgspec.msgpack.decode((GOLDEN / "outcome.record").read_bytes(), type=ApplyOutcome) == OUTCOME
    assert msgspec.msgpack.decode((GOLDEN / "committed.record").read_bytes(), type=CommittedFiles) == COMMITTED
    assert kept_values({QUEUEING_DROP_IN: RenderedFile((GOLDEN / QUEUEING_DROP_IN).read_bytes(), 0o644)}) == VALUES

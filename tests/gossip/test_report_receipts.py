"""The conclusions that a node draws from the stream positions in its peers' digests."""

import pytest

from gossip.report_receipts import EVIDENCE_MS, STUCK_MS, ReportReceipts

OWN = (1, 9)


@pytest.mark.parametrize(
    ("first", "second", "gap_ms", "lacks"),
    [
        ((1, 3), (1, 3), STUCK_MS, True),
        ((1, 3), (1, 3), STUCK_MS - 1, False),
        ((1, 3), (1, 4), STUCK_MS, False),
        (OWN, OWN, STUCK_MS, False),
    ],
)
def test_a_peer_lacks_the_report_only_if_it_stays_behind_without_progress(first, second, gap_ms, lacks):
    receipts = ReportReceipts()
    receipts.record_receipt("n2", OWN, OWN, 0)
    receipts.record_receipt("n1", first, OWN, 0)
    receipts.record_receipt("n1", second, OWN, gap_ms)
    assert [receipts.lacks_own_report(name, gap_ms + 5_000) for name in ("n1", "n2")] == [lacks, False]
    assert not receipts.lacks_own_report("n1", gap_ms + EVIDENCE_MS)


def test_a_report_that_no_peer_has_cannot_have_reached_a_distant_node():
    receipts = ReportReceipts()
    receipts.record_receipt("n2", (1, 3), OWN, 0)
    receipts.record_receipt("n3", (1, 2), OWN, STUCK_MS)
    assert receipts.lacks_own_report("n1", STUCK_MS)
    receipts.record_receipt("n4", OWN, OWN, STUCK_MS)
    assert not receipts.lacks_own_report("n1", STUCK_MS)


def test_an_announced_report_is_awaited_for_a_limited_time():
    receipts = ReportReceipts()
    receipts.record_announcement("n2", (1, 4), 0)
    assert receipts.is_outdated("n2", (1, 3), 0)
    assert not receipts.is_outdated("n2", (1, 4), 0)
    assert not receipts.is_outdated("n2", (1, 3), EVIDENCE_MS)

"""The LUNs that a change affects, and the changes that cannot be tried."""

import pytest

from agent.features.trials.scope import affected_luns, check_triable, ignored_by_iscsi
from store.errors import UsageError

BEFORE = {"wwid/a": {"alias": "one"}, "wwid/b": {"no-path-retry": "5"}, "storage/s": {"type": "lvm", "vgname": "vg"}}
ARRAYS = {"a": ("PURE", "FlashArray"), "b": ("IBM", "2145"), "boot": ("IBM", "2145")}


@pytest.mark.parametrize(
    ("change", "luns"),
    [
        ({"wwid/new": {"alias": "two"}}, "new"),
        ({"defaults": {"no-path-retry": "9"}}, "a"),
        ({"defaults": {"dev-loss-tmo": "60"}}, "a b boot"),
        ({"overrides": {"text": "devices {\ndevice {\nvendor IBM\nproduct ^21\nprio alua\n}\n}\n"}}, "b boot"),
        ({"overrides": {"text": "blacklist {\ndevnode sdb\n}\n"}}, "a b boot"),
        ({"overrides": {"text": "# a comment\n"}}, ""),
    ],
)
def test_affected_luns(change, luns):
    for documents in ((BEFORE, BEFORE | change), (BEFORE | change, BEFORE)):
        check_triable(*documents)
        assert sorted(affected_luns(*documents, ARRAYS, lambda keyword, wwid: False)) == luns.split()


@pytest.mark.parametrize(
    "change",
    [
        {"wwid/a": {}},
        {"wwid/new": {"reservation-key": "file"}},
        {"defaults": {"partition-delimiter": "p"}},
        {"overrides": {"text": "defaults {\nreservation_key file\n}\n"}},
        {"storage/s": {"type": "lvm", "vgname": "other"}},
    ],
)
def test_a_change_that_must_be_equal_everywhere_is_refused(change):
    with pytest.raises(UsageError, match="cannot be tried"):
        check_triable(BEFORE, BEFORE | change)


def device(*lines):
    return {"overrides": {"text": "\n".join(("devices {", "device {", "vendor IBM", "product ^21", *lines, "}", "}", ""))}}


@pytest.mark.parametrize(
    ("old", "new", "keywords", "is_whole_change"),
    [
        ({}, {"defaults": {"eh-deadline": "10", "dev-loss-tmo": "60"}}, "dev_loss_tmo eh_deadline", True),
        ({"defaults": {"eh-deadline": "10"}}, {}, "eh_deadline", True),
        ({}, {"defaults": {"fast-io-fail-tmo": "off"}}, "fast_io_fail_tmo", True),
        ({}, {"defaults": {"fast-io-fail-tmo": "0"}}, "fast_io_fail_tmo", True),
        ({}, {"defaults": {"fast-io-fail-tmo": "7"}}, "", False),
        ({"defaults": {"fast-io-fail-tmo": "off"}}, {}, "", False),
        ({}, {"defaults": {"eh-deadline": "10", "no-path-retry": "9"}}, "eh_deadline", False),
        ({}, {"defaults": {"eh-deadline": "10"}, "wwid/new": {}}, "eh_deadline", False),
        ({}, device("eh_deadline 10"), "eh_deadline", True),
        ({}, device("eh_deadline 10", "prio alua"), "eh_deadline", False),
        (device("prio alua", "fast_io_fail_tmo 5"), device("prio alua", "fast_io_fail_tmo off"), "fast_io_fail_tmo", True),
        (device("prio alua"), device("eh_deadline 10"), "eh_deadline", False),
        ({}, {"overrides": {"text": "overrides {\nprotocol {\ntype scsi:iscsi\ndev_loss_tmo 60\n}\n}\n"}}, "dev_loss_tmo", True),
        ({}, {"overrides": {"text": "# a comment\n"}}, "", False),
    ],
)
def test_timeouts_that_iscsi_ignores(old, new, keywords, is_whole_change):
    assert ignored_by_iscsi(BEFORE | old, BEFORE | new, ARRAYS) == (set(keywords.split()), is_whole_change)

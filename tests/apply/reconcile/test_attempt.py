"""The journal of an attempt, which must recognize every file that a crash can leave on the host."""

from apply.config.model import Lun
from apply.files.render import MAIN_DROP_IN, sha256
from apply.reconcile.attempt import build_journal
from apply.reconcile.journal import MAX_KNOWN_HASHES, Journal, JournalState
from tests.apply.reconcile.planning import ModelHost, observed, planned
from tests.apply.reconcile.restartable_host import A, B, desired


def main_hashes(plan):
    return build_journal(plan, plan.host.contents, plan.host.allowed, {}).hashes[MAIN_DROP_IN]


def test_both_main_files_of_a_swap_are_known():
    live = ModelHost(maps={A: "b", B: "a"}).snapshot()
    plan = planned(desired(Lun(A, "a"), Lun(B, "b")), observed(), live=live)
    assert main_hashes(plan) == (sha256(plan.main.content), sha256(plan.freeing_main(plan.main).content))


def test_the_installed_file_stays_known_when_the_oldest_hash_is_dropped():
    installed = desired(Lun(A, "old")).rendered.files
    oldest = sha256(installed[MAIN_DROP_IN].content)
    journal = Journal("d0", {MAIN_DROP_IN: (oldest, *map(str, range(MAX_KNOWN_HASHES - 1)))})
    hashes = main_hashes(planned(desired(Lun(A, "new")), observed(installed=installed, records=JournalState(journal))))
    assert oldest in hashes and len(hashes) == MAX_KNOWN_HASHES

"""The records that a node stores around `multipathd reconfigure`."""

from collections.abc import Iterator

import msgspec

from apply.reconcile.journal import CheckerSettings, CheckerTrial, Journal
from apply.reconcile.maps.checkers import RejectedChecker
from apply.reconcile.maps.disabled_queueing import NotQueueing
from apply.reconcile.maps.reconfigure_guard import LastReconfigure


def reconfigure_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and content of each file."""
    record = LastReconfigure(1e6, {"3600000000000000a": NotQueueing(("LAB", "SAN"), "5", 2, 0, 25)}, ("3600000000000000b",))
    yield "last.record", msgspec.msgpack.encode(record, order="deterministic")


def checker_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and content of each file about path checkers."""
    trial = CheckerTrial(("LAB", "SAN"), "tur", CheckerSettings("readsector0", "no"), CheckerSettings("", ""))
    journal = Journal("d2", {}, told=True, working={"3600000000000000a": "data"}, checkers={"3600000000000000a": trial})
    yield "journal.record", msgspec.msgpack.encode(journal, order="deterministic")
    yield "rejected.record", msgspec.msgpack.encode([RejectedChecker(trial, "readsector0", "3600000000000000a", "data")])

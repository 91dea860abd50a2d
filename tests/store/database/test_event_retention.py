"""Which events are kept apart: those that the kinds of the event log call so."""

from agent.events.kinds import KINDS
from store.database.event_retention import BEGINNING, FREQUENT_KINDS, is_rare


def test_the_frequent_kinds_are_kinds_and_all_others_are_rare() -> None:
    assert set(FREQUENT_KINDS) < KINDS.keys()
    for kind in KINDS:
        body = b'{"kind":"%s","message":"m"}' % kind.encode()
        assert is_rare(body) is is_rare(body[:BEGINNING]) is (kind not in FREQUENT_KINDS)
    assert not is_rare(b"what another version wrote")

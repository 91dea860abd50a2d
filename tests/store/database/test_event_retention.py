"""The classification of event kinds as frequent or rare, which are retained separately."""

from agent.cluster.events.kinds import EVENT_KINDS
from store.database.event_retention import FREQUENT_KINDS, KIND_PREFIX_BYTES, is_rare


def test_the_frequent_kinds_are_kinds_and_all_others_are_rare() -> None:
    assert set(FREQUENT_KINDS) < EVENT_KINDS.keys()
    for kind in EVENT_KINDS:
        body = b'{"kind":"%s","message":"m"}' % kind.encode()
        assert is_rare(body) is is_rare(body[:KIND_PREFIX_BYTES]) is (kind not in FREQUENT_KINDS)
    assert not is_rare(b"what another version wrote")


def test_all_events_about_single_paths_are_frequent() -> None:
    assert {kind for kind in EVENT_KINDS if kind.startswith("path-")} <= set(FREQUENT_KINDS)

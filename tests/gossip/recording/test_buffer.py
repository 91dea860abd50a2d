"""A tape says the same whenever its inputs were encoded, and lets go of them then."""

import sys

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from gossip.events import EpochSet, RebaseFailed
from gossip.recording.buffer import FLUSH_THRESHOLD_BYTES, GROWTH_BYTES, InputBuffer, RecordedInput
from gossip.wire.transport import MessageReceived

SIZES = st.sampled_from([0, 1, 900, FLUSH_THRESHOLD_BYTES, GROWTH_BYTES - 40, GROWTH_BYTES, 3 * GROWTH_BYTES])


@given(st.lists(st.tuples(SIZES, st.booleans()), max_size=20))
def test_it_reads_as_if_nothing_was_encoded_before(steps: list[tuple[int, bool]]) -> None:
    tape, expected = InputBuffer(), []
    for at_ms, (size, tidies) in enumerate(steps):
        message = MessageReceived("key", b"", bytes([at_ms]) * size)
        tape.append(at_ms, message, size)
        expected.append(RecordedInput(at_ms, "MessageReceived", msgspec.Raw(msgspec.msgpack.encode(message))))
        if tidies:
            tape.flush()
            assert tape.read() == expected
    assert tape.read() == expected


def test_what_is_encoded_is_not_held() -> None:
    tape, body = InputBuffer(), bytes(FLUSH_THRESHOLD_BYTES)
    holders = sys.getrefcount(body)
    tape.append(0, MessageReceived("key", b"", body), len(body))
    assert sys.getrefcount(body) == holders + 1
    tape.flush()
    assert sys.getrefcount(body) == holders


@pytest.mark.parametrize(("event", "fault"), [(RebaseFailed("/srv/\udcff: no room"), UnicodeEncodeError), (EpochSet(2**64), OverflowError)])
def test_what_cannot_be_encoded_troubles_only_who_reads(event: object, fault: type[Exception]) -> None:
    tape = InputBuffer()
    tape.append(0, event, FLUSH_THRESHOLD_BYTES)
    tape.flush()
    with pytest.raises(fault):
        tape.read()

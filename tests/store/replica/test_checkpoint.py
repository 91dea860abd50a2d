"""Checkpoints and their encoding. test_replica.py and test_compaction.py test how a replica uses them."""

import msgspec
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from store.replica.auth.authorization import CLUSTER_KEY
from store.replica.auth.members import MemberState, Role
from store.replica.checkpoint import Checkpoint, decode_checkpoint, encode_checkpoint
from store.replica.clocks import Dot
from tests.support.edits import Scribe


def test_a_checkpoint_round_trips() -> None:
    replica = Scribe.replica(Scribe.founding("n1"))
    for member in (Scribe.member("n2", Role.EDITOR), Scribe.member("n3", state=MemberState.RETIRED)):
        replica.commit(Scribe.registration("n1", member, replica.registers.clock))
    replica.commit(Scribe.edit("n2", {CLUSTER_KEY: None}, replica.registers.clock))
    replica.commit(Scribe.edit("n2", {"defaults": {"x": "1"}, "wwid/1": None}, replica.registers.clock, life="one"))
    base = replica.current_checkpoint()
    assert base.beyond and base.endings and base.voids and base.siblings and base.authors
    assert decode_checkpoint(encode_checkpoint(base)) == base
    assert decode_checkpoint(encode_checkpoint(Checkpoint())) == Checkpoint()


@given(st.binary(max_size=100))
@example(b"\x91" * 100_000)
@example(encode_checkpoint(Checkpoint())[:-1])
@example(encode_checkpoint(Checkpoint()) + b"\x00")
def test_arbitrary_bytes_are_refused(data: bytes) -> None:
    with pytest.raises(ValueError, match="checkpoint"):
        decode_checkpoint(data)


@pytest.mark.parametrize(
    ("base", "what"),
    [
        (Checkpoint(floor={bytes(16): 1}), "stable clock"),
        (Checkpoint(clock={bytes(16): 1}, siblings={"k": (Dot(bytes(16), 2),)}), "cover"),
        (Checkpoint(clock={bytes(16): 1}, voids=(Dot(bytes(16), 2),)), "cover"),
        (Checkpoint(clock={bytes(16): 1}, beyond={bytes(16): (Dot(b"", 1),)}), "cover"),
    ],
)
def test_an_inconsistent_checkpoint_is_refused(base: Checkpoint, what: str) -> None:
    with pytest.raises(ValueError, match=what):
        decode_checkpoint(encode_checkpoint(base))
    with pytest.raises(ValueError, match="version 7"):
        decode_checkpoint(msgspec.msgpack.encode([7, Checkpoint()]))

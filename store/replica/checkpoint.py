"""The checkpoint: a summary of a replica's applied edits that allows the edit log to be compacted.

A replica consists of a checkpoint and a log. The log keeps every edit above the checkpoint's stable clock, and those below it that are
still needed. A sibling's value is always read from its edit in the log, never from the checkpoint. Each value therefore has exactly one
copy, which carries its author's signature. A snapshot can thus prove every value, and the log and the checkpoint cannot disagree about
one. In return, an edit is kept whole even if only one of its many values is live, and its context cannot be shortened, because it is
signed.

A shorter log without a checkpoint would not be enough, because replaying a log with gaps does not reproduce the state. A `resolve` edit
lists the values that it replaces, so without the intermediate edits an old value would reappear.
"""

from typing import Annotated

import msgspec
from msgspec import Meta

from store.errors import escape_unprintable
from store.replica.auth.authorization import Author, AuthorTable
from store.replica.auth.members import RemovalRecord
from store.replica.clocks import ACTOR_BYTES, Dot, covers, dominates

_VERSION = 1
_Actor = Annotated[bytes, Meta(min_length=ACTOR_BYTES, max_length=ACTOR_BYTES)]
_Count = Annotated[int, Meta(ge=0, le=2**53)]
_Vector = dict[_Actor, Annotated[int, Meta(ge=1, le=2**53)]]


class Checkpoint(msgspec.Struct, frozen=True):
    """The state after applying all edits that `clock` covers. The field names are part of the stored format.

    - `floor` is the stable clock. Edits that it covers may have been compacted. All edits above it are in the log.
    - `siblings` has the sorted dots of each key's live values.
    - `authors`, `endings` and `beyond` are the admissions, removals and unauthorized edits. See `store.replica.auth.authorization`.
    - `voids` are the edits in the log, covered by `clock`, that had no effect.
    - `displaced` has the values that were live at the stable clock and were replaced later. They return if the replacing edit is revoked.
    """

    clock: _Vector = {}
    floor: _Vector = {}
    lamport: _Count = 0
    siblings: dict[str, tuple[Dot, ...]] = {}
    authors: dict[_Actor, tuple[Author, ...]] = {}
    endings: dict[_Actor, RemovalRecord] = {}
    beyond: dict[_Actor, tuple[Dot, ...]] = {}
    voids: tuple[Dot, ...] = ()
    displaced: dict[str, tuple[Dot, ...]] | msgspec.UnsetType = msgspec.UNSET

    def stable_dots(self, key: str) -> set[Dot]:
        """Return the dots of the key's values that were live at the stable clock."""
        return {dot for dot in (*self.siblings.get(key, ()), *(self.displaced or {}).get(key, ())) if covers(self.floor, dot)}

    @property
    def author_table(self) -> AuthorTable:
        """A new author table with the content of this checkpoint."""
        return AuthorTable(self.authors, self.endings, self.beyond)


class _Stored(msgspec.Struct, frozen=True, array_like=True):
    version: int
    base: Checkpoint


_encoder = msgspec.msgpack.Encoder()
_decoder = msgspec.msgpack.Decoder(_Stored)


def encode_checkpoint(checkpoint: Checkpoint) -> bytes:
    """Serialise a checkpoint for storage."""
    return _encoder.encode(_Stored(_VERSION, checkpoint))


def decode_checkpoint(data: bytes) -> Checkpoint:
    """Deserialise a checkpoint. Raises ValueError if it is damaged or has a later format version."""
    try:
        stored = _decoder.decode(data)
    except (msgspec.MsgspecError, RecursionError, UnicodeDecodeError) as error:
        raise ValueError(f"not a checkpoint: {escape_unprintable(error)}") from None
    checkpoint = stored.base
    if stored.version != _VERSION:
        raise ValueError(f"unsupported checkpoint version {stored.version}")
    if not dominates(checkpoint.clock, checkpoint.floor):
        raise ValueError("the checkpoint's stable clock is ahead of its clock")
    dots = (dot for group in checkpoint.siblings.values() for dot in group)
    referenced = (*dots, *checkpoint.voids, *(dot for group in checkpoint.beyond.values() for dot in group))
    if not all(len(dot.actor) == ACTOR_BYTES and 1 <= dot.counter <= checkpoint.clock.get(dot.actor, 0) for dot in referenced):
        raise ValueError("the checkpoint refers to a change that its clock does not cover")
    return checkpoint

"""Encoding and validation of replica snapshots, for nodes that are too far behind to catch up edit by edit.

The receiver verifies everything that can be proven:

- Every edit in the log is signed by its author.
- Every author has a chain of admissions by admins back to the cluster's first edit, with the keys that the receiver already knows.
- No live value has been replaced by another edit in the log, and no value above the stable clock is omitted.

Two things cannot be proven: the clock, and that an older value was replaced by an edit that has since been compacted. For these,
the sender is trusted. It is a member, like the peers that send single edits.
"""

from collections.abc import Iterable, Mapping, Sequence

import msgspec

from store.errors import one_line
from store.limits import limit
from store.replica.auth.authorization import Author, Authors, founder
from store.replica.auth.members import Role
from store.replica.checkpoint import Base, decode_base, encode_base
from store.replica.clocks import Actor, Dot, covers, dominates
from store.replica.edits import Edit, SignedEdit, Verify, decode_edit
from store.replica.feature_level import KindIs
from store.replica.replay import write_over
from store.replica.replica import Admission, Replica

VERSION = 1


class SnapshotError(ValueError):
    """The bytes are not a valid snapshot of this cluster. The message gives the reason."""


class Snapshot(msgspec.Struct, frozen=True):
    """A validated checkpoint and its log."""

    base: Base
    log: tuple[SignedEdit, ...]


class _Envelope(msgspec.Struct, frozen=True, tag_field="format", tag="pathmesh-snapshot"):
    version: int
    cluster: str
    base: bytes
    log: list[bytes]


_encoder = msgspec.msgpack.Encoder()
_decoder = msgspec.msgpack.Decoder(_Envelope)


def make_snapshot(replica: Replica) -> bytes:
    """Encode everything that another node needs to reach this replica's state.

    While the log contains edits of an unknown kind, the stored checkpoint is sent instead of a current one. The receiver may run a
    later version that can apply those edits.
    """
    checkpoint = (replica.base or Base()) if replica.unknown_kinds else replica.present_base()
    return _encoder.encode(_Envelope(VERSION, replica.cluster_id, encode_base(checkpoint), list(replica.raws())))


def read_snapshot(data: bytes, cluster_id: str, verify: Verify, trusted: Mapping[Actor, bytes]) -> Snapshot:
    """Decode and validate a snapshot. Raises SnapshotError if it is invalid in any way.

    `trusted` has the signing keys of the members that are already known, by actor. The snapshot must not give any of them a
    different key. Unless `trusted` is empty, the snapshot must contain at least one of them.
    """
    if len(data) > limit("snapshot_bytes"):
        raise SnapshotError(f"a snapshot of {len(data):,} bytes; at most {limit('snapshot_bytes'):,} are taken")
    try:
        envelope = _decoder.decode(data)
        if envelope.version != VERSION:
            raise SnapshotError(f"a snapshot of version {envelope.version}")
        if envelope.cluster != cluster_id:
            raise SnapshotError("a snapshot of another cluster")
        checkpoint = decode_base(envelope.base)
        log = tuple(map(decode_edit, envelope.log))
        covered = [signed for signed in log if covers(checkpoint.clock, signed.dot)]
        _check_folded(checkpoint, covered, cluster_id, verify)
        replica = Replica(cluster_id, verify, covered, checkpoint)
        for signed in log:
            if not covers(checkpoint.clock, signed.dot):
                _require(replica.admit(signed) is Admission.READY, "an edit that nobody would take")
                replica.commit(signed)
    except SnapshotError:
        raise
    except (msgspec.MsgspecError, RecursionError, ValueError) as error:
        raise SnapshotError(f"not a snapshot: {one_line(error)}") from None
    for actor, key in trusted.items():
        admissions = replica.authors.get(actor)
        _require(admissions is None or any(author.signing_key == key for author in admissions), "a known member has another key")
    _require(not trusted or bool(trusted.keys() & replica.authors.keys()), "it knows none of the known members")
    return Snapshot(checkpoint, log)


def _require(condition: bool, problem: str) -> None:
    if not condition:
        raise SnapshotError(f"a snapshot that cannot be believed: {problem}")


def _check_folded(base: Base, log: Sequence[SignedEdit], cluster_id: str, verify: Verify) -> None:
    """Check that the checkpoint can be the result of the edits in `log` together with edits that have been compacted."""
    table, voids, replayed = Authors(), set[Dot](), dict[str, list[Edit]]()
    lamport = 0
    for signed in log:
        edit, dot = signed.edit, signed.dot
        founding_author = None if table.known else founder(edit, cluster_id)
        if founding_author is not None:
            table.found(founding_author, edit)
        author = table.of(edit)
        _require(author is not None, "an edit whose author nobody let in")
        assert author is not None
        _require(verify(author.signing_key, signed.body, signed.signature), "an edit with a wrong signature")
        _require(table.proves(edit, verify), "new keys or votes with a wrong signature")
        _require(dominates(base.clock, edit.context), "an edit that has seen what its clock does not cover")
        lamport = max(lamport, edit.lamport)
        if not table.may(edit):
            _require(author.role is not Role.OBSERVER, "an edit of an observer")
            table.went_beyond(edit)
        if table.kind(edit) is not KindIs.KNOWN or not table.may(edit):
            voids.add(dot)
        else:
            table.learn(edit)
    for edit in (signed.edit for signed in log if table.fell(signed.edit) is None):
        _require(table.kind(edit) is not KindIs.LATER, "an edit of a kind that this version does not know")
        for key in edit.changes if edit.dot not in voids else ():
            write_over(replayed.setdefault(key, []), edit, key)
    _require(_sets(table.known) == _sets(base.authors), "authors whom its edits do not show")
    _require(table.endings == base.endings, "departures that its edits do not show")
    _require(voids == set(base.voids), "an edit that is void without reason, or is not")
    for actor, dots in base.beyond.items():
        logged = set(table.beyond.pop(actor, ()))
        _require(logged <= set(dots) and all(covers(base.floor, dot) for dot in set(dots) - logged), "wrong counts of void edits")
    _require(not table.beyond, "wrong counts of void edits")
    _require(lamport <= base.lamport <= sum(base.clock.values()), "an impossible lamport number")
    for key, live in base.siblings.items():
        replayed_dots = {edit.dot for edit in replayed.pop(key, ())}
        _require(bool(live) and list(live) == sorted(set(live)) and replayed_dots.issuperset(live), f"a value of {key!r} that is not live")
        _require(all(covers(base.floor, dot) for dot in replayed_dots.difference(live)), f"it leaves out a value of {key!r}")
    _require(all(covers(base.floor, edit.dot) for edits in replayed.values() for edit in edits), "it leaves out a key")


def _sets(known: Mapping[Actor, Iterable[Author]]) -> dict[Actor, set[Author]]:
    return {actor: set(authors) for actor, authors in known.items()}

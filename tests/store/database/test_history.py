"""The SQL that installs a checkpoint, checked against a model.

Edits that leave the log move to the history in commit order, up to its size limit.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st
from sqlalchemy import Connection, create_engine, insert, select

from store import limits
from store.database.history import history_query, move_to_history, next_position, replace_log, write_checkpoint
from store.database.schema import base, edits, history, metadata
from store.replica.clocks import Dot
from store.replica.edits import SignedEdit
from tests.support.edits import Scribe


@contextmanager
def empty_database() -> Iterator[Connection]:
    """Yield a connection to the empty tables of a new node."""
    engine = create_engine("sqlite://")
    with engine.begin() as connection:
        metadata.create_all(connection)
        yield connection
    engine.dispose()


def append(connection: Connection, *batch: SignedEdit) -> None:
    """Append edits to the log as a commit does."""
    position = next_position(connection)
    connection.execute(
        insert(edits),
        [{"position": position + n, "actor": s.dot.actor, "counter": s.dot.counter, "raw": s.raw} for n, s in enumerate(batch)],
    )


def log(connection: Connection) -> list[bytes]:
    return [row.raw for row in connection.execute(select(edits.c.raw).order_by(edits.c.position))]


def positions(connection: Connection) -> list[int]:
    return [row.position for table in (edits, history) for row in connection.execute(select(table.c.position))]


def chain(count: int, *, author: str = "n1", text: str = "") -> list[SignedEdit]:
    return [Scribe.edit(author, {"wwid/1": {"alias": f"{text}{n}"}}, {Scribe.actor(author): n} if n else {}) for n in range(count)]


def test_an_empty_log_starts_at_the_first_position() -> None:
    with empty_database() as connection:
        assert next_position(connection) == 1 and connection.execute(history_query(None, 10)).all() == []


def test_a_checkpoint_replaces_the_previous_one() -> None:
    with empty_database() as connection:
        for body in (b"one", b"two"):
            write_checkpoint(connection, body)
            assert [row.body for row in connection.execute(select(base.c.body))] == [body]


def test_compacted_edits_move_to_the_history_and_unknown_dots_are_ignored() -> None:
    made = chain(4)
    with empty_database() as connection:
        append(connection, *made)
        move_to_history(connection, [made[2].dot, Dot(b"?" * 16, 1), made[0].dot, made[0].dot])
        move_to_history(connection, [])
        assert log(connection) == [made[1].raw, made[3].raw]
        assert connection.execute(history_query(None, 10)).all() == [(3, made[2].raw), (1, made[0].raw)]
        assert connection.execute(history_query(3, 10)).all() == [(1, made[0].raw)] and connection.execute(
            history_query(None, 1)
        ).all() == [(3, made[2].raw)]
        assert next_position(connection) == 5


def test_a_position_is_not_reused_after_the_newest_edit_is_removed() -> None:
    made = chain(3)
    with empty_database() as connection:
        append(connection, *made[:2])
        move_to_history(connection, [made[1].dot])
        append(connection, made[2])
        assert sorted(positions(connection)) == [1, 2, 3]


def test_a_restored_edit_leaves_the_history_but_another_with_its_dot_stays() -> None:
    made, other = chain(2), chain(2, text="other ")
    with empty_database() as connection:
        append(connection, *made)
        move_to_history(connection, [made[0].dot])
        assert replace_log(connection, [made[0].raw, other[1].raw]) == next_position(connection)
        assert log(connection) == [made[0].raw, other[1].raw]
        assert [raw for _, raw in connection.execute(history_query(None, 10)).all()] == [made[1].raw]


@pytest.mark.slow
@given(seed=st.integers(0, 100_000), most=st.integers(1, 12))
def test_installing_checkpoints_never_loses_duplicates_or_reorders_edits(seed: int, most: int) -> None:
    random = Random(seed)
    made = [*chain(15), *chain(15, author="n2")]
    random.shuffle(made)
    order: dict[bytes, int] = {}
    here: list[bytes] = []
    gone: list[bytes] = []

    def newest(raws: list[bytes]) -> list[bytes]:
        return sorted(raws, key=lambda raw: order[raw])[-most:]

    with pytest.MonkeyPatch.context() as patch, empty_database() as connection:
        patch.setitem(limits.LIMITS, "history_edits", limits.Limit(most, "edits", "", ""))
        dots = {signed.raw: signed.dot for signed in made}
        while made:
            used = set(positions(connection))
            match random.randrange(3):
                case 0:
                    batch = [made.pop() for _ in range(min(len(made), random.randint(1, 4)))]
                    append(connection, *batch)
                    here += [signed.raw for signed in batch]
                case 1:
                    leaving = random.sample(here, random.randint(0, len(here)))
                    move_to_history(connection, [dots[raw] for raw in leaving])
                    here = [raw for raw in here if raw not in leaving]
                    gone += leaving
                case _:
                    known = random.sample(here, random.randint(0, len(here))) + random.sample(gone, random.randint(0, len(gone)))
                    fresh = [made.pop().raw] if made else []
                    replace_log(connection, [*known, *fresh])
                    gone = newest([*gone, *(raw for raw in here if raw not in known)])
                    gone = [raw for raw in gone if raw not in known]
                    here = [*known, *fresh]
                    assert not used & {row.position for row in connection.execute(select(edits.c.position))}
            order.update((row.raw, row.position) for t in (edits, history) for row in connection.execute(select(t.c.raw, t.c.position)))
            gone = newest(gone)
            assert log(connection) == here
            assert [raw for _, raw in connection.execute(history_query(None, 100)).all()] == gone[::-1]
            assert len(set(positions(connection))) == len(here) + len(gone)

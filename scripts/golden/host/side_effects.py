"""An apply's record with a note about the former queueing of a map."""

from collections.abc import Iterator

import msgspec

from apply.cells.apply_outcome import ApplyError, ApplyOutcome, ApplyState
from store.codes.host import MAP_HARMED

_NOTE = ApplyError(MAP_HARMED, "its queueing changed", wwid="36001", former_queueing="5 chk")
OUTCOME = ApplyOutcome(ApplyState.IN_SYNC, "d", "d", notes=(_NOTE,))


def side_effect_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    yield "outcome.record", msgspec.msgpack.encode(OUTCOME, order="deterministic")

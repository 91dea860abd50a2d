"""An apply's record with a note about the former queueing of a map."""

from apply.cells.apply_outcome import ApplyError, ApplyOutcome, ApplyState
from store.codes.host import MAP_HARMED

_NOTE = ApplyError(MAP_HARMED, "its queueing changed", wwid="36001", former_queueing="5 chk")
OUTCOME = ApplyOutcome(ApplyState.IN_SYNC, "d", "d", notes=(_NOTE,))

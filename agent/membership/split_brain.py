"""Split-brain recovery: the changes made on this side since the other side retired it, for an admin to carry over."""

from functools import reduce
from typing import Any

from gossip.engine import Engine
from store.document import OVERRIDES, is_config_key
from store.replica.clocks import covers, dominates, meet
from store.section_config import for_people, write


def written_since(engine: Engine) -> dict[str, Any]:
    """Return the other sides, the sections that they are missing as text, the sections removed here, and any changed overrides."""
    registers, sides = engine.replica.fold, engine.other_sides
    common_clock = reduce(meet, (side.clock for side in sides.values()), dict(registers.clock))
    newer = {
        key: winner.value
        for key in sorted(registers)
        if (winner := registers.winner(key)) is not None and not covers(common_clock, winner.dot)
    }
    return {
        "sides": sorted(sides),
        "text": for_people(write({key: value for key, value in newer.items() if value is not None})),
        "removed": [key for key, value in newer.items() if value is None and is_config_key(key)],
        "removals_complete": dominates(common_clock, engine.replica.floor),
        "overrides": (newer[OVERRIDES] or {}).get("text", "") if OVERRIDES in newer else None,
    }

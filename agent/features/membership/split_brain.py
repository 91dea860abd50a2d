"""Split-brain recovery: the changes made on this side since the other side retired it, for an admin to carry over."""

from functools import reduce

from agent.responses.recovery import SplitJson
from gossip.engine import Engine
from store.document import OVERRIDES, is_config_key
from store.replica.clocks import covers, dominates, meet_clocks
from store.section_config import format_document, to_display_text


def changes_since_split(engine: Engine) -> SplitJson:
    """Return the other sides, the sections that they are missing as text, the sections removed here, and any changed overrides."""
    registers, sides = engine.replica.registers, engine.split_sides
    common_clock = reduce(meet_clocks, (side.clock for side in sides.values()), dict(registers.clock))
    newer = {
        key: winner.value
        for key in sorted(registers)
        if (winner := registers.winner(key)) is not None and not covers(common_clock, winner.dot)
    }
    return {
        "sides": sorted(sides),
        "text": to_display_text(format_document({key: value for key, value in newer.items() if value is not None})),
        "removed": [key for key, value in newer.items() if value is None and is_config_key(key)],
        "removals_complete": dominates(common_clock, engine.replica.stable_clock),
        "overrides": (newer[OVERRIDES] or {}).get("text", "") if OVERRIDES in newer else None,
    }

"""What this side has written since another one retired it, for people to carry over."""

from functools import reduce
from typing import Any

from gossip.engine import Engine
from store.document import OVERRIDES, is_config_key
from store.replica.clocks import covers, dominates, meet
from store.section_config import for_people, write


def written_since(engine: Engine) -> dict[str, Any]:
    """The other sides, the sections that they lack as text, those that were removed here, and the overrides if they changed."""
    fold, sides = engine.replica.fold, engine.other_sides
    shared = reduce(meet, (side.clock for side in sides.values()), dict(fold.clock))
    since = {key: won.value for key in sorted(fold) if (won := fold.winner(key)) is not None and not covers(shared, won.dot)}
    return {
        "sides": sorted(sides),
        "text": for_people(write({key: value for key, value in since.items() if value is not None})),
        "removed": [key for key, value in since.items() if value is None and is_config_key(key)],
        "removals_complete": dominates(shared, engine.replica.floor),
        "overrides": (since[OVERRIDES] or {}).get("text", "") if OVERRIDES in since else None,
    }

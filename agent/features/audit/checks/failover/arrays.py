"""The checks that the settings fit the array. They examine the effect, and know no values that a vendor recommends."""

from collections.abc import Iterator

from agent.features.audit.checks.failover.groups import checkable_groups
from agent.features.audit.checks.peers.compare import up_priorities
from agent.features.audit.model import steps
from agent.features.audit.model.check import DetailNote, Examined, NotChecked, Note, Result, Warn
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.failover import ArraySettings
from apply.config import recheck_wwid

_PURE = ("PURE", "FlashArray")
"""The one exception. multipath-tools has turned `detect_prio` off for this model since 0.9.8 (commit ca62dfa2, January 2024)."""
_PURE_NOTE = "detect_prio is on, so a firmware upgrade can leave paths non-optimized"
_RECHECK_NOTE = "recheck_wwid is off, so a path that returns can send writes to another disk that has got the LUN's number"


def request_sizes(evidence: AuditEvidence) -> Iterator[Result]:
    """Find the maps that accept larger requests than one of their paths does. The kernel fails such a request, and the path with it."""
    checked, gaps = checkable_groups(evidence)
    yield from gaps
    for node, facts, group, luns in checked:
        if not group.map_request_kb or not group.path_request_kb:
            if not facts.simulated:
                yield NotChecked(node, "the request size of the map or of a path cannot be read", luns, settle=steps.AS_ROOT)
            continue
        yield Examined(node, len(luns))
        if group.path_request_kb < group.map_request_kb:
            text = f"the map sends requests of up to {group.map_request_kb} KiB, but a path accepts only {group.path_request_kb} KiB"
            cure = (
                f"Write {group.map_request_kb} to queue/max_sectors_kb of each path in /sys/block, and remove the rule that lowered it. "
                "If you need the lower limit, set `max_sectors_kb` for the array, and create the map again while it is unused"
            )
            yield Warn(node, text, cure, luns)


def array_settings(evidence: AuditEvidence) -> Iterator[Result]:
    """State the settings of each array model with their origins, and those that are usually unintended."""
    checked, gaps = checkable_groups(evidence)
    yield from gaps
    for node, _, group, luns in checked:
        if group.array is not None and _skips_recheck(group.array):
            yield Note(node, _RECHECK_NOTE, luns)
        if group.array is None or not group.has_failover:
            continue
        array, cells = group.array, evidence.cells.maps(node).cells
        model, values = f"{array.vendor} {array.product}", {setting.keyword: setting.value for setting in array.settings}
        yield Examined(node, len(luns))
        yield DetailNote(node, f"{model}: " + "; ".join(f"{item.keyword} {item.value} ({item.origin})" for item in array.settings), luns)
        if not array.has_entry:
            yield DetailNote(node, f"no built-in or local device section matches {model}", luns)
        if (array.vendor, array.product) == _PURE and values.get("detect_prio") == "yes":
            yield Note(node, _PURE_NOTE, luns)
        if values.get("failback") == "manual" and (uneven := [wwid for wwid in luns if len(up_priorities(cells[wwid].situation)) > 1]):
            yield Note(node, "failback is manual, so I/O stays on the paths of lower priority after a failure has ended", uneven)


def _skips_recheck(array: ArraySettings) -> bool:
    return any(setting.keyword == recheck_wwid.KEYWORD and setting.value == "no" for setting in array.settings)

"""The LUNs that a rescan has found, in this node's own report.

multipathd does not list a blacklisted LUN, so only the examination of the disks without a map reports it. A rescan waits for that, so
that `lun scan` and `lun show` agree with its result.
"""

import asyncio
from collections import defaultdict
from collections.abc import Collection

from agent.cluster.diagnosis.no_map import blacklist_reason
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.unmapped_luns import sightings_on
from store.errors import abbreviate_list

REPORT_SECONDS = 7.0
"""How long a rescan waits. A disk outside the SAN may never be reported."""
_CHECK_SECONDS = 0.25
_MAX_NAMED_LUNS = 2


def are_reported(view: ClusterView, wwids: Collection[str]) -> bool:
    """Return whether multipathd lists each of these LUNs, or this node has examined it."""
    node = view.own_name
    unlisted = set(wwids).difference(view.maps(node).cells, (lun.wwid for lun in view.visible_luns(node)))
    examined = {wwid for wwid, sighting in sightings_on(view, node).items() if sighting.group is not None}
    return unlisted <= examined


async def wait_for_report(view: ClusterView, wwids: Collection[str]) -> None:
    """Wait until this node reports these LUNs, or the time is up."""
    for _ in range(round(REPORT_SECONDS / _CHECK_SECONDS)):
        if are_reported(view, wwids):
            return
        await asyncio.sleep(_CHECK_SECONDS)


def blacklist_notes(view: ClusterView, wwids: Collection[str]) -> list[str]:
    """Return a note for each blacklist rule that excludes some of these LUNs on this node."""
    sightings = sightings_on(view, view.own_name)
    by_reason = defaultdict(list)
    for wwid in wwids:
        if wwid in sightings and (reason := blacklist_reason(sightings[wwid].group)):
            by_reason[reason].append(wwid)
    return [
        f"{abbreviate_list(luns, _MAX_NAMED_LUNS)}: {reason}. Run `pathmesh lun scan` for the next step"
        for reason, luns in by_reason.items()
    ]

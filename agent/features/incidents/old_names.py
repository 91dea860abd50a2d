"""The replacement of recorded map names that would now lead the reader to another LUN, for example after a reboot."""

import re
from collections import Counter

from msgspec.structs import replace

from agent.cluster.view.matrix.lun_naming import DisplayNames
from agent.features.incidents.model import Incident, Step

_WORD = re.compile(r"[\w-]+")


def without_misleading_names(incident: Incident, names: DisplayNames) -> Incident:
    """Return the incident for display, with the WWID in place of each such name."""
    misleading = {wwid: name for wwid, name in incident.luns.items() if names.is_misleading(name, wwid)}
    if not misleading:
        return incident
    # Older versions have recorded one name for several LUNs. Their steps do not say which LUN they mean.
    uses = Counter(incident.luns.values())
    wwids = {name: wwid for wwid, name in misleading.items() if uses[name] == 1}

    def reworded(step: Step) -> Step:
        return replace(step, message=_WORD.sub(lambda word: wwids.get(word[0], word[0]), step.message))

    return replace(
        incident,
        luns={wwid: wwid if wwid in misleading else name for wwid, name in incident.luns.items()},
        before=list(map(reworded, incident.before)),
        steps=list(map(reworded, incident.steps)),
        worst=incident.worst and (incident.worst[0], reworded(incident.worst[1])),
    )

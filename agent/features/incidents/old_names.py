"""The replacement of recorded map names that would now lead the reader to another LUN, for example after a reboot."""

import re
from collections import Counter
from collections.abc import Mapping

from msgspec.structs import replace

from agent.cluster.view.matrix.lun_naming import DisplayNames
from agent.features.incidents.model import Incident, Step

_WORD = re.compile(r"[\w-]+")


def misleading_names(names: DisplayNames, luns: Mapping[str, str]) -> dict[str, str]:
    """Return those of an incident's names, by WWID, that now mean another LUN."""
    return {wwid: name for wwid, name in luns.items() if names.is_misleading(name, wwid)}


def without_misleading_names(incident: Incident, misleading: Mapping[str, str]) -> Incident:
    """Return the incident for display, with the WWID in place of each such name."""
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

"""The changes before an incident, in words instead of configuration keys. This module does no I/O.

An incident stores the line of each change as the event log has it (`edit_line`). The keys are replaced when it is read, so that the
records of older versions are readable too.
"""

import re
from collections.abc import Callable

from agent.cluster.san.graph import San
from apply.host.identity.transports import PREFIX_PATTERN

_LINE = re.compile(
    r"(?P<author>\S+) (?P<verb>changed|(?:started|ended) maintenance for) (?P<keys>.+?)(?P<suffix>(?: and \d+ more)?(?: \(late\))?)"
)
_DEFAULT_LABEL_REASON = re.compile(f"labelled {PREFIX_PATTERN}")
"""The reason of a label for which the admin gave none. It only repeats the ports."""

_KEYS = {
    "defaults": "the defaults",
    "overrides": "the overrides",
    "trial": "the trial",
    "cluster/identity": "the cluster's identity",
    "cluster/level": "the feature level",
    "cluster/fallen": "the confirmation of revoked changes",
}
_PREFIXES = {
    "wwid/": "{lun}",
    "storage/": "storage {id}",
    "member/": "the membership of {id}",
    "ack/maintenance/": "the maintenance of {id}",
    "ack/_disk/": "the confirmation that {lun} is one disk",
    "ack/_size/": "the accepted size of {lun}",
    "ack/_standby/": "the standby paths of {id}",
    "ack/": "what is accepted for {lun}",
    "san/label/": "the labels of port {port}",
    "san/maintenance/": "the maintenance of {part}",
    "san/accepted/": "the acceptance of finding {id}",
    "san/confirmed/": "the SAN confirmation {id}",
    "task/": "task {id}",
    "cluster/task/": "task {id}",
    "cluster/portal/": "the allowed portal {id}",
}
"""The words for each kind of key. The first matching prefix applies."""


def change_in_words(line: str, san: San, lun_name: Callable[[str], str]) -> str:
    """Return the line of a change with the current names of its subjects. The admin's reason and unknown keys stay as they are."""
    action, _, reason = line.partition(": ")
    if (match := _LINE.fullmatch(action)) is None:
        return line
    if match["verb"] == "changed":
        subjects = ", ".join(_key_in_words(key, san, lun_name) for key in match["keys"].split(", "))
    else:
        subjects = _part_title(match["keys"], san)
    words = f"{match['author']} {match['verb']} {subjects}{match['suffix']}"
    return f"{words}: {reason}" if reason and not _DEFAULT_LABEL_REASON.match(reason) else words


def _key_in_words(key: str, san: San, lun_name: Callable[[str], str]) -> str:
    for prefix, template in _PREFIXES.items():
        if key.startswith(prefix):
            name = key.removeprefix(prefix)
            node, _, wwid = name.rpartition("/")
            lun = f"{lun_name(wwid)} on {node}" if node else lun_name(wwid)
            return template.format(id=name, lun=lun, port=san.port_name(name), part=_part_title(name, san))
    return _KEYS.get(key, key)


def _part_title(part_id: str, san: San) -> str:
    return san.by_id[part_id].title if part_id in san.by_id else part_id

"""The changes before an incident, in words instead of configuration keys. This module does no I/O.

An incident stores each change as a line in the form of `edit_line`, with the names that its LUNs had then. The other keys are replaced
when it is read, so that the records of older versions are readable too.
"""

import re
from collections.abc import Callable, Mapping
from typing import Any

from agent.cluster.san.graph import San
from agent.cluster.san.labels import LABEL_PREFIX
from apply.host.identity.transports import PREFIX_PATTERN
from store.document import TASK_PREFIXES, WWID_PREFIX
from store.errors import format_author

_MAX_KEYS = 3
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


def stored_line(event: Mapping[str, Any], lun_name: Callable[[str], str]) -> str:
    """Return the line that an incident keeps of a change's or a task's event."""
    keys = event.get("keys", ()) if "edit" in event else ()
    if not any(key.startswith(WWID_PREFIX) for key in keys) or any(key.startswith(TASK_PREFIXES) for key in keys):
        return str(event["message"])
    names = [lun_name(key.removeprefix(WWID_PREFIX)) if key.startswith(WWID_PREFIX) else key for key in keys[:_MAX_KEYS]]
    more = len(keys) - len(names) + event.get("more_keys", 0)
    suffix = (f" and {more} more" if more else "") + (" (late)" if event["kind"] == "late-edit" else "")
    action = f"{format_author(event['author'], event.get('person'))} changed {', '.join(names)}{suffix}"
    return f"{action}: {event['reason']}" if event.get("reason") else action


def read_change(line: str, san: San, lun_name: Callable[[str], str]) -> tuple[str, str]:
    """Return a stored line with the current names of its subjects, and its author if it begins with the labels of a port.

    The admin's reason and unknown keys stay as they are.
    """
    action, _, reason = line.partition(": ")
    if (match := _LINE.fullmatch(action)) is None:
        return line, ""
    if match["verb"] == "changed":
        subjects = ", ".join(_key_in_words(key, san, lun_name) for key in match["keys"].split(", "))
    else:
        subjects = _part_title(match["keys"], san)
    words = f"{match['author']} {match['verb']} {subjects}{match['suffix']}"
    labelled_by = match["author"] if match["keys"].startswith(LABEL_PREFIX) else ""
    return f"{words}: {reason}" if reason and not _DEFAULT_LABEL_REASON.match(reason) else words, labelled_by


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

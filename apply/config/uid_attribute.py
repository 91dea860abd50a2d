"""The advice for a WWID such as `0x2015…`, which multipathd has on a host with `uid_attribute ID_WWN`.

No section can have such a WWID. It also is a notation of other WWIDs, but suggesting those would not help, because that host has none.
"""

from collections.abc import Collection, Iterable, Iterator

from apply.config.host_facts import HostFacts
from store.codes.finding import Finding
from store.document import WWID_PREFIX
from store.errors import UsageError

UID_ATTRIBUTE_HINT = (
    "Leave the LUN unconfigured, and Pathmesh still monitors its map. To manage it, stop using the maps of that array on the host, "
    "and remove `uid_attribute` from the host's multipath.conf. That changes their WWIDs, and the names and links that contain them"
)


def is_from_uid_attribute(text: str, visible: Collection[str]) -> bool:
    """Return whether a node has exactly this WWID, although udev's default, ID_SERIAL, never has its form."""
    return text.startswith("0x") and text in visible


def uid_attribute_error(wwid: str) -> UsageError:
    """Return the error for a WWID for which `is_from_uid_attribute` is true."""
    message = f"Pathmesh cannot manage the LUN {wwid}, because a node's multipathd has this WWID from a changed uid_attribute"
    return UsageError(message, code="bad-wwid", hint=UID_ATTRIBUTE_HINT)


def with_uid_attribute(problems: Iterable[Finding], hosts: HostFacts) -> Iterator[Finding]:
    """Name the cause in each `bad-wwid` whose key has such a WWID."""
    visible: Collection[str] | None = None
    for problem in problems:
        wwid = problem.key.removeprefix(WWID_PREFIX)
        if problem.code == "bad-wwid" and visible is None:
            visible = hosts.visible_wwids() or ()
        if problem.code == "bad-wwid" and is_from_uid_attribute(wwid, visible or ()):
            error = uid_attribute_error(wwid)
            yield problem._replace(message=error.message, advice=error.advice).at(problem.line, problem.column)
        else:
            yield problem

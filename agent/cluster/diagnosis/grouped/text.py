"""The wording of a problem's JSON form, for the status screen and for alerts. The command line uses it, so it must be cheap to import."""

import re
from typing import TYPE_CHECKING

from agent.cluster.diagnosis.impact.text import guest_label
from store.errors import abbreviate_list

if TYPE_CHECKING:
    from agent.responses.problems import ProblemImpactJson


def impact_lines(problem: "ProblemImpactJson", max_listed: int) -> list[str]:
    """Return lines such as `Guests: VM 101 (web1) on n1 and 9 more` and `Storage: vmdata`. There is none for something unaffected."""
    guests, unknown = problem["guests"], problem["guests_unknown"]
    total = len(guests) + problem["more_guests"]
    names = [f"{guest_label(guest)} on {guest['node']}" for guest in guests[:max_listed]]
    parts = [", ".join(names) + (f" and {total - len(names)} more" if total > len(names) else "")] if total else []
    if unknown and (total or problem["storages"]):  # otherwise nothing suggests that guests use these LUNs
        parts.append(f"{'others may be affected' if total else 'unknown'} on {abbreviate_list(unknown, max_listed)}")
    lines = [f"{'Guest' if total == 1 else 'Guests'}: {'; '.join(parts)}"] if parts else []
    if storages := problem["storages"]:
        lines.append(f"{'Storage' if len(storages) == 1 else 'Storages'}: {abbreviate_list(storages, max_listed)}")
    return lines


def with_section(message: str, key: str, option: str) -> str:
    """Return the message of a problem in the configuration, with its section and option unless it already names the section."""
    location = "" if _mentions_section(message, key) else " ".join(filter(None, (key, option)))
    return f"{location}: {message}" if location else message


def _mentions_section(message: str, key: str) -> bool:
    """Return whether a message already names its section: anywhere for a LUN or storage, at the start for any other key."""
    kind, slash, name = key.partition("/")
    if slash and kind in ("wwid", "storage"):
        title = rf"(?:storage |storage/){re.escape(name)}" if kind == "storage" else re.escape(name)
        return re.search(rf"(?<![\w.-]){title}(?![\w-])", message) is not None
    return bool(key) and message.startswith(f"{key}:")

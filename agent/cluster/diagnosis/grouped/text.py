"""The wording of a problem's JSON form, for the status screen and for alerts. The command line uses it, so it must be cheap to import."""

import re
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from agent.cluster.diagnosis.impact.text import guest_label
from store.codes.sentence import Sentence
from store.errors import abbreviate_list

if TYPE_CHECKING:
    from agent.responses.problems import AffectedGuestJson, ProblemImpactJson


def impact_lines(problem: "ProblemImpactJson", max_listed: int) -> list[str]:
    """Return lines such as `Guests: VM 101 (web1) on n1 and 9 more` and `Storage: vmdata`."""
    return [f"{label}: {names}" for label, names in impact_entries(problem, max_listed)]


def impact_entries(problem: "ProblemImpactJson", max_listed: int) -> list[tuple[str, str]]:
    """Return a label and names for each affected kind of object. The guests without a disk have an entry of their own."""
    guests, unknown = problem["guests"], problem["guests_unknown"]
    total, without_disk = len(guests) + problem["more_guests"], problem["guests_without_disk"]
    lines = []
    if without_disk:
        lines.append(_guest_line(" without a disk", [guest for guest in guests if guest["harm"] == "no-disk"], without_disk, max_listed))
    if total > without_disk:
        others = [guest for guest in guests if guest["harm"] != "no-disk"]
        lines.append(_guest_line(_describe_others(problem, total - without_disk), others, total - without_disk, max_listed))
    if unknown and lines:
        label, names = lines[-1]
        lines[-1] = label, f"{names}; others may be affected on {abbreviate_list(unknown, max_listed)}"
    elif unknown and problem["storages"]:  # otherwise nothing suggests that guests use these LUNs
        lines.append(("Guests", f"unknown on {abbreviate_list(unknown, max_listed)}"))
    if storages := problem["storages"]:
        lines.append(("Storage" if len(storages) == 1 else "Storages", abbreviate_list(storages, max_listed)))
    return lines


def describe_lost_disks(problems: "Sequence[ProblemImpactJson]") -> str:
    """Return a text such as `4 guests have no disk`, or an empty one. A guest that several problems affect counts once."""
    counts = [count for problem in problems if (count := problem["guests_without_disk"])]
    if not counts:
        return ""
    listed = [(guest["node"], guest_label(guest)) for problem in problems for guest in problem["guests"] if guest["harm"] == "no-disk"]
    total = max(len(set(listed)), *counts)
    is_exact = len(counts) == 1 or len(listed) == sum(counts)  # the guests that two problems omit may be the same
    return f"{'' if is_exact else 'at least '}{total} {'guest has' if total == 1 else 'guests have'} no disk"


def _describe_others(problem: "ProblemImpactJson", count: int) -> str:
    """Return the words that set these guests apart from those without a disk, or from current ones."""
    if any(guest["harm"] == "unknown" for guest in problem["guests"]):
        return " at the last report"
    if not problem["nodes_without_disk"]:
        return ""
    return " with fewer paths" if problem["guests_with_fewer_paths"] == count else " also affected"


def _guest_line(harm: str, guests: "Sequence[AffectedGuestJson]", count: int, max_listed: int) -> tuple[str, str]:
    names = [f"{guest_label(guest)} on {guest['node']}" for guest in guests[:max_listed]]
    more = f" and {count - len(names)} more" if count > len(names) else ""
    return f"{'Guest' if count == 1 else 'Guests'}{harm}", ", ".join(names) + more if names else str(count)


def with_section(message: str, key: str, option: str, parameters: Mapping[str, object]) -> Sentence:
    """Return the message of a problem in the configuration, with its section and option unless it already names the section."""
    is_named = key.split("/") == ["storage", parameters.get("storage")] or _mentions_section(message, key)
    location = "" if is_named else " ".join(filter(None, (key, option)))
    return Sentence(message, location)


def _mentions_section(message: str, key: str) -> bool:
    """Return whether a message already names its section: anywhere for a LUN or storage, at the start for any other key."""
    kind, slash, name = key.partition("/")
    if slash and kind in ("wwid", "storage"):
        title = rf"(?:storage |storage/){re.escape(name)}" if kind == "storage" else re.escape(name)
        return re.search(rf"(?<![\w.-]){title}(?![\w-])", message) is not None
    return bool(key) and message.startswith(f"{key}:")

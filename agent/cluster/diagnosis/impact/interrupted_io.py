"""The steps that remain after I/O has failed or waited for long, for alerts and incidents. This module does no I/O.

The return of the paths neither resumes a guest nor repeats its failed writes. The steps need no knowledge of a hypervisor.
"""

from collections.abc import Iterable, Mapping, Sequence

from agent.cluster.diagnosis.impact.collect import has_guests
from agent.cluster.diagnosis.impact.text import ALL_GUESTS, describe_guests
from agent.responses.cells import GuestJson, GuestsJson
from store.codes.advice import Advice
from store.codes.finding import Finding
from store.codes.table import RISKS_DATA
from store.errors import abbreviate_list
from store.shell import in_sentence

LONG_WAIT_SECONDS = 30
"""The default timeout of a SCSI disk in Linux. After it, a guest can fail requests that its host still queues."""
RESUME_STEP = "If a guest is paused, first make sure that it runs nowhere else and has not run elsewhere since, and then resume it"
_INTERRUPTED = f"I/O has failed or waited for more than {LONG_WAIT_SECONDS} s"
_MAX_NAMES = 8


def forbids_resuming(item: Finding) -> bool:
    """Return whether resuming a guest on the finding's LUNs could damage data, so that `RESUME_STEP` must be left out."""
    return item.code in RISKS_DATA or (isinstance(item.advice, Advice) and item.advice.forbids_resuming)


def combined_guests(reports: Iterable[GuestsJson | None]) -> GuestsJson:
    """Return the guests of several reports about one node, each once. None stands for unknown guests."""
    guests: dict[object, GuestJson] = {}
    omitted = 0
    complete = True
    for report in reports:
        if report is None:
            complete = False
            continue
        # The name of a guest with an ID can arrive later than the guest.
        guests |= {guest["id"] or guest["name"]: guest for guest in report["running"]}
        omitted = max(omitted, report["omitted"])
        complete = complete and report["complete"] and not report["omitted"]
    listed = list(guests.values())[:ALL_GUESTS]
    return {"running": listed, "omitted": omitted + len(guests) - len(listed), "complete": complete}


def may_have_guests(by_node: Mapping[str, GuestsJson]) -> bool:
    """Return whether a guest is known, or may have been missed."""
    return any(has_guests(guests) or not guests["complete"] for guests in by_node.values())


def check_step(luns: Sequence[str], by_node: Mapping[str, GuestsJson]) -> str:
    """Return the step that names the guests to check on each node. Pass no names of `luns` unless all are known."""
    named, unknown, without_guests = [], [], []
    for node, guests in sorted(by_node.items()):
        if has_guests(guests):
            named.append(f"{in_sentence(describe_guests(guests, ALL_GUESTS))} on {node}")
        elif guests["complete"]:
            without_guests.append(node)
        else:
            unknown.append(node)
    places = named[:_MAX_NAMES]
    if unnamed := unknown + [node for node, guests in sorted(by_node.items()) if has_guests(guests)][_MAX_NAMES:]:
        places.append(f"any guests on {abbreviate_list(unnamed, _MAX_NAMES)}")
    sentences = [f"{abbreviate_list(luns, _MAX_NAMES)}: {_INTERRUPTED}" if luns else _INTERRUPTED]
    if places:
        sentences.append(f"Check the state and the file systems of {'; '.join(places)}")
    # A list is incomplete if the node has mounted the LUN itself.
    other_users = sorted(node for node, guests in by_node.items() if node in without_guests or not guests["complete"])
    if other_users:
        sentences.append(f"Check any mounts and programs that use this storage on {abbreviate_list(other_users, _MAX_NAMES)}")
    return ". ".join(sentences)

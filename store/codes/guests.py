"""The codes for the state of a libvirt guest."""

from store.codes.advice import Advice
from store.codes.entry import CodeGroup

GUEST_CODES = CodeGroup(
    "Guests of libvirt",
    "Pathmesh reads libvirt's state files, and never changes a guest. A migration raises neither code.",
    forbids_reassurance=True,
)

GUEST_RUNNING_TWICE = GUEST_CODES.error(
    "guest-running-twice",
    "data at risk: several nodes run one guest with the same writable disk",
    "Pause the guest on all of these nodes now, leave it paused, and take a snapshot on the array. A shutdown writes too, so decide "
    "which copy has the data to keep before you stop one. Check the guest's data before one node starts it again",
    risks_data=True,
    follow_up="A guest ran on several nodes, and its disks may be damaged. Stop the remaining copy too, and check the guest's data",
)
GUEST_PAUSED = GUEST_CODES.error(
    "guest-paused",
    "a guest is paused after an I/O error",
    "Look for an outage of its LUNs with `pathmesh incidents`. If there was none, look for a full file system or thin pool. Make sure "
    "that the guest runs nowhere else, and has not run elsewhere since it paused. Resume it when its disks work",
    no_incident=True,
)
STOP_OUTDATED_COPY = Advice.of(
    "Another copy of the guest has used the same disk, so this copy would damage the data. Leave it paused, and take a snapshot on the "
    "array. Then stop it, and check the guest's data"
)._replace(forbids_resuming=True)
"""The advice for `guest-paused` if the guest has run twice."""

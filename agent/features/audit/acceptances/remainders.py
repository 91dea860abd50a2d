"""The acceptance of the remainder of a double mount. It covers one mount, and only the writers that were known when it was made."""

from collections.abc import Mapping

from agent.cluster.view.reported_cells import ReportedCells
from agent.features.audit.model.mount_remainders import Remainder
from agent.features.audit.san.weaknesses import identify
from apply.cells.audit.current_mounts import CurrentMount, CurrentMountFacts
from apply.cells.audit.facts import read_facts
from store.codes.mounts import MOUNT_OUTDATED
from store.document import ACCEPTED_PREFIX, Options
from store.health.cells import AUDIT_FACTS

MOUNT_OPTION = "mounted-on"
"""The option that marks such an acceptance. Its value is the node."""
_MAX_TARGET_CHARS = 300


def acceptance_key(node: str, mount: CurrentMount) -> str:
    """Return the key that stores the acceptance for a mount."""
    return ACCEPTED_PREFIX + identify(MOUNT_OUTDATED, [node, mount.instance or mount.token])


def remainder_acceptance(remainder: Remainder, reason: str) -> dict[str, str]:
    """Return the value that accepts a remainder as it is now."""
    message = f"the outdated mount at {remainder.mount.target[:_MAX_TARGET_CHARS]}"
    return {"reason": reason, "message": message, MOUNT_OPTION: remainder.node, "covers": _writers_hash(remainder)}


def is_accepted(remainder: Remainder, stored: Mapping[str, Options]) -> bool:
    """Return whether the remainder is accepted, and no other node has mounted it for writing since."""
    return stored.get(acceptance_key(*remainder), {}).get("covers") == _writers_hash(remainder)


def has_mount_ended(cells: ReportedCells, key: str, value: Options) -> bool:
    """Return whether a stored acceptance of any kind is that of a mount that is known to have ended."""
    node = value.get(MOUNT_OPTION)
    if node is None:
        return False
    if node not in cells.node_names():
        return True
    facts = read_facts(cells.cell(node, AUDIT_FACTS, CurrentMountFacts.SUBJECT), CurrentMountFacts).facts
    return facts is not None and not facts.omitted and all(acceptance_key(node, mount) != key for mount in facts.mounts)


def _writers_hash(remainder: Remainder) -> str:
    return identify(MOUNT_OUTDATED, sorted(remainder.mount.co_writers.values()))

"""The admins' confirmations of facts about the SAN that hosts cannot see: independent parts, and labels that contradict the hosts."""

from collections.abc import Sequence
from itertools import combinations
from typing import Literal

from agent.cluster.san.graph import San
from agent.cluster.san.labels import CONFIRMED_PREFIX, independence_id
from agent.cluster.san.parts import PartKind
from agent.cluster.view.cluster_view import ClusterView
from agent.edits.writer import EditWriter
from store.errors import UsageError, quote_for_message
from store.replica.clocks import Dot

Action = Literal["independent", "labels", "revoke"]
_MAX_MESSAGE_CHARS = 400


async def change_confirmations(
    view: ClusterView, writer: EditWriter, action: Action, names: Sequence[str], *, reason: str, dry_run: bool
) -> tuple[dict[str, str], Dot | None]:
    """Store or revoke confirmations. Return the messages of those that change by ID, and the edit.

    `names` are parts, or for `revoke` the IDs of confirmations.
    """
    writer.check_level([CONFIRMED_PREFIX])
    san, stored = await view.prepare_san(), view.config.confirmations
    if action == "revoke":
        if unknown := [name for name in names if name not in stored]:
            hint = "Run `pathmesh san ls` to list the confirmations"
            raise UsageError(f"no confirmation has the ID {quote_for_message(unknown[0])}", code="not-found", hint=hint)
        messages = {name: stored[name].get("message", "") for name in names}
    elif not reason.strip():
        raise UsageError("a reason is required to confirm what the hosts cannot see", code="malformed", hint="Add --reason TEXT")
    else:
        statements = _independence(san, names) if action == "independent" else _contradictions(san, names)
        messages = {name: message[:_MAX_MESSAGE_CHARS] for name, message in statements.items() if name not in stored}
    changes = {
        CONFIRMED_PREFIX + name: None if action == "revoke" else {"message": message, "reason": reason}
        for name, message in messages.items()
    }
    return messages, await writer.record(changes, reason=reason, dry_run=dry_run) if changes else None


def _independence(san: San, names: Sequence[str]) -> dict[str, str]:
    parts = list(dict.fromkeys(map(san.resolve, names)))
    kinds, nodes = {part.kind for part in parts}, {part.node for part in parts}
    is_one_node = len(nodes) == 1 and "" not in nodes
    is_group_address = len(parts) == 2 and kinds == {PartKind.ARRAY_PORT, PartKind.FABRIC}
    if len(parts) < 2 or not (is_one_node or is_group_address or kinds in ({PartKind.CONTROLLER}, {PartKind.ARRAY_PORT})):
        hint = "Name two or more controllers, array ports, or ports and adapters of one node. Or name a fabric and a group address"
        raise UsageError("these parts cannot be stated to be independent", code="malformed", hint=hint)
    pairs = combinations(parts, 2)
    return {independence_id(first.members, second.members): f"{first.title} and {second.title} are independent" for first, second in pairs}


def _contradictions(san: San, names: Sequence[str]) -> dict[str, str]:
    ports: set[str] = set()
    for part in map(san.resolve, names):
        if part.kind is not PartKind.ARRAY:
            raise UsageError(f"{part.title} is not an array", code="malformed", hint="Run `pathmesh san ls` to list the arrays")
        ports |= part.array_ports
    return {contradiction.id: contradiction.message for contradiction in san.contradictions if contradiction.ports & ports}

"""Changes to the labels of ports, and the resolution of the names by which users specify ports."""

import time
from collections.abc import Collection, Iterator, Mapping, Sequence

from agent.cluster.san.graph import San
from agent.cluster.san.labels import CONFIRMED_PREFIX, LABEL_PREFIX, PortLabel, label_changes
from agent.cluster.san.parts import NAMED_KINDS, Part, PartKind
from agent.cluster.san.ports import names_port
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.expiry.maintenance import SAN_MAINTENANCE_PREFIX, maintenance_value
from agent.edits.writer import EditWriter
from store.errors import UsageError, abbreviate_list
from store.replica.clocks import Dot
from store.shell import shell_command

_LIST_HINT = "Run `pathmesh san ls` to list the ports"


async def label_ports(
    view: ClusterView, writer: EditWriter, names: Sequence[str], given: Mapping[str, str], *, reason: str, dry_run: bool
) -> tuple[dict[str, PortLabel], Dot | None, list[str]]:
    """Set the `given` labels on the named ports. Return the new labels of the ports that change, the edit, and warnings.

    Only a port that has paths can get a label, so that a typing error is noticed. Labels can be removed from any port.
    """
    if not given:
        raise UsageError("specify `name`, `controller`, `fabric` or `array`", code="malformed")
    writer.check_level([CONFIRMED_PREFIX if "array" in given else LABEL_PREFIX])
    san = await view.prepare_san()
    ports = {port for text in names for port in _ports_to_label(san, text, given)}
    labels = label_changes(view.config.port_labels, ports, given)
    relabelled = San(san.nodes.values(), {**san.labels, **labels}, confirmed=san.confirmed)
    _check_names(san, relabelled, ports, given)
    changes = {LABEL_PREFIX + port: label.options() for port, label in labels.items()}
    if not changes:
        return labels, None, []
    changes |= _carried_maintenance(view, san, relabelled)
    reason = reason or f"labelled {abbreviate_list(list(labels), 4)}"
    return labels, await writer.record(changes, reason=reason, dry_run=dry_run), list(_warnings(san, relabelled, ports))


def _check_names(san: San, relabelled: San, ports: Collection[str], given: Mapping[str, str]) -> None:
    """Raise UsageError if a port or an array would get the name of another part, or an array would get two names."""
    for part in (part for part in san.parts if part.kind in NAMED_KINDS):
        for field, is_own in (("name", part.port in ports), ("array", part.kind is PartKind.ARRAY)):
            if given.get(field) and not is_own and _is_called(part, given[field]):
                raise UsageError(f"the name {given[field]!r} is already used by {part.title}", code="bad-label", hint="Choose another name")
    if name := given.get("array"):
        members = relabelled.arrays.of(min(ports)).ports
        if others := {relabelled.labels[port].array for port in members & relabelled.labels.keys()} - {"", name}:
            hint = f"To rename it, run `{shell_command('pathmesh', 'san', 'label', min(others), '--array', name)}`"
            raise UsageError(f"the names of these ports show that they belong to array {min(others)}", code="bad-label", hint=hint)


def _carried_maintenance(view: ClusterView, san: San, relabelled: San) -> dict[str, dict[str, str] | None]:
    """Return the changes that keep each maintenance on its paths when their part gets another ID."""
    removed: dict[str, dict[str, str] | None] = {}
    added: dict[str, dict[str, str] | None] = {}
    active, now = view.san_maintenance(), time.time()
    for part_id, window in active.items():
        _require_successors(part_id, san.find_all(part_id), relabelled)
        successors = {new.id for old in san.find_all(part_id) for new in relabelled.parts if _succeeds(new, old)}
        covered = {part.id for part in relabelled.find_all(part_id)}
        if not successors:
            continue  # the entry remains, so that `ok-to-stop` cannot overlook the work
        if not covered or not covered <= successors:
            removed[SAN_MAINTENANCE_PREFIX + part_id], covered = None, set()
        # Each node starts the timer of a new entry on arrival, so the entry gets the remaining time.
        value = maintenance_value(window.reason, window.since if window.expires is None else now, window.expires)
        added |= {SAN_MAINTENANCE_PREFIX + new_id: value for new_id in successors - covered}
    kept = {SAN_MAINTENANCE_PREFIX + part_id for part_id in active} - removed.keys()
    return removed | {key: value for key, value in added.items() if key not in kept}


def _require_successors(part_id: str, parts: Sequence[Part], relabelled: San) -> None:
    """Raise UsageError if links of a part in maintenance would belong to no part of its kind, which would end their watch."""
    for part in parts:
        if not all(relabelled.parts_of(link, part.kind) for link in part.links):
            hint = f"Give it another name, or first run `{shell_command('pathmesh', 'san', 'maintenance', part_id, 'off')}`"
            raise UsageError(f"the label cannot be removed while {part.title} is in maintenance", code="bad-label", hint=hint)


def _succeeds(new: Part, old: Part) -> bool:
    """Return whether a part continues an old one. A label that moves one port to the partner does not make the partner a successor."""
    if new.kind is not old.kind or new.links.isdisjoint(old.links):
        return False
    return new.id == old.id or new.links <= old.links or new.links >= old.links


def _warnings(san: San, relabelled: San, ports: Collection[str]) -> Iterator[str]:
    for contradiction in relabelled.contradictions:
        if not contradiction.ports.isdisjoint(ports):
            yield f"{contradiction.message}. {contradiction.remedy}"
    for part in relabelled.parts:
        if part.kind is not PartKind.CONTROLLER or part.array_ports.isdisjoint(ports):
            continue
        before = san.by_id[part.id].array_ports if part.id in san.by_id else set()
        if others := sorted(map(san.port_name, part.array_ports.difference(ports, before))):
            yield f"the other ports of this controller now belong to {part.title} too: {abbreviate_list(others, 4)}"
        if sum(not array.ports.isdisjoint(part.array_ports) for array in relabelled.arrays.without_controller_labels) > 1:
            step = "If they are on different arrays, name each array with `pathmesh san label PORT --array NAME`"
            yield f"{part.title} has ports that share no LUNs. {step}"
    for array in san.arrays.all():
        if len(pieces := {relabelled.arrays.of(port) for port in array.ports}) > 1:
            names = abbreviate_list(sorted(piece.name or min(piece.ports) for piece in pieces), 4)
            yield f"ports that were one array are now on several ({names}). To rename an array, give its name instead of a port"


def resolve_array_port(san: San, text: str) -> str:
    """Return the ID of the array port with this name. Raises UsageError if the name is unknown or belongs to another kind of part."""
    part = san.resolve(text)
    if part.kind is not PartKind.ARRAY_PORT:
        raise UsageError(f"{part.title} is not an array port", code="malformed", hint=_LIST_HINT)
    return part.port


def _ports_to_label(san: San, text: str, given: Mapping[str, str]) -> set[str]:
    """Return the port with this name. For the label of an array, the name of an array or a controller stands for all its ports."""
    parts = san.find_all(text) if given.keys() == {"array"} else []
    if len(parts) == 1 and parts[0].kind in (PartKind.ARRAY, PartKind.CONTROLLER):
        return parts[0].array_ports
    return {_port_to_label(san, text, given)}


def _port_to_label(san: San, text: str, given: Mapping[str, str]) -> str:
    if not any(given.values()):
        labelled = [port for port, label in san.labels.items() if text == label.name != "" or names_port(text, port)]
        if len(labelled) == 1:
            return labelled[0]
    if given.get("controller") or given.get("array"):
        return resolve_array_port(san, text)
    part = san.resolve(text)
    if not part.port:
        raise UsageError(f"{part.title} is not a port", code="malformed", hint=_LIST_HINT)
    return part.port


def _is_called(part: Part, name: str) -> bool:
    """Return whether a command would take the name for this part."""
    return name in (part.id, part.name) or (bool(part.port) and names_port(name, part.port))

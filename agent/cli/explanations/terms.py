"""The meanings of states, reasons of down paths and configuration options, for `pathmesh explain`."""

from agent.cli.explanations.path_reasons import REASON_EVIDENCE
from agent.cluster.diagnosis.reasons.wording import NAMES
from apply.options.lookup import describe_options

CELL_STATES = {
    "absent": "The LUN is not present on this node, and is not expected.",
    "healthy": "All expected paths are usable.",
    "unexpected": "A map exists, but the LUN is not configured, or is not configured for this node. Monitor mode shows the real state.",
    "pending": "The node is still applying the configuration, or the paths are still settling.",
    "unknown": "The node or its multipathd cannot be queried. The last known state is also shown.",
    "degraded": "The LUN works, but has a problem. The problem code shows the cause.",
    "missing": "The LUN is expected on this node, but has no map.",
    "failed": "No path is usable, or the paths do not all lead to the same disk.",
}
_STATES = {
    "a LUN on one node": CELL_STATES,
    "a LUN across all nodes": {
        "unused": "No node needs the LUN or has a configured map for it.",
        "partial": "The LUN is unavailable on some nodes.",
        "disabled": "The LUN is configured, but its option `disable` is set.",
    },
    "a node": {
        "online": "The node's agent is reachable. This says nothing about its LUNs.",
        "suspect": "The node's heartbeats are overdue. It becomes offline unless they resume.",
        "offline": "The node's agent is unreachable. Its host may still be running and using its LUNs.",
        "left": "The node's agent has announced that it stops. Its host may still be using its LUNs.",
        "retired": "The node was removed from the cluster.",
        "maintenance": "An admin has announced work on the node with `pathmesh node maintenance`.",
    },
    "a node's apply": {
        "in-sync": "The node has applied the configuration.",
        "pending": "The node has not applied the configuration yet. Run `pathmesh apply` there for the reason.",
        "failed": "The node could not apply the configuration. Run `pathmesh apply` there for the reason.",
        "held": "The node keeps its previous configuration while other nodes test a change in a trial.",
        "teardown": "Everything that Pathmesh manages on the host must be removed, but some of it cannot be removed yet.",
        "not-applicable": "multipath-tools is not installed, and the host does not need it.",
        "monitor": "The node is in monitor mode and applies nothing.",
    },
}
_SECTIONS = {"defaults": "the defaults", "wwid": "a LUN"}

TERM_FIELDS = ("kind", "name", "applies_to", "description", "values", "default")


def term_names() -> list[str]:
    """Return the names of all states, reasons and options."""
    states = {state for meanings in _STATES.values() for state in meanings}
    return sorted(states | set(map(str, REASON_EVIDENCE)) | {option.name for option in describe_options()})


def meanings_of(name: str) -> list[dict[str, str]]:
    """Return a record with `TERM_FIELDS` for each meaning of a term. Sections with the same meaning of an option share a record.

    `name` is in lower case. A reason is also found by the words that the screens have for it.
    """
    rows = [("state", name, subject, meanings[name], "", "") for subject, meanings in _STATES.items() if name in meanings]
    for reason, evidence in REASON_EVIDENCE.items():
        if name in (reason, NAMES[reason].lower()):
            rows.append(("reason", str(reason), "a down path", f"{NAMES[reason]}: {evidence}", "", ""))
    sections: dict[tuple[str, str, str], list[str]] = {}
    for option in describe_options():
        if option.name != name:
            continue
        description = f"not accepted: {option.refused}" if option.refused else option.note
        section = _SECTIONS.get(option.scope, f"{option.scope} storages")
        sections.setdefault((description, option.type, option.default), []).append(section)
    rows += [("option", name, ", ".join(subjects), *meaning) for meaning, subjects in sections.items()]
    return [dict(zip(TERM_FIELDS, row, strict=True)) for row in rows]

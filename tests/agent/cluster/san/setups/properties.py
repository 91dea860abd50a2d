"""The run of a scenario, and the properties of its answers.

1. No yes is wrong.
2. An unreadable fact turns no other answer into a yes.

A yes that violates a property is excused only if no host could have known better, and if it lists the omission as not checked.
"""

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from scripts.cluster.san_sample import configure
from tests.agent.cluster.san.setups.admin import Admin, Target, targets, true_labels
from tests.agent.cluster.san.setups.cluster import NODES, POLL_SECONDS, VirtualCluster, virtual_cluster
from tests.agent.cluster.san.setups.hosts import FACTS, Hosts
from tests.agent.cluster.san.setups.oracle import losses
from tests.agent.cluster.san.setups.scenario import LUNS, Round, Scenario


class Outcome(NamedTuple):
    """One answer and the truth. `answer` is `unlisted` if Pathmesh does not know a part."""

    round: Round
    question: tuple[Target, ...]
    answer: str
    reasons: list[str]
    not_checked: set[str]
    lost: list[str]
    hidden_takeover: bool
    """Whether the stop would be safe but for a failed controller whose ports have moved, and which is not in maintenance."""


def violations(scenario: Scenario, tally: Counter[tuple[str, str]]) -> Iterator[str]:
    """Run a scenario with and without its unreadable facts. `tally` counts the answers to safe stops, and the excuses."""
    readable = replace(scenario, unreadable={})
    reference = list(play(readable))
    yield from _wrong_yeses(readable, reference, tally)
    if not scenario.unreadable:
        return
    outcomes = list(play(scenario))
    yield from _wrong_yeses(scenario, outcomes, tally)
    codes = {FACTS[fact].not_checked for fact in scenario.unreadable.values()}
    for before, after in zip(reference, outcomes, strict=True):
        if after.answer != "yes" or before.answer in ("yes", "unlisted"):
            continue
        if codes <= after.not_checked:
            tally["excused", "unreadable fact"] += 1
        else:
            yield f"unreadable fact gives a yes for {after.question} in {after.round}, instead of {before.reasons}"


def _wrong_yeses(scenario: Scenario, outcomes: list[Outcome], tally: Counter[tuple[str, str]]) -> Iterator[str]:
    for outcome in outcomes:
        if not outcome.lost:
            tally["all", outcome.answer] += 1
            tally["tidy", outcome.answer] += scenario.is_tidy
        elif outcome.answer != "yes":
            tally["unsafe", outcome.answer] += 1
        elif outcome.hidden_takeover and "moved-ports" in outcome.not_checked:
            tally["excused", "hidden takeover"] += 1
        elif _rests_on_plausible_label(scenario, outcome):
            tally["excused", "wrong label"] += 1
        else:
            facts = "unreadable" if scenario.unreadable else "readable"
            yield f"wrong yes with {facts} facts for {outcome.question} in {outcome.round}: {outcome.lost} would be lost"


def _rests_on_plausible_label(scenario: Scenario, outcome: Outcome) -> bool:
    """Return whether a wrong label concerns the question, is listed as not checked, and is contradicted by no fact of the hosts."""
    label, wiring = scenario.bad_label, scenario.wiring
    if label is None or not label.value or f"{label.field}-labels" not in outcome.not_checked:
        return False
    port, kinds = wiring.port(label.port), {target.kind for target in outcome.question}
    hidden = scenario.unreadable.get("n1")  # n1 lacks a fact only if all nodes do
    if label.field == "fabric":
        # The label at the other end of the port's links contradicts it, unless that end is unknown or a group address.
        has_other_end = hidden not in ("host addresses", "array addresses", "NVMe addresses") and scenario.setup != "group-address"
        return "fabric" in kinds and not has_other_end
    array = [other for other in wiring.visible_array_ports if wiring.array_of(other.owner) == wiring.array_of(port.owner)]
    if wiring.pools[0].product in ("FlashArray", "VV"):
        return False  # the WWPN contains the array and the controller
    if label.field == "array":
        shares_name = bool(port.node_name) and sum(other.node_name == port.node_name for other in array) > 1
        return bool(kinds & {"array", "controller"}) and (not shares_name or hidden == "node names")
    has_groups = 1 < len({other.group for other in array}) < len(array)
    # Only one node sees a directly attached port.
    lacks_groups = hidden == "port groups" or (bool(port.cabled_to) and "port groups" in scenario.unreadable.values())
    return "controller" in kinds and (not has_groups or lacks_groups)


def play(scenario: Scenario) -> Iterator[Outcome]:
    """Run a scenario and yield the outcome of each question in each round."""
    with virtual_cluster() as cluster:
        hosts = Hosts(cluster.directory, len(NODES), LUNS, setup=scenario.setup, unzoned=list(scenario.unzoned))
        hosts.unreadable = scenario.unreadable
        hosts.users = {} if scenario.maps_first else scenario.users
        hosts.write()
        cluster.plain_node = NODES[scenario.seed % len(NODES)]
        with hosts.hiding_files(), cluster.running():
            admin = _prepare(scenario, cluster, hosts)
            for current in scenario.rounds:
                yield from _play_round(scenario, current, cluster, hosts, admin)


def _prepare(scenario: Scenario, cluster: VirtualCluster, hosts: Hosts) -> Admin:
    configure(cluster.run, hosts)
    cluster.wait(POLL_SECONDS)
    if scenario.maps_first:
        hosts.users = scenario.users
    admin = Admin(cluster, hosts.wiring)
    admin.label({key: value for key, value in true_labels(hosts.wiring).items() if key[1] in scenario.labelled})
    if "controller" in scenario.labelled:
        admin.confirm_physical_ports()
    if label := scenario.bad_label:
        admin.mislabel(hosts.wiring.port(label.port), label.field, label.value)
    for node, fact in scenario.unreadable.items():
        if FACTS[fact].process:
            cluster.stop(node, FACTS[fact].process)
    return admin


def _play_round(scenario: Scenario, current: Round, cluster: VirtualCluster, hosts: Hosts, admin: Admin) -> Iterator[Outcome]:
    wiring = hosts.wiring
    failed = [target for target in targets(wiring) if target.kind == "controller" and target.names[0] in current.faults]
    maintenance = {target.names[0]: part for target in failed if current.announced and (part := admin.part_id(target))}
    for part in maintenance.values():
        cluster.run("san", "maintenance", part, "on", "--even-if-unsafe", "--expires", "2h")
    hosts.faults = dict.fromkeys(current.faults, current.vanish)
    hosts.write()
    cluster.wait(2 * POLL_SECONDS + 2)
    admin.list_parts()
    admin.request_polls()
    needs = hosts.needs()
    hidden = {port.owner for port in wiring.array_ports if port.moves_to} - maintenance.keys()
    for question in scenario.questions():
        stopped = [name for target in question for name in target.names]
        lost = list(losses(wiring, needs, current.faults, stopped))
        hidden_takeover = not any(losses(wiring, needs, set(current.faults) - hidden, stopped))
        answer = admin.ask(question) or {"answer": "unlisted", "reasons": [], "not_checked": []}
        codes = {entry["topic"] for entry in answer["not_checked"]}
        yield Outcome(current, question, answer["answer"], answer["reasons"], codes, lost, hidden_takeover)
    for part in maintenance.values():
        cluster.run("san", "maintenance", part, "off")


def summary(tally: Counter[tuple[str, str]]) -> str:
    """Return the shares of the safe stops that got no yes, and the numbers of unsafe stops and of excuses."""
    lines = []
    for group, title in (("all", "overall"), ("tidy", "with right labels and readable facts")):
        total = sum(count for (other, _), count in tally.items() if other == group)
        unknown, no, unlisted = (f"{tally[group, answer] / max(total, 1):.1%}" for answer in ("unknown", "no", "unlisted"))
        lines.append(f'{total} true yeses {title}: {unknown} "cannot tell", {no} "no", {unlisted} about a part that is not listed')
    lines.append(f"{tally['unsafe', 'no'] + tally['unsafe', 'unknown']} unsafe stops were refused")
    lines += [f"{count} yeses were excused: {excuse}" for (group, excuse), count in sorted(tally.items()) if group == "excused"]
    return "\n".join(lines)

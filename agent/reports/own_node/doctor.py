"""The report for `pathmesh doctor`: this node's problems from the status, plus checks of connections, disk, clocks and settings."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace

from agent.cluster.diagnosis.cluster import Evidence, diagnose_cluster
from agent.cluster.diagnosis.connections import ExplainedFailure
from agent.cluster.diagnosis.grouped.listing import problem_list
from agent.cluster.diagnosis.outages import cause_finding
from agent.cluster.problems.documents import listed_problem_json, problems_including
from agent.cluster.view.clock_skew import MAX_TOLERATED_SKEW_SECONDS
from agent.cluster.view.connectivity import describe_broken_links, read_connectivity
from agent.node import Node
from agent.reports.own_node.address_checks import check_address, join_listener_advice
from agent.reports.own_node.node_findings import list_names
from agent.reports.own_node.unwatched_storages import unwatched_storages
from agent.responses.service import DoctorFindingJson, DoctorJson
from apply.config.login_portals import allow_portals_hint, login_portals
from gossip.peers.failure_detector import PeerStatus
from gossip.peers.peer import SESSION_ACTIVE_MS, Peer
from gossip.runner import boottime_ms
from gossip.wire.failures import FailureReason
from gossip.wire.sockets import check_file_limit
from store.codes.cluster import NOT_CONNECTED, REACH
from store.codes.entry import Severity
from store.codes.finding import Finding, Subject, finding
from store.codes.host import CLOCK_SKEW, DISK_SLOW, FEW_ALERT_SENDERS, SESSION_OFFLINE
from store.codes.maps import FLAPPING
from store.codes.node_lifecycle import FILE_LIMIT
from store.codes.retire import RETIRED_PATHS_BACK
from store.codes.storages import APPROVAL_NOT_STORED
from store.codes.table import RISKS_DATA
from store.database.pending_calls import RECENT_SECONDS
from store.durations import format_duration
from store.errors import PathmeshError
from store.health.cells import ALERT_DESTINATION, GOSSIP_REACH, MULTIPATH_MAP, NODE_FACTS, STORAGE
from store.replica.auth.key_rotation import successor_actor
from store.replica.clocks import covers
from store.shell import shell_command

_SEVERITY_ORDER = [*Severity]


def doctor_json(node: Node, recommended: Iterable[Finding] = (), of_files: Iterable[Finding] = ()) -> DoctorJson:
    """Return the report. What a planned maintenance explains is no finding, because any finding makes the command exit with status 1."""
    name = node.identity.name
    evidence, is_relevant = node.problems.snapshot(including=name), _relevance(node)
    listed = problems_including(evidence, name if name in node.view.maintenance() else "")
    problems, others = [], 0
    for problem in (problem for problem in listed if problem.code != RETIRED_PATHS_BACK):  # see `recommendations`
        if name in problem.nodes or any(map(is_relevant, problem.findings)):
            problems.append(listed_problem_json(problem, node.problems))
        elif problem.severity is not Severity.INFO:
            others += 1
    findings: list[DoctorFindingJson] = [{**item.json(), "listed": True} for item in _listed_findings(node, evidence)]
    advice = list(recommended)
    for item in (*_own_checks(node), *of_files):
        if item.code == NOT_CONNECTED and item.severity is Severity.INFO:  # the peer is in maintenance
            advice.append(item)
        else:
            findings.append({**item.json(), "listed": False})
    findings.sort(key=lambda item: _SEVERITY_ORDER.index(Severity(item["severity"])))
    body: DoctorJson = {"node": name, "findings": findings, "problems": problems, "other_problems": others}
    return {**body, "recommendations": [item.json() for item in advice]} if advice else body


def doctor_findings(node: Node, of_files: Iterable[Finding] = ()) -> list[Finding]:
    """Return all findings for this node, worst first. `of_files` are those of `check_files`."""
    findings = [*_listed_findings(node, node.problems.snapshot(including=node.identity.name)), *_own_checks(node), *of_files]
    return sorted(findings, key=lambda item: _SEVERITY_ORDER.index(item.severity))


def _listed_findings(node: Node, evidence: Evidence) -> list[Finding]:
    """Return this node's findings from the status. A cause in the SAN comes before the warnings that it explains."""
    name, outages, is_relevant = node.identity.name, evidence.outages, _relevance(node)
    unplanned = replace(evidence, rows=outages.without_planned(evidence.rows, evidence.reporters)) if outages.maintenance else evidence
    relevant = [item for item in diagnose_cluster(unplanned).findings if item.code != RETIRED_PATHS_BACK and is_relevant(item)]
    of_luns = [cause_finding(outage, relevant) for outage in outages.lun_causes if name in outage.nodes]
    causes = [item for item in of_luns if item.severity is not Severity.INFO]  # an unused LUN must not change the exit status
    explaining = {item.cause for item in relevant}
    causes += [outage.finding() for outage in outages.causes if name in outage.nodes and (not outage.planned or outage.id in explaining)]
    return problem_list(evidence).with_reasons([*causes, *relevant])


def _relevance(node: Node) -> Callable[[Finding], bool]:
    """Return a test of whether a finding concerns this node.

    Two kinds of finding on other nodes do if this node has the resource too: those about a storage, because a node without it
    cannot take over, and those about a LUN whose data is at risk.
    """
    name = node.identity.name
    local_ids = {row.id for kind in (STORAGE, MULTIPATH_MAP) for row in node.view.matrix.rows(kind).values() if name in row.nodes}

    def is_relevant(item: Finding) -> bool:
        if name in item.nodes or not item.nodes:
            return True
        return (item.about is Subject.STORAGE or item.code in RISKS_DATA) and not local_ids.isdisjoint(item.ids)

    return is_relevant


def _own_checks(node: Node) -> list[Finding]:
    return [*check_address(node), *_check_connections(node), *_check_resources(node), *_check_clocks(node)]


def recommendations(node: Node, of_files: Iterable[Finding]) -> list[Finding]:
    """Return advice for this node. It is separate from the findings, because any finding makes `pathmesh doctor` exit with status 1."""
    advice = [
        *of_files,
        *_check_disk_speed(node),
        *_offline_sessions(node),
        *_check_alert_senders(node),
        *_check_portal_approvals(node),
        *join_listener_advice(node),
        *unwatched_storages(node.view),
    ]
    return [*_retired_paths(node), *advice]


def _retired_paths(node: Node) -> list[Finding]:
    """Return the findings about the returned paths of retired LUNs, which are harmless."""
    name = node.identity.name
    findings = diagnose_cluster(node.problems.snapshot(including=name)).findings
    return [item for item in findings if item.code == RETIRED_PATHS_BACK and name in item.nodes]


def _check_disk_speed(node: Node) -> Iterator[Finding]:
    seconds = node.disk_calls.slowest_recent_write()
    if seconds is not None:
        message = "the disk of {directory} is slow: the slowest write of the last {minutes} minutes took {seconds} s"
        directory = str(node.settings.node.state_dir)
        yield finding(DISK_SLOW, message, directory=directory, minutes=round(RECENT_SECONDS / 60), seconds=f"{seconds:.1f}")


def _offline_sessions(node: Node) -> Iterator[Finding]:
    facts = node.view.node_facts(node.identity.name)
    for session in facts.offline_sessions or ():
        message = "the iSCSI session to {target} at {portal} is not logged in and has no disk"
        yield finding(SESSION_OFFLINE, message, target=session.target, portal=session.portal)
    if facts.omitted_sessions:
        yield finding(SESSION_OFFLINE, "further iSCSI sessions are not logged in and have no disk: {count}", count=facts.omitted_sessions)


def _check_alert_senders(node: Node) -> Iterator[Finding]:
    view, members = node.view, node.view.config.members
    if any(view.cell(name, NODE_FACTS, "node") is None for name in members):
        return  # a node that has not reported yet may have a destination
    senders = [name for name in members if view.cells_of(name, ALERT_DESTINATION)]
    if not senders:
        yield finding(FEW_ALERT_SENDERS, "no node has an alert destination")
    elif len(senders) == 1 < len(members):
        yield finding(FEW_ALERT_SENDERS, "only {sender} has an alert destination, so no alert is sent while it is down", sender=senders[0])


def _check_portal_approvals(node: Node) -> Iterator[Finding]:
    """Yield the portals that only this node's own records allow. The others that lack an approval are `portal-not-allowed`."""
    policy = node.host.portals.cached()
    if policy is None:
        return
    configured = {portal for portal in login_portals(node.view.config.model.storages.values()) if portal in policy}
    if portals := configured.intersection(policy.noted).difference(policy.decided):
        message = "no approval is stored for {portals}, so a node that joins later may not log in there"
        hint = f"{allow_portals_hint(portals)}. Add `--revoke` for a portal that you do not know"
        yield finding(APPROVAL_NOT_STORED, message, hint, portals=list_names(portals))


def _check_connections(node: Node) -> Iterator[Finding]:
    engine, now = node.runner.engine, boottime_ms()
    if engine.member is None or not engine.member.active or node.runner.withdrawn:
        return
    in_maintenance, reach = node.view.maintenance(), node.host.connectivity
    failures = node.view.connection_failures()
    for peer in sorted(engine.peers.values(), key=lambda peer: peer.name):
        lost = engine.failure_detector.status(peer.name) is not PeerStatus.ONLINE or peer.name in reach.unheard | reach.unreached
        failure = failures.get(peer.name)
        is_unstable = failure is not None and failure.reason is FailureReason.REPEATED_SILENCE  # the peer is online part of the time
        if peer.contested or peer.guest or not (lost or is_unstable):
            continue
        yield _not_connected(node, peer, failure, Severity.INFO if peer.name in in_maintenance else None, now)
    flapping = [peer.name for peer in engine.peers.values() if engine.failure_detector.flapping(peer.name, now)]
    if flapping:
        hint = "Check the network, the load and the agent's log on these nodes"
        yield finding(FLAPPING, "the connection to these nodes is flapping: {peers}", hint, peers=list_names(flapping))
    reports = {name: read_connectivity(node.view.cell(name, GOSSIP_REACH, "reach")) for name in node.view.fresh_nodes()}
    for line in describe_broken_links({**reports, node.identity.name: node.host.connectivity}):
        yield finding(REACH, line)


def _not_connected(node: Node, peer: Peer, failure: ExplainedFailure | None, severity: Severity | None, now: int) -> Finding:
    """Return a finding that describes why the connection to a peer is broken, or else in which direction.

    For a peer that is not online, either direction may be broken. The only known fact is whether a connection to it is open.
    """
    engine, reach, member = node.runner.engine, node.host.connectivity, node.runner.engine.member
    status = engine.failure_detector.status(peer.name)
    no_inbound = status is not PeerStatus.ONLINE or peer.name in reach.unheard
    no_outbound = not peer.up if status is not PeerStatus.ONLINE else peer.name in reach.unreached
    age = engine.failure_detector.direct_age_ms(peer.name, now)
    since = "since this agent started" if age is None else f"for {format_duration(age / 1000)}"
    own_port = f"this node's mesh port{f' ({member.endpoint})' if member is not None else ''}"
    attempt_ms = engine.replaced_key_seen_ms(peer.name)
    # A node that rotates its keys may use the old ones briefly, so only an attempt well after its last message counts.
    if no_inbound and attempt_ms is not None and (age is None or attempt_ms - (now - age) > SESSION_ACTIVE_MS):
        problem = f"a host tried to connect with the old keys of {peer.name}, so it was probably restored from an older backup"
        hint = (
            f"Run `pathmesh doctor` <fixed:on {peer.name}> for the next steps. If {peer.name} has a new address, "
            f"first run `{shell_command('pathmesh', 'node', 'find', peer.name, 'ADDRESS')}` on {node.identity.name}"
        )
    elif failure is not None:
        problem = failure.message + (f". No message has arrived from it {since}" if no_inbound else "")
        hint = failure.step + (_key_advice(node, peer, age) if no_inbound and no_outbound else "")
    elif no_inbound and no_outbound:
        problem = f"no connection in either direction {since}"
        hint = (
            f"Check that the agent on {peer.name} is running, that this node can reach {peer.endpoint}, "
            f"and that {peer.name} can reach {own_port}{_key_advice(node, peer, age)}"
        )
    elif no_inbound:
        problem = f"the connection to {peer.name} is open, but no message has arrived directly from it {since}"
        hint = (
            f"Check that {peer.name} can reach {own_port}. "
            f"Check the firewall and `gossip.advertise` on this node, and the agent's log on {peer.name}"
        )
    else:
        problem = f"messages from {peer.name} arrive, but this node cannot connect to it"
        hint = f"Check that this node can reach {peer.endpoint}. Check the route, and the firewall and `gossip.advertise` on {peer.name}"
    return finding(NOT_CONNECTED, "{peer} ({status}): {reason}", hint, severity, peer=peer.name, status=status.value, reason=problem)


def _key_advice(node: Node, peer: Peer, age_ms: int | None) -> str:
    """Return the sentences to add to a hint if a key change can explain why a peer is unreachable."""
    name, engine = node.identity.name, node.runner.engine
    me, added = engine.member, ""
    if me is None:
        return added
    changed_keys = me.actor == successor_actor(name, me.signing_key, me.curve_key)
    if changed_keys and not covers(engine.clock_of(peer.name) or {}, engine.replica.authors[me.actor][0].by):
        command = shell_command("pathmesh", "node", "find", peer.name, "ADDRESS")
        added += f". If {peer.name} missed this node's key rotation and has moved, run `{command}` on {name}"
    if age_ms is not None:
        return added
    address = node.own_address.endpoint
    if me.endpoint != address:
        find = shell_command("pathmesh", "node", "find", name, address)
        added += f". If keys were rotated while this node was offline, run `{find}` on {peer.name}"
    if engine.identity.restored:
        added += ". If keys were rotated after this node's backup was made, restore a newer backup or join this node again"
    return added


def _check_resources(node: Node) -> Iterator[Finding]:
    try:
        check_file_limit(len(node.runner.engine.replica.registry.active))
    except PathmeshError as error:
        yield finding(FILE_LIMIT, error.message, error.advice)


def _check_clocks(node: Node) -> Iterator[Finding]:
    for name, seconds in sorted(node.clock_skew.offsets().items()):
        if name in node.view.node_names() and abs(seconds) > MAX_TOLERATED_SKEW_SECONDS:
            direction = "ahead of" if seconds > 0 else "behind"
            message = "the wall clock of {peer} is {offset} {direction} this node's clock"
            yield finding(CLOCK_SKEW, message, peer=name, offset=format_duration(abs(seconds)), direction=direction)

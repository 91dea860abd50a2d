"""The wording and the next step for each reason why a connection between nodes fails. This module does no I/O.

Each text names the observing node, because alerts carry it elsewhere. A message states only the observation, and a step the causes.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from gossip.peers.failure_detector import PeerStatus
from gossip.wire.addresses import parse_endpoint
from gossip.wire.failures import ConnectionFailure, FailureReason
from store.codes.advice import Advice, Role
from store.codes.finding import Finding
from store.shell import shell_command

_JUMBO_MTU = 9000
_STANDARD_MTU = 1500
_CHECK_NAME = "Run `{lookup}` on {own}, and repair the name server or add the name to /etc/hosts"
_CHECK_REFUSAL = (
    "check that no other host has this address, that its `gossip.listen` covers the address, and that no firewall rejects TCP port {port}"
)
_WORDING = {
    FailureReason.UNRESOLVED: ("{own} cannot resolve {host}, the host name of {peer} ({lookup_error})", _CHECK_NAME),
    FailureReason.NO_ANSWER: (
        "{own} gets no answer from {peer} at {place}",
        "Check that the host {peer} is running and has this address. "
        "If so, check the route, and whether a firewall drops or rejects TCP port {port}",
    ),
    FailureReason.REFUSED: (
        "{own}'s connection to {peer} at {place} was refused",
        "Start the agent on {peer}. If it is running, " + _CHECK_REFUSAL,
    ),
    FailureReason.HANDSHAKE_TIMEOUT: (
        "{own} connects to {place}, the address of {peer}, but the handshake times out",
        "Run `{listener}` on {peer}. Its agent may be hanging, or another program may have the port",
    ),
    FailureReason.HANDSHAKE_FAILED: (
        "{own} connects to {place}, the address of {peer}, but the handshake fails",
        "Check which host has this address, and run `{listener}` there. "
        "It may be another program, a node of another cluster, or {peer} with other keys",
    ),
    FailureReason.HANDSHAKE_REJECTED: (
        "{own} connects to {peer} at {place}, but is rejected in the handshake",
        "Look for {own} in `pathmesh node members` on {peer}. "
        "If {peer} was offline when {own} joined or changed its keys, start a node that both of them know",
    ),
    FailureReason.SILENT: (
        "{own} connected to {peer} at {place}, but {peer} is silent",
        "Run `pathmesh doctor` <fixed:on {peer}> to see whether its agent responds and can connect back. "
        "Also check the address of {own} in `pathmesh node members` there",
    ),
    FailureReason.REPEATED_SILENCE: (
        "{own} connects to {peer} at {place}, but the connection repeatedly falls silent or breaks",
        "A wrong MTU on the path is a possible cause. Test it with `{ping}` on {own}, or with size {standard_size} if the hosts' MTU is "
        "1500. If the test passes, check for packet loss and the load on {peer}",
    ),
}


class ExplainedFailure(NamedTuple):
    """A failed connection as it is shown."""

    reason: FailureReason
    message: str
    step: str


def explain_failures(
    own: str, failures: Mapping[str, ConnectionFailure], status_of: Callable[[str], PeerStatus]
) -> dict[str, ExplainedFailure]:
    """Return the texts for the failed connections of the node `own`, sorted by the peer's name."""
    return {peer: _explain(own, peer, failures[peer], status_of(peer)) for peer in sorted(failures)}


def _explain(own: str, peer: str, failure: ConnectionFailure, status: PeerStatus) -> ExplainedFailure:
    endpoint = parse_endpoint(failure.endpoint)
    details = ", ".join(filter(None, (failure.address, failure.error)))
    address = failure.address or endpoint.host  # ping could choose another address of a name
    header_bytes = 48 if ":" in address else 28  # of IP and ICMP
    values = {
        "own": own,
        "peer": peer,
        "host": endpoint.host,
        "port": endpoint.port,
        "place": f"{endpoint} ({details})" if details else endpoint,
        "lookup_error": failure.lookup_error,
        "lookup": shell_command("getent", "ahosts", endpoint.host),
        "listener": shell_command("ss", "-ltnp", f"sport = :{endpoint.port}"),
        "ping": shell_command("ping", "-c", 3, "-M", "do", "-s", _JUMBO_MTU - header_bytes, address),
        "standard_size": _STANDARD_MTU - header_bytes,
    }
    message, step = _WORDING[failure.reason]
    if failure.reason is FailureReason.REFUSED and status is PeerStatus.ONLINE:
        step = "The agent on {peer} is online, so " + _CHECK_REFUSAL
    if failure.reason is FailureReason.NO_ANSWER and failure.error:
        message = "{own} cannot reach {peer} at {place}"  # the error may be a firewall's answer
    if failure.lookup_error and failure.reason is not FailureReason.UNRESOLVED:
        message += ". This is the last address that worked, because the name did not resolve ({lookup_error})"
        step += f". {_CHECK_NAME}"
    return ExplainedFailure(failure.reason, message.format_map(values), step.format_map(values))


def connection_advice(silence: Finding, nodes: Sequence[str], failures: Mapping[str, ExplainedFailure]) -> Advice:
    """Return the next step for nodes that do not report. At least one of them must have a failure, and the first one is shown.

    It replaces only general advice. Other advice, such as restoring the node's paths, still comes first.
    """
    failure = next(failures[node] for node in nodes if node in failures)
    special = "" if silence.has_general_advice else silence.first_steps().only(lambda step: step.role is not Role.GUESS)
    others = "Run `pathmesh node reach` for the other nodes" if len(nodes) > 1 else ""
    return Advice.of(special, failure.message, failure.step, others)

"""The check before the maintenance of a part. The admin stops the part next, so a new maintenance needs a yes of `ok-to-stop`."""

from collections.abc import Set

from agent.cluster.san.checks.ok_to_stop import Answer
from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.parts import Link
from agent.cluster.san.paths import DOWN_STATES, PathState, Pattern
from agent.node import Node
from agent.reports.san.ok_to_stop import StopRequest, ok_to_stop_json
from agent.responses.ok_to_stop import OkToStopJson
from store.errors import UsageError
from store.shell import shell_command


class MaintenanceRefused(UsageError):
    """A maintenance was not started. `check` is the answer of `ok-to-stop`, with the reasons."""

    def __init__(self, part: str, check: OkToStopJson) -> None:
        wait = shell_command("pathmesh", "san", "ok-to-stop", part, "--wait")
        hint = f"Remove the causes, and wait for a yes with `{wait}`. If you accept the risk, add --even-if-unsafe"
        super().__init__(f"the maintenance was not started: {check['message']}", code="not-ok-to-stop", hint=hint)
        self.check = check


async def check_start(node: Node, name: str, given_name: str, *, even_if_unsafe: bool, dry_run: bool) -> OkToStopJson | None:
    """Return the answer of `ok-to-stop` for the maintenance with this ID, or None if an active maintenance has outlived its part.

    Raises `MaintenanceRefused` unless the answer is yes, the part is already down or in maintenance, or the admin accepts the risk.
    The steps call the part by the admin's `given_name`.
    """
    is_extension = name in node.view.san_maintenance()
    if is_extension and not node.view.san().find_all(name):
        return None
    is_only_preview = dry_run and even_if_unsafe  # no poll can change its outcome
    check = await ok_to_stop_json(node, StopRequest([name], confirm=not is_only_preview, names=[given_name]))
    if check["answer"] == Answer.YES or even_if_unsafe or is_extension or _is_down(node.view.san(), check):
        return check
    raise MaintenanceRefused(name, check)


def _is_down(san: San, check: OkToStopJson) -> bool:
    """Return whether the part is down for all nodes that report its state, and no other node is known to depend on it."""
    parts = [part for part_id in check["parts"] for part in san.find_all(part_id)]
    links = {link for part in parts for link in part.links if link.node not in check["left_out"]}
    unknown = {link for link in links if san.links[link].state is LinkState.UNKNOWN}
    if {san.links[link].state for link in links - unknown} != {LinkState.DOWN}:
        return False
    return not any(_depends_on(links, link.node, group.pattern) for link in unknown for group in san.links[link].groups)


def _depends_on(links: Set[Link], node: str, pattern: Pattern) -> bool:
    """Return whether a LUN, as last reported, had a live path over these links and no working one beside them."""
    inside = {path.state for path in pattern.paths if Link(node, path.host_port, path.array_port) in links}
    outside = {path.state for path in pattern.paths if Link(node, path.host_port, path.array_port) not in links}
    return not pattern.known or (not inside <= DOWN_STATES and outside.isdisjoint((PathState.WORKING, PathState.STANDBY)))

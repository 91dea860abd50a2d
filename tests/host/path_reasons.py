"""Faults of a guest's paths, each with the reason that it must get and with its repair."""

from typing import Any

from scripts.cluster.nodes import wait_for
from scripts.hostlab.network import Net
from scripts.hostlab.node import Node
from store.codes.hints import commands_in


def problems_with_paths(viewer: Node) -> list[Any]:
    """Return the details of the problems that have paths. Raises KeyError if one ends meanwhile."""
    details = (viewer.get(f"/v1/problems/{problem['id']}") for problem in viewer.get("/v1/status")["problems"])
    return [problem for problem in details if problem["paths"]]


def wait_reason(viewer: Node, reason: str, seconds: float = 60) -> Any:
    """Return the problem that has a path with this reason. Until then, no path may have another one, or candidates without it."""
    wrong = []

    def find() -> Any:
        problems = problems_with_paths(viewer)
        paths = [path for problem in problems for path in problem["paths"]]
        wrong.extend(path for path in paths if reason not in ([path["reason"]] if path["reason"] else path["candidates"] or [reason]))
        return wrong or next((problem for problem in problems if any(path["reason"] == reason for path in problem["paths"])), None)

    problem = wait_for(f"a path is down because of {reason}", find, seconds, 0.5)
    assert not wrong, (reason, wrong)
    return problem


def wait_step(node: Node, words: str, seconds: float = 60) -> str:
    """Return the next step that contains these words."""

    def find() -> str:
        return next((problem["hint"] for problem in node.get("/v1/status")["problems"] if words in problem["hint"]), "")

    return wait_for(f"a next step has {words!r}", find, seconds, 0.5)


def repairs_in(hint: str) -> list[str]:
    """Return the commands of a next step, apart from those that only show or accept something."""
    others = ("journalctl", "pathmesh status", "pathmesh accept", "pathmesh san forget")
    return [command for command in commands_in(hint) if not command.startswith(others)]


def follow_step(node: Node, words: str) -> None:
    """Run the repairs of the next step that contains these words."""
    for command in repairs_in(wait_step(node, words)):
        node.guest.run(command)
    wait_repaired(node)


def wait_repaired(node: Node) -> None:
    """Wait until all paths are up and have no reason. A path that has failed often is still reported as flapping."""

    def is_repaired() -> bool:
        paths = [path for problem in problems_with_paths(node) for path in problem["paths"]]
        return all(path["state"] == "flapping" and not path["why"] for path in paths)

    wait_for("all paths are up", is_repaired, 90, 0.5)


def remove_the_address(node: Node, interface: str, net: Net) -> None:
    address = net.address(node.guest.number)
    node.guest.run(f"ip address del {address}/24 dev {interface}")
    hint = wait_reason(node, "no-route")["hint"]
    assert f"no route from {address} on {node.name}" in hint and "cable" not in hint, hint
    node.guest.run(f"ip address add {address}/24 dev {interface}")
    wait_repaired(node)


def devices_of(node: Node, wwid: str) -> list[str]:
    lines = node.guest.run('multipathd show paths raw format "%w %d"').out.splitlines()
    return sorted(line.split()[1] for line in lines if line.startswith(wwid))


def set_offline(node: Node, wwid: str, expected_command: str) -> None:
    node.san.offline(devices_of(node, wwid)[-1])
    wait_reason(node, "device-offline")
    follow_step(node, expected_command)

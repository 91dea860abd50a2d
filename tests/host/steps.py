"""Steps that several tests take on a guest: logging in to the array, reading a storage, and waiting for a task."""

from typing import Any

from scripts.cluster.nodes import wait_for
from scripts.hostlab.booting.array import PORTALS
from scripts.hostlab.node import Node

TASK_SECONDS = 120


def log_in(host):
    discoveries = [f"iscsiadm -m discovery -t sendtargets -p {portal}" for portal in PORTALS]
    host.guest.run(" && ".join([*discoveries, "iscsiadm -m node -o update -n node.startup -v automatic", "iscsiadm -m node --login"]))


def storage(node: Node, name: str) -> Any:
    """Return the status of a storage on this node."""
    [found] = [entry for entry in node.get("/v1/storages")["storages"] if entry["id"] == name]
    return found["status"][node.name]


def uses(node: Node, wwid: str) -> list[str]:
    """Return the users of a LUN in the storage `san`."""
    return [use for volume in node.get("/v1/storages/san/volumes")["volumes"] if volume["wwid"] == wwid for use in volume["used_by"]]


def wait_part(viewer: Node, task: str, of: str, state: str) -> Any:
    """Wait until the viewer shows a node's part of a task in this state, and return that part."""

    def part() -> Any:
        return next(row for row in viewer.get(f"/v1/tasks/{task}")["nodes"] if row["node"] == of)

    try:
        return wait_for(f"{of}'s part is {state}", lambda: (row := part())["state"] == state and row, TASK_SECONDS, 0.3)
    except AssertionError as error:
        raise AssertionError(f"{error}; {part()}") from None

"""Drills with unprivileged local users."""

import contextlib
import os
from collections import Counter

from scripts.cluster.client import Client
from scripts.drills.acknowledged_edits import DRILL_WAIT_SECONDS
from scripts.drills.drill import drill
from scripts.drills.harness import DrillHarness
from scripts.drills.local_users import as_nobody, node_with_groups
from scripts.drills.machine import Requirement


@drill(
    16,
    "groups decide who reads and writes; keys and state are closed to all",
    need=Requirement.ROOT,
    how="by the API, not the command line",
)
def local_users(rig: DrillHarness) -> str:
    node, readers, writers = node_with_groups(rig)
    secrets = [*(node.directory / "keys").iterdir(), *(node.directory / "state").iterdir()]
    users = {
        "no group": ((), "shut out"),
        "reader": ((readers,), "403"),
        "both": ((readers, writers), "200"),
        "admin group alone": ((writers,), "shut out"),
    }
    for name, (groups, expected) in users.items():
        with as_nobody(*groups), contextlib.closing(Client(node.socket, DRILL_WAIT_SECONDS)) as client:
            try:
                assert client.ask("GET", "/v1/status").status == 200, f"{name} cannot read"
                observed = str(rig.edits.try_write(node).status)
            except PermissionError:
                observed = "shut out"
            assert observed == expected, f"{name}: {observed}"
            assert not any(os.access(path, os.R_OK, effective_ids=True) for path in secrets), f"{name} reads keys or state"
    return "writes of " + ", ".join(f"{name}: {observed}" for name, (_, observed) in users.items()) + f"; {len(secrets)} files closed"


@drill(18, "a reader who exhausts its connection quota does not lock out root", need=Requirement.ROOT)
def greedy_reader(rig: DrillHarness) -> str:
    node, readers, _ = node_with_groups(rig)
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(contextlib.closing(Client(node.socket, DRILL_WAIT_SECONDS))) for _ in range(120)]
        with as_nobody(readers):
            statuses = Counter(client.ask("GET", "/v1/whoami").status for client in clients)
        assert statuses.keys() == {200, 503}, statuses
        rig.edits.write(node)
    return f"the reader got {statuses[200]} of {len(clients)} connections; root could still write"

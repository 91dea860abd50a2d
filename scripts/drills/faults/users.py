"""Drills with unprivileged local users."""

import contextlib
import os
from collections import Counter

from scripts.cluster.client import Client
from scripts.drills.acknowledged_edits import PATIENCE
from scripts.drills.drill import drill
from scripts.drills.harness import Rig
from scripts.drills.local_users import nobody_in, node_with_groups
from scripts.drills.machine import Need


@drill(16, "groups decide who reads and writes; keys and state are closed to all", need=Need.ROOT, how="by the API, not the command line")
def local_users(rig: Rig) -> str:
    node, readers, writers = node_with_groups(rig)
    secrets = [*(node.directory / "keys").iterdir(), *(node.directory / "state").iterdir()]
    users = {
        "no group": ((), "shut out"),
        "reader": ((readers,), "403"),
        "both": ((readers, writers), "200"),
        "admin group alone": ((writers,), "shut out"),
    }
    for name, (groups, expected) in users.items():
        with nobody_in(*groups), contextlib.closing(Client(node.socket, PATIENCE)) as client:
            try:
                assert client.ask("GET", "/v1/status").status == 200, f"{name} cannot read"
                observed = str(rig.ledger.offer(node).status)
            except PermissionError:
                observed = "shut out"
            assert observed == expected, f"{name}: {observed}"
            assert not any(os.access(path, os.R_OK, effective_ids=True) for path in secrets), f"{name} reads keys or state"
    return "writes of " + ", ".join(f"{name}: {observed}" for name, (_, observed) in users.items()) + f"; {len(secrets)} files closed"


@drill(18, "a reader who exhausts its connection quota does not lock out root", need=Need.ROOT)
def greedy_reader(rig: Rig) -> str:
    node, readers, _ = node_with_groups(rig)
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(contextlib.closing(Client(node.socket, PATIENCE))) for _ in range(120)]
        with nobody_in(readers):
            statuses = Counter(client.ask("GET", "/v1/whoami").status for client in clients)
        assert statuses.keys() == {200, 503}, statuses
        rig.ledger.write(node)
    return f"the reader got {statuses[200]} of {len(clients)} connections; root could still write"

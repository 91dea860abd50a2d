"""Observations for the tests and drills that change the version of a cluster's agents."""

import json
import shlex
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from scripts.cluster.nodes import Node
from store.series import SERIES

_OWN_RECORD = "pathmesh-written.json"
"""Only Pathmesh reads this file, and an upgrade may add fields to it."""


def runs_old_version(node: Node) -> bool:
    """Return whether a node's agent is of another series."""
    return not node.get("/v1/whoami")["version"].startswith(f"{SERIES}.")


class AlertInbox:
    """An alert program that appends the alerts of all nodes to one file."""

    def __init__(self, directory: Path) -> None:
        self._file = directory / "alerts"
        self._file.touch()
        self._program = directory / "alert.sh"
        self._program.write_text(f"#!/bin/sh\nprintf '%s\\n' \"$(tr -d '\\n')\" >> {shlex.quote(str(self._file))}\n")
        self._program.chmod(0o755)

    def settings(self, grace_seconds: int) -> dict[str, dict[str, Any]]:
        """Return the settings with which a node sends its alerts here."""
        return {"alerts": {"program": str(self._program), "gather_seconds": 1, "grace_seconds": grace_seconds}}

    def read(self) -> list[dict[str, Any]]:
        """Return the alerts so far."""
        return [json.loads(line) for line in self._file.read_text().splitlines()]

    def subjects(self) -> list[str]:
        """Return the subjects of the alerts so far."""
        return [alert["subject"] for alert in self.read()]


class HostsSnapshot:
    """The hosts' files with their modification times, and their maps with the counters that `reconfigure` resets."""

    def __init__(self, nodes: Iterable[Node]) -> None:
        self._nodes = list(nodes)
        self._before = self._read()

    def changed(self) -> list[str]:
        """Return the names of the parts that have changed since."""
        now = self._read()
        return [name for name in self._before | now if self._before.get(name) != now.get(name)]

    def assert_unchanged(self) -> None:
        """Assert that no host has changed since."""
        changed = self.changed()
        assert not changed, f"a host was changed: {changed}"

    def _read(self) -> dict[str, object]:
        state: dict[str, object] = {}
        for node in self._nodes:
            maps = json.loads(node.ask_host("show maps json"))["maps"]
            state[f"the maps of {node.name}"] = [(entry["name"], entry["map_loads"], entry["path_faults"]) for entry in maps]
            for file in filter(Path.is_file, node.etc.rglob("*")):
                if file.name != _OWN_RECORD:
                    state[str(file)] = (file.read_bytes(), file.stat().st_mtime_ns)
        return state

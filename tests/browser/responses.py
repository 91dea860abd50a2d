"""Responses of the API that tests give to the page in place of those of an agent."""

from collections.abc import Callable
from typing import Any

from playwright.sync_api import Route

LUNS = 40
DEAD_PORT = "fc:524a937c5a1e0012"


def answering(body: Any) -> Callable[[Route], None]:
    """Return a route handler that responds with the current content of `body`, as JSON."""
    return lambda route: route.fulfill(json=body)


def brief(wwid: str, cells: dict[str, Any], **more: Any) -> dict[str, Any]:
    """Return a matrix row in the brief format."""
    about = {"vendor": "PURE", "product": "FlashArray", "size_bytes": 2**36, "configured": True, "storages": [], "expected_nodes": []}
    return {"kind": "multipath.map", "id": wwid, "state": "healthy", "since": "2026-01-01T00:00:00Z", **about, "cells": cells, **more}


def large_san() -> dict[str, Any]:
    """Return `/v1/san` for 16 nodes and 16 array ports. One array port and one link are down, and the last node is unreachable."""
    targets = [
        {"id": f"fc:524a937c5a1e00{controller}{index}", "kind": "array-port", "name": f"CT{controller}.FC{index}"}
        | {"controller": f"CT{controller}", "controller_source": "rule", "fabric": "AB"[index % 2]}
        for controller in range(4)
        for index in range(4)
    ]
    hosts = [
        {"id": f"pve{node:02}/fc:21000024ff4c{node:02x}{index:02x}", "kind": "host-port", "name": f"21000024ff4c{node:02x}{index:02x}"}
        | {"node": f"pve{node:02}", "fabric": "AB"[index]}
        for node in range(1, 17)
        for index in (0, 1)
    ]
    groups = [{"id": f"fabric:{name}", "kind": "fabric", "name": name} for name in "AB"]
    groups += [{"id": f"controller:CT{number}", "kind": "controller", "name": f"CT{number}"} for number in range(4)]
    states: dict[str, list[str]] = {}
    links = []
    for host, target in ((host, target) for host in hosts for target in targets if host["fabric"] == target["fabric"]):
        down = target["id"] == DEAD_PORT or (host["node"], target["name"]) == ("pve03", "CT3.FC1")
        state = "unknown" if host["node"] == "pve16" else "down" if down else "up"
        links.append({"node": host["node"], "host_port": host["id"], "array_port": target["id"], "state": state})
        for part in (host["id"], target["id"], f"controller:{target['controller']}", f"fabric:{target['fabric']}"):
            states.setdefault(part, []).append(state)

    def with_counts(part: dict[str, str]) -> dict[str, Any]:
        known = set(states[part["id"]]) - {"unknown"}
        counts = {"paths": LUNS * len(states[part["id"]]), "paths_down": LUNS * states[part["id"]].count("down")}
        state = "degraded" if len(known) > 1 else next(iter(known), "unknown")
        return {**part, **counts, "state": state, "luns": LUNS, "nodes": 1 if "node" in part else 16}

    return {"parts": [with_counts(part) for part in (*hosts, *targets, *groups)], "links": links, "causes": [], "proposals": []}

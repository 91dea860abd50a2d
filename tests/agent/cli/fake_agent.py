"""The state of a fake agent, with real digests. Tests change it, and read the requests that it has received."""

from collections.abc import Callable
from copy import deepcopy
from dataclasses import dataclass, field
from typing import Any

from store import section_config

LUN_A = "3624a9370e92ace0b12e941bf000cb4d5"
LUN_B = "360014050000000100004000800000000"
CELL_BAD = {
    "state": "degraded",
    "redundancy": "single",
    "reasons": ["path-lost"],
    "paths": {"usable": 1, "active": 1, "standby": 0, "marginal": 0, "failed": 0, "visible": 1, "expected": 2},
    "missing_paths": ["iscsi:10.0.2.5>10.0.2.10:3260,1,iqn.2001-05.com.example:a"],
    "queueing": "off",
    "age_seconds": 7.1,
    "acked": None,
}
CELL_GOOD = {
    "state": "healthy",
    "redundancy": "full",
    "reasons": [],
    "paths": {"usable": 2, "active": 2, "standby": 0, "marginal": 0, "failed": 0, "visible": 2, "expected": 2},
    "missing_paths": [],
    "queueing": "off",
    "age_seconds": 0.3,
    "acked": None,
}
STATUS: dict[str, Any] = {
    "schema": 1,
    "generated": "2026-07-03T12:46:00Z",
    "node": "n1",
    "cluster": "san",
    "cluster_state": "degraded",
    "config": {
        "edits": 42,
        "conflicts": 1,
        "problems": [
            {
                "code": "alias-taken",
                "key": f"wwid/{LUN_B}",
                "option": "alias",
                "message": "alias vmpool-a is taken",
                "hint": "give it another alias",
                "severity": "warning",
            }
        ],
    },
    "problems": [
        {
            "id": "3f2a91c0",
            "code": "alias-taken",
            "severity": "warning",
            "message": "alias vmpool-a is taken",
            "hint": "give it another alias",
            "since": "2026-07-03T12:45:00Z",
            "nodes": [],
        }
    ],
    "counts": {"healthy": 1, "degraded": 1, "partial": 0, "failed": 0, "unknown": 0, "pending": 0, "unused": 0},
    "luns": [
        {
            "wwid": LUN_B,
            "alias": None,
            "configured": True,
            "vendor": "LIO-ORG",
            "product": "disk\x1b[2J",
            "size_bytes": 67108864,
            "device": f"/dev/disk/by-id/dm-uuid-mpath-{LUN_B}",
            "state": "healthy",
            "expected_nodes": ["n1", "n2"],
            "expected_source": "fallback",
            "consumers": [],
            "nodes": {"n1": CELL_GOOD, "n2": CELL_GOOD},
        },
        {
            "wwid": LUN_A,
            "alias": "vmpool-a",
            "configured": True,
            "vendor": "PURE",
            "product": "FlashArray",
            "size_bytes": 2199023255552,
            "device": f"/dev/disk/by-id/dm-uuid-mpath-{LUN_A}",
            "state": "degraded",
            "expected_nodes": ["n1", "n2"],
            "expected_source": "storage-chain",
            "consumers": [{"storage": "san-lvm", "type": "lvm", "via": "san"}],
            "nodes": {"n1": CELL_GOOD, "n2": CELL_BAD},
        },
    ],
    "nodes": [
        {
            "node": "n1",
            "state": "online",
            "role": "admin",
            "maintenance": False,
            "age_seconds": 0.1,
            "tools_version": "0.9.4",
            "daemon": "running",
            "apply": {"state": "in-sync", "desired": "d", "applied": "d", "at": "2026-07-03T12:45:00Z", "errors": []},
            "cells": {"healthy": 2},
            "notes": [],
        },
        {
            "node": "n2",
            "state": "online",
            "role": "editor",
            "maintenance": True,
            "age_seconds": 0.4,
            "tools_version": None,
            "daemon": "not-installed",
            "apply": {
                "state": "failed",
                "desired": "d",
                "applied": None,
                "at": "2026-07-03T12:45:00Z",
                "errors": [
                    {
                        "code": "not-installed",
                        "message": "multipathd is not installed",
                        "hint": "apt install multipath-tools",
                        "since": "2026-07-03T12:40:00Z",
                        "count": 3,
                    }
                ],
            },
            "cells": {"healthy": 1, "degraded": 1},
            "notes": ["clock-skew: 31 s"],
        },
    ],
}


@dataclass
class FakeAgent:
    """The state of the fake agent: a configuration document with digests, and a log of all requests."""

    socket: str
    document: dict[str, dict[str, str]] = field(default_factory=dict)
    overrides: str = ""
    counter: int = 0
    conflicts: list[dict[str, Any]] = field(default_factory=list)
    tokens: list[dict[str, Any]] = field(default_factory=list)
    members: list[str] = field(default_factory=lambda: ["n1", "n2"])
    requests: list[tuple[str, str]] = field(default_factory=list)
    bodies: list[Any] = field(default_factory=list)
    chunked: bool = False
    before_write: Callable[["FakeAgent"], None] | None = None
    status: dict[str, Any] = field(default_factory=lambda: deepcopy(STATUS))
    last_reason: str | None = None
    answers: dict[str, Any] = field(default_factory=dict)
    """Canned responses by request path, which take precedence over the handlers."""

    @property
    def text(self) -> str:
        return section_config.format_document(self.document)

    @property
    def digest(self) -> str:
        return section_config.config_digest(self.document)

    @property
    def overrides_digest(self) -> str:
        return section_config.text_digest(self.overrides)

    def writes(self) -> list[tuple[str, str]]:
        return [request for request in self.requests if request[0] != "GET"]

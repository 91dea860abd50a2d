"""Sample status documents, and their screens."""

from typing import Any

from agent.cli.screens import status as status_screen
from agent.cli.screens.filters import NO_FILTER
from agent.cli.terminal.console import Console
from agent.cluster.diagnosis.grouping import group_findings
from agent.responses.cells import RowJson
from agent.responses.status import StatusJson
from store.codes.finding import Subject, finding
from store.codes.maps import PATH_FAILED, SINGLE_PATH
from tests.support.responses import complete

PORT = "fc:0x2100000e1e000101>0x50014380242b0101"
PROBLEM = {"id": "3f2a91c0", "severity": "warning", "message": "a port is down", "hint": "Check it", "since": "2026-07-03T12:45:00Z"}


def sample_status(**fields: Any) -> dict[str, Any]:
    """Return a status whose other fields are empty."""
    return complete(StatusJson, {"generated": "2026-07-03T12:46:00Z", **fields})


def failed_port(*, aliases: bool = True) -> dict[str, Any]:
    """Return the status of 6 nodes and 40 LUNs, where every LUN has a failed path on n5."""
    names = [f"n{number}" for number in range(1, 7)]
    healthy = {"state": "healthy", "paths": {"usable": 2, "expected": 2}}
    degraded = {"state": "degraded", "paths": {"usable": 1, "expected": 2}, "reasons": [PATH_FAILED, SINGLE_PATH]}
    luns: list[dict[str, Any]] = [
        {
            "wwid": f"36{number:031}",
            "alias": f"vm-{number:02}" if aliases else None,
            "state": "degraded",
            "nodes": dict.fromkeys(names, healthy) | {"n5": degraded | {"failed_paths": [PORT]}},
        }
        for number in range(40)
    ]
    findings = [finding(code, about=Subject.LUN, ids=(lun["wwid"],), nodes=("n5",)) for lun in luns for code in (PATH_FAILED, SINGLE_PATH)]
    name_of = {lun["wwid"]: lun["alias"] or lun["wwid"] for lun in luns}
    node = {"state": "online", "role": "admin", "apply": {"state": "in-sync"}, "daemon": "running", "age_seconds": 0.2}
    return sample_status(
        cluster="san",
        cluster_state="degraded",
        node="n1",
        counts={"degraded": 40},
        findings=[grouped.json() for grouped in group_findings(findings, name_of.__getitem__)],
        luns=luns,
        problems=[PROBLEM],
        nodes=[node | {"node": name, "cells": {"degraded" if name == "n5" else "healthy": 40}} for name in names],
    )


def lun(name: str, state: str, usable: int, expected: int = 4, **cell: Any) -> dict[str, Any]:
    well = {"state": "healthy", "paths": {"usable": 2, "expected": 2}}
    nodes = {"n1": well, "n2": {"state": state, "paths": {"usable": usable, "expected": expected}, **cell}}
    return complete(RowJson, {"kind": "multipath.map", "id": name, "wwid": name, "state": state, "nodes": nodes})


def status(luns: list[dict[str, Any]]) -> list[str]:
    return list(status_screen.status_screen(Console(), NO_FILTER, sample_status(luns=luns)))

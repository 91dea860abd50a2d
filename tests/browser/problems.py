"""Invented problems for the Overview and the problem line."""

from typing import Any

from playwright.sync_api import Page

from tests.browser.responses import answering

HEADLINES = "**/v1/status/headlines"


def problem(number: int, severity: str = "warning", **fields: Any) -> dict[str, Any]:
    """Return a problem of `/v1/status/headlines` that began four minutes before the response."""
    return {
        "id": f"{number:08x}",
        "severity": severity,
        "code": "path-failed",
        "message": f"Problem {number}.",
        "hint": f"Step {number}",
        "since": "2026-01-05T10:00:00Z",
        "since_before": False,
        "cause": None,
        "ids": ["3600a01"],
        "nodes": ["n2"],
        "guests": [],
        "more_guests": 0,
        "guests_unknown": [],
        "storages": [],
        "names": ["vm-01"],
        "count": 1,
        "paths_left": None,
        "io_waits": False,
        "standard_step": None,
    } | fields


def step(text: str, role: str = "first", nodes: tuple[str, ...] = ()) -> dict[str, Any]:
    """Return a typed step of a hint."""
    return {"role": role, "text": text, "commands": [], "nodes": list(nodes)}


def reporting(problems: list[dict[str, Any]], **fields: Any) -> dict[str, Any]:
    """Return the routes of a visit that shows these problems in place of the agent's."""
    return {HEADLINES: {"generated": "2026-01-05T10:04:00Z", "cluster_state": "degraded", "problems": problems, "causes": []} | fields}


def show_problems(page: Page, problems: list[dict[str, Any]], **fields: Any) -> None:
    """Reload the page with these problems in place of the agent's."""
    page.route(HEADLINES, answering(reporting(problems, **fields)[HEADLINES]))
    page.reload()

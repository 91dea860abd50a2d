"""The runner that executes a page's steps and checks their results."""

import os
import time
from collections.abc import Callable
from pathlib import Path

from scripts.cluster.patience import patient
from scripts.manual.output import matches, matches_in_any_order, refreshed
from scripts.manual.pages import Excerpt, PageError, Step

Run = Callable[[str, str], tuple[int, str]]
"""Runs a shell command on a node, and returns its exit status and its output, including standard error."""
REFRESH_VARIABLE = "PATHMESH_REFRESH_MANUAL"
"""If this environment variable is set, output that differs is written to the page instead of failing the test."""
RETRY_INTERVAL_SECONDS = 1.0


def run_page(excerpt: Excerpt, run: Run, *, retry_seconds: float = 30.0) -> None:
    """Run all steps of a page or of a part of it. Raises PageError at the first step with the wrong exit status or output.

    A command that only reads is repeated for up to `retry_seconds`, because the reader also waits for the cluster. That time is
    multiplied by the patience, except in a refresh, where it runs out for each outdated output.
    """
    page = excerpt.path
    refresh = bool(os.environ.get(REFRESH_VARIABLE))
    if not refresh:
        retry_seconds = patient(retry_seconds)
    placeholders: dict[str, str] = {}
    outdated: list[tuple[Step, str]] = []
    try:
        for step in excerpt.steps():
            if step.skip:
                continue
            status, output = _run_step(step, run, placeholders, retry_seconds)
            if status != step.status:
                raise PageError(_describe(page, step, f"exit status {status} instead of {step.status}", output))
            if step.placeholder:
                placeholders[step.placeholder] = output.strip()
            elif not _shows(step, output):
                if step.hidden or not refresh:
                    raise PageError(_describe(page, step, f"the output differs (set {REFRESH_VARIABLE}=1 to update the page)", output))
                outdated.append((step, output))
    finally:
        if outdated:
            page.write_text(_with_real_output(page.read_text(), outdated, placeholders))


def _run_step(step: Step, run: Run, placeholders: dict[str, str], retry_seconds: float) -> tuple[int, str]:
    command = step.command
    for placeholder, value in placeholders.items():
        command = command.replace(placeholder, value)
    deadline = time.monotonic() + retry_seconds
    while True:
        status, output = run(step.node, command)
        if not step.retry or (status == step.status and _shows(step, output)) or time.monotonic() > deadline:
            return status, output
        time.sleep(RETRY_INTERVAL_SECONDS)


def _shows(step: Step, output: str) -> bool:
    compare = matches_in_any_order if step.any_order else matches
    return not step.expected or compare(step.expected, output)


def _describe(page: Path, step: Step, problem: str, output: str) -> str:
    expected = "\n".join(step.expected)
    return f"{page}:{step.line}: {problem}\n--- command on {step.node}\n{step.command}\n--- expected\n{expected}\n--- actual\n{output}"


def _with_real_output(text: str, outdated: list[tuple[Step, str]], placeholders: dict[str, str]) -> str:
    rows = text.split("\n")
    for step, output in reversed(outdated):
        for placeholder, value in placeholders.items():
            output = output.replace(value, placeholder) if value else output
        start = step.output_line - 1
        rows[start : start + len(step.expected)] = [(step.indent + row).rstrip() for row in refreshed(step.expected, output)]
    return "\n".join(rows)

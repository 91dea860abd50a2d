"""The steps of `pathmesh san ok-to-stop` between the agent's answers: the array's own check, the gate of `--after`, and waiting."""

import time
from collections.abc import Callable, Mapping
from math import inf
from typing import TYPE_CHECKING

from agent.cli.commands.san.restart_gate import RestartGate
from agent.cli.errors import AgentUnreachable, ApiError

if TYPE_CHECKING:
    from agent.responses.ok_to_stop import OkToStopJson

WAIT_POLL_SECONDS = 1.0
REFRESH_SECONDS = 10.0
"""How often the nodes are asked to poll during a wait, and how often a failed check is repeated."""
PROGRESS_SECONDS = 30.0
"""How often the progress is repeated while it does not change."""

Ask = Callable[[Mapping[str, str]], "OkToStopJson"]
"""A function that sends the question with further query parameters, and returns the agent's answer."""
Check = Callable[[], str]
"""A function that runs the array's own check, and returns why it did not pass."""


class StopInquiry:
    """One question, which may be asked repeatedly."""

    def __init__(self, ask: Ask, check: Check | None = None, clock: Callable[[], float] = time.monotonic) -> None:
        self._ask_agent = ask
        self._check = check
        self._clock = clock
        self._gate = RestartGate(has_check=check is not None)
        self._confirmed_at = -inf
        self._check_failure = ""

    def answer(self) -> "OkToStopJson":
        """Return a confirmed answer. The check runs only if the paths allow a yes, and the paths are evaluated again after it."""
        body, self._check_failure = self._ask(confirm=True), ""
        if self._check is not None and body["answer"] == "yes":
            self._check_failure = self._check()
            body = self._with_check_failure(self._ask(confirm=True)) | {"check": "failed" if self._check_failure else "passed"}
        self._confirmed_at = self._clock()
        return body

    def wait(self, progress: Callable[[str], None], max_wait: float | None, sleep: Callable[[float], None] = time.sleep) -> "OkToStopJson":
        """Return the first confirmed yes, an answer that waiting cannot change, or the last answer with `timed_out` set.

        An error in the first request is raised. Later the wait continues, because the agent may restart and a part may vanish for a time.
        """
        started, shown, shown_at = self._clock(), "", 0.0
        steps: list[str] = []
        body = self.answer()  # the new poll also updates the ages of the paths, which a restarted agent underestimates
        if "after" in body and not self._gate.is_hopeless and (notice := self._gate.notice(body["after"])):
            progress(notice)
        while body["answer"] != "yes" and not self._gate.is_hopeless:
            elapsed, waiting_for = self._clock() - started, waiting_reasons(body)[0]
            if max_wait is not None and elapsed >= max_wait:
                progress(f"stopped waiting after {elapsed:.0f} s")
                return body | {"timed_out": True}
            if waiting_for != shown or elapsed - shown_at >= PROGRESS_SECONDS:
                progress(f"waiting ({elapsed:.0f} s): {waiting_for}")
                shown, shown_at = waiting_for, elapsed
            steps = _show_new_steps(body, steps, progress)
            sleep(WAIT_POLL_SECONDS if max_wait is None else min(WAIT_POLL_SECONDS, max_wait - elapsed))
            try:
                body = self._with_check_failure(self._ask(confirm=False))
                if body["answer"] == "yes" or self._clock() - self._confirmed_at >= REFRESH_SECONDS:
                    body = self.answer()
            except (AgentUnreachable, ApiError) as error:
                body = _unknown(body, error.message)
        return body

    def _with_check_failure(self, body: "OkToStopJson") -> "OkToStopJson":
        if self._check_failure and body["answer"] == "yes":
            return _unknown(body, self._check_failure) | {"check": "failed"}
        return body

    def _ask(self, *, confirm: bool) -> "OkToStopJson":
        """Return the agent's answer, which is never yes while the gate is closed."""
        was_open = self._gate.is_open
        body = self._ask_agent(self._gate.claim(self._clock()) | ({"confirm": "true"} if confirm else {}))
        if "after" not in body:
            return body
        if closed := self._gate.observe(body["after"], self._clock()):
            return body | {"reasons": [closed, *body["reasons"]]} if body["answer"] == "no" else _unknown(body, closed)
        return body if was_open else self._ask(confirm=confirm)  # the agent did not know yet that the part has returned


def waiting_reasons(body: "OkToStopJson") -> list[str]:
    """Return the reasons for a command that has --wait. Those that the command line has added have no cause, and stay as they are."""
    reasons = body["reasons"]
    causes = body["causes"]
    return reasons[: len(reasons) - len(causes)] + [cause["while_waiting"] for cause in causes]


def _show_new_steps(body: "OkToStopJson", before: list[str], progress: Callable[[str], None]) -> list[str]:
    """Show the steps that the previous answer did not have, and return all."""
    steps = body.get("steps", [])
    for step in steps:
        if step not in before:
            progress(f"to do: {step}")
    return steps


def _unknown(body: "OkToStopJson", reason: str) -> "OkToStopJson":
    body = body | {"reasons": [reason], "causes": [], "warnings": [], "would_lose": []}
    return body | {"answer": "unknown", "message": reason, "confirmed": False}

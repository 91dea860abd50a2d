"""The command line's part of a trial: `--canary` and `--soak`, following the agent's verdict, and ending the hold."""

import time
from collections.abc import Callable, Iterable
from functools import wraps
from http import HTTPStatus
from typing import TYPE_CHECKING, Any

import click

from agent.cli.base import CliUsageError, exit_with
from agent.cli.client import section_path
from agent.cli.errors import EXIT_FAILED, ApiError
from agent.cli.param_types import Duration
from agent.cli.rollout import ROLLOUT_ROUTE, ROLLOUT_WAIT_SECONDS, report_unfinished, show_rollout, wait_for_rollout
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import format_edit
from agent.cli.writes import WriteOptions, print_write_result
from store.errors import ConflictError, PathmeshError, UsageError, abbreviate_list
from store.shell import shell_command

if TYPE_CHECKING:
    from agent.responses.trials import TrialJson, TrialNodesJson, TrialRecoveryJson, TrialVerdictJson
    from agent.responses.writes import WriteJson
    from store.codes.finding_json import FindingJson

TRIALS_ROUTE = "/v1/trials"
POLL_SECONDS = 1.0
PROGRESS_SECONDS = 30
"""How often the progress of the soak is printed."""
RECOVERY_SECONDS = 90.0
"""How long the command waits for the canaries after an abort."""


def trial_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add --canary and --soak to the command's `write` argument. Place it below `write_options`, and end with `finish_change`."""

    @click.option("--canary", "canaries", multiple=True, metavar="NODE", help="Try the change on this node first. Can be repeated.")
    @click.option("--soak", type=Duration(), metavar="D", help="Watch the canaries for this long (default: 2m).")
    @wraps(command)
    def with_trial(*args: Any, canaries: tuple[str, ...], soak: int | None, write: WriteOptions, **kwargs: Any) -> None:
        if soak is not None and not canaries:
            raise CliUsageError("--soak requires --canary")
        command(*args, write=write._replace(canaries=canaries, soak=soak), **kwargs)

    return with_trial


def open_trials(console: Console) -> "list[TrialJson]":
    """Return the open trials."""
    return list(console.get(TRIALS_ROUTE)["trials"])


def finish_change(console: Console, result: "WriteJson") -> None:
    """Print the result of a write, and follow its trial if it has one. Exit with 1 unless all nodes then have the change."""
    trial = result.get("trial")
    if trial is None or trial["id"] is None or console.output != "json":
        print_write_result(console, result)
    if trial is None:
        return
    console.info(f"trial: {_describe_nodes(trial)}")
    _print_notes(console, trial["notes"])
    if trial["id"] is None:
        _print_files(console, result)
        return
    outcome: dict[str, Any] = {}
    try:
        _follow(console, trial["id"], outcome)
    finally:
        if console.output == "json":
            console.json({**result, "outcome": outcome})


def end_trial(console: Console, trial_id: str, action: str, write: WriteOptions) -> "WriteJson":
    """End this trial, and abort those that conflict with it. `action` is `continue` or `abort`."""
    trials = open_trials(console)
    ended: WriteJson = write.send(console.client(), "POST", f"{section_path(TRIALS_ROUTE, trial_id)}/{action}")
    console.print_warnings(ended["warnings"])
    done, effect = ("aborted", "the change is reverted") if action == "abort" else ("continued", "all nodes apply the change")
    if write.dry_run:
        console.info(f"dry run: trial {format_edit(trial_id)} would be {done}, nothing was written")
    else:
        console.info(f"{done} trial {format_edit(trial_id)}: {effect} (change {format_edit(ended['edit'])})")
    for other in trials if len(trials) > 1 else ():
        if format_edit(other["id"]) != format_edit(trial_id):
            verb, sections = "would be" if write.dry_run else "is", abbreviate_list(other["keys"], 5)
            console.info(f"the conflicting trial {format_edit(other['id'])} of {sections} {verb} aborted")
    return ended


def print_open_trial(console: Console, trial: "TrialJson") -> None:
    """Print an open trial, the present state of its canaries and the commands that end it."""
    sections = abbreviate_list(trial["keys"], 5)
    console.info(f"trial {format_edit(trial['id'])} of {sections} is open since {trial['started']}: {_describe_nodes(trial)}")
    if (state := _fetch_verdict(console, trial["id"])) is not None:
        console.info(state["message"])
        _print_problems(console, state["problems"])
        console.info(_ending_hint(trial["id"]))


def _follow(console: Console, trial_id: str, outcome: dict[str, Any]) -> None:
    """Watch the trial and act on its verdict. The responses are added to `outcome`, so that they outlast an error."""
    try:
        state = outcome["trial"] = _await_verdict(console, trial_id)
        _print_problems(console, state["problems"])
        _print_notes(console, state["notes"])
        action = {"passed": "continue", "harmed": "abort"}.get(state["verdict"])
        if action is not None:
            reason = f"trial {format_edit(trial_id)}: {state['message']}"
            outcome["edit"] = end_trial(console, trial_id, action, WriteOptions(None, reason, dry_run=False))["edit"]
    except ConflictError:
        raise
    except (KeyboardInterrupt, PathmeshError):
        console.problem({"severity": "warning", "message": "the trial may still be open", "hint": _ending_hint(trial_id)})
        raise
    if action is None:
        raise UsageError(f"the trial is undecided, so the other nodes stay held: {state['message']}", hint=_ending_hint(trial_id))
    if action == "abort":
        recovery = outcome["recovery"] = _await_recovery(console, trial_id)
        _print_problems(console, recovery["problems"], hints=True)
        hint = "" if recovery["recovered"] else "Run `pathmesh status` to check the canaries"
        doubt = "" if recovery["recovered"] or recovery["problems"] else "the recovery is not confirmed: "
        raise UsageError(f"the trial failed, and the change was reverted; {doubt}{recovery['message']}", hint=hint)
    first = console.get(section_path(ROLLOUT_ROUTE, outcome["edit"]))
    rollout = outcome["rollout"] = wait_for_rollout(console, first, ROLLOUT_WAIT_SECONDS, watch=False)
    if console.output == "table":
        show_rollout(console, rollout)
    if not rollout["done"]:
        report_unfinished(console, rollout)
        exit_with(EXIT_FAILED)


def _fetch_verdict(console: Console, trial_id: str) -> "TrialVerdictJson | None":
    try:
        state: TrialVerdictJson = console.get(section_path(TRIALS_ROUTE, trial_id))
    except ApiError as error:
        if error.status != HTTPStatus.NOT_FOUND:
            raise
        return None
    return state


def _await_verdict(console: Console, trial_id: str) -> "TrialVerdictJson":
    """Show the progress until there is a verdict. Raises `ConflictError` if another command ends the trial."""
    shown = ""
    while (state := _fetch_verdict(console, trial_id)) is not None:
        if state["verdict"] not in ("applying", "soaking"):
            return state
        line = state["message"]
        if state["verdict"] == "soaking":
            line += f" ({state['soaked_seconds'] // PROGRESS_SECONDS * PROGRESS_SECONDS} of {state['soak_seconds']} s)"
        if line != shown:
            console.info(shown := line)
        time.sleep(POLL_SECONDS)
    raise ConflictError(f"another command has ended trial {format_edit(trial_id)}", hint="Run `pathmesh config history` to see how")


def _await_recovery(console: Console, trial_id: str) -> "TrialRecoveryJson":
    deadline = time.monotonic() + RECOVERY_SECONDS
    while True:
        recovery: TrialRecoveryJson = console.get(f"{section_path(TRIALS_ROUTE, trial_id)}/recovery")
        if recovery["recovered"] or time.monotonic() >= deadline:
            return recovery
        time.sleep(POLL_SECONDS)


def _ending_hint(trial_id: str) -> str:
    command = shell_command("pathmesh", "config", "rollout", format_edit(trial_id))
    return f"To end the trial, run `{command} --continue` or `{command} --abort`"


def _describe_nodes(trial: "TrialNodesJson") -> str:
    return f"canary {', '.join(trial['canaries'])}; held {abbreviate_list(trial['held'], 10) or 'none'}; soak {trial['soak_seconds']} s"


def _print_files(console: Console, result: "WriteJson") -> None:
    if console.output != "table" or "preview" not in result:
        return
    for group in result["preview"]["nodes"]:
        if group["diff"]:
            console.info(f"files that would change on {', '.join(group['nodes'])}:")
            console.diff(group["diff"])
    allow_list = result["preview"]["allow_list"]
    for verb, wwids in (("gain", allow_list["append"]), ("lose", allow_list["disable"])):
        if wwids:
            console.info(f"/etc/multipath/wwids would {verb} {abbreviate_list(wwids, 5)}")


def _print_notes(console: Console, notes: Iterable[str]) -> None:
    for note in notes:
        console.info(f"note: {note}")


def _print_problems(console: Console, problems: "Iterable[FindingJson]", *, hints: bool = False) -> None:
    for problem in problems:
        message = f"{problem['code']}: {problem['message']}"
        console.problem({"severity": problem["severity"], "message": message, "hint": problem["hint"] if hints else ""})

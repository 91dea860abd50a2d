"""The `pathmesh config history`, `revert` and `rollout` commands, which list edits, undo them and track their progress."""

import difflib
from collections.abc import Iterator
from typing import TYPE_CHECKING

import click

from agent.cli.base import CliUsageError, Command, exit_with
from agent.cli.client import percent_encode
from agent.cli.commands.trials import end_trial, finish_change, open_trials, print_open_trial, trial_options
from agent.cli.errors import EXIT_FAILED
from agent.cli.param_types import Duration
from agent.cli.rollout import ROLLOUT_ROUTE, ROLLOUT_WAIT_SECONDS, report_unfinished, show_rollout, wait_for_rollout
from agent.cli.screens.layout import wrap_lines
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import format_edit, format_edit_author, format_reason, printable, printable_line
from agent.cli.writes import WriteOptions, preview_and_write, resolve_digest, section_name, write_options
from store.document import ACCEPTED_PREFIX, TRIAL_KEY, in_document
from store.errors import ConflictError, PathmeshError, UsageError, abbreviate_list
from store.shell import shell_command

if TYPE_CHECKING:
    from agent.responses.history import ChangeJson, EditJson, HistoryPageJson, OptionChangeJson, RolloutJson

HISTORY_ROUTE = "/v1/history"
LINES_SHOWN = 8
"""How many lines of one edit's changes are shown without --verbose."""

_MEMBER_FIELDS = ("state", "role", "endpoint")
"""The fields of a member that are shown without --verbose."""
_STATE_ROLES = {
    "conflict": "warning",
    "rolled-back": "warning",
    "superseded": "dim",
    "void": "dim",
    "partial": "healthy",
    "applied": "healthy",
}
_STATE_WORDS = {"partial": "applied, partly superseded"}
"""The wording of states that a reader could misunderstand. JSON and TSV keep the API's names."""


@click.command("history", cls=Command)
@click.argument("key", required=False)
@click.option("--limit", type=click.IntRange(1, 10_000), default=50, show_default=True, metavar="N", help="Show at most N changes.")
@click.pass_obj
def history(console: Console, key: str | None, limit: int) -> None:
    """Show who changed the configuration, and why.

    The newest change is listed first. To see the history of one section, specify KEY. KEY is a section (`defaults`, `overrides`, `wwid/…`,
    `storage/…`), a WWID, a storage ID, or a LUN's current or former alias.

    Previous values are omitted if this node no longer has them. Use -v to show all details of each change, including changes to node keys.

    \b
    Examples:
      pathmesh config history
      pathmesh config history vmpool-a --limit 5
    """
    body = _fetch_history(console, key, limit)
    if console.output == "json":
        console.json(body)
    elif console.output == "tsv":
        header = ("edit", "wall", "author", "kind", "state", "late", "reason", "key", "action", "option", "before", "after")
        console.table(header, [row for entry in body["edits"] for row in _tsv_records(entry)])
    else:
        for entry in body["edits"]:
            console.lines(wrap_lines(console, _edit_lines(console, entry, body["key"])))
        if not body["edits"]:
            console.info("no changes")
        elif body["next"]:
            console.info(f"Older changes are not shown. Use --limit {2 * limit} to see more.")


@click.command("revert", cls=Command)
@click.argument("edit", metavar="CHANGE", required=False)
@write_options
@trial_options
@click.pass_obj
def revert(console: Console, edit: str | None, write: WriteOptions) -> None:
    """Undo a change.

    CHANGE is a change ID, as shown by `pathmesh config history`. The command makes a new change that restores the previous value of each
    affected section.

    The command first lists the LUNs that will be removed or changed. On a terminal, it asks for confirmation before it removes a LUN or
    a storage.

    You cannot undo a change if one of its sections was changed again later or has an open conflict, or if this node no longer has the
    previous values.

    \b
    Examples:
      pathmesh config revert 9f3a21c0:17 --dry-run
      pathmesh config revert 9f3a21c0:17 --reason "the array was not ready"
    """
    if edit is None:
        raise CliUsageError(f"missing argument 'CHANGE'. {_latest_change_hint(console)}")
    client = console.client()
    path = f"{HISTORY_ROUTE}/{percent_encode(edit)}"
    digest = resolve_digest(write, lambda: client.request("GET", path).digest())
    result = preview_and_write(console, write, lambda write: write.send(client, "POST", f"{path}/revert", digest))
    if outside_diff := {key for key in result["changed"] if not in_document(key) and key != TRIAL_KEY}:
        reverted: EditJson = client.get(path)
        for change in reverted["changes"]:
            if change["key"] in outside_diff:
                console.info(_reverted_line(change))
    finish_change(console, result)


def _reverted_line(change: "ChangeJson") -> str:
    """Return what a revert does to a key that the diff of the configuration does not show."""
    verb = "restores"
    if change["action"] == "added":
        verb = "revokes" if change["key"].startswith(ACCEPTED_PREFIX) else "removes"
    return printable_line(f"{verb} {section_name(change['key'])}{_accepted_warning(change)}")


def _accepted_warning(change: "ChangeJson") -> str:
    """Return the message of the warning that a change of an acceptance concerns, after a colon, or an empty string."""
    messages = [option["after"] or option["before"] for option in change["options"] if option["option"] == "message"]
    return f": {messages[0]}" if messages else ""


def _latest_change_hint(console: Console) -> str:
    """Name the latest change, and the command that previews its revert. It may be another admin's, so it is never the default."""
    try:
        latest: RolloutJson = console.get(ROLLOUT_ROUTE)
    except PathmeshError:
        return "Run `pathmesh config history` to list the changes"
    change = format_edit(latest["edit"])
    author = f", by {format_edit_author(latest)} at {latest['wall']}" if latest["author"] else ""
    preview = shell_command("pathmesh", "config", "revert", change, "--dry-run")
    return f"The latest change is {change}{author}{format_reason(latest)}. To preview its revert, run `{preview}`"


@click.command("rollout", cls=Command)
@click.argument("edit", metavar="[CHANGE]", required=False)
@click.option(
    "--wait",
    type=Duration((0.1, 86_400), fractions=True),
    is_flag=False,
    flag_value=ROLLOUT_WAIT_SECONDS,
    metavar="[D]",
    help=f"Wait until all nodes have applied the change or one has failed, for at most D (default: {ROLLOUT_WAIT_SECONDS:g}s).",
)
@click.option("--watch", is_flag=True, help="Wait as with --wait, and show the progress.")
@click.option("--continue", "proceed", is_flag=True, help="End the trial, and let all nodes apply its change.")
@click.option("--abort", is_flag=True, help="End the trial, and revert its change.")
@click.option("--reason", metavar="TEXT", help="Record this reason for ending the trial in the history.")
@click.option("--dry-run", is_flag=True, help="Check that the trial can be ended, without ending it.")
@click.pass_obj
def rollout(
    console: Console, edit: str | None, wait: float | None, watch: bool, *, proceed: bool, abort: bool, reason: str | None, dry_run: bool
) -> None:
    """Show which nodes have stored and applied a change.

    CHANGE is a change ID, as shown by `pathmesh config history`. The default is the latest change to the configuration.

    The exit status is 0 if every node has applied the change or has nothing to apply. It is 1 if a node has failed or has not finished yet.

    During a trial (--canary), the other nodes are `held`. With --continue or --abort, CHANGE is the trial, and the default is the open one.

    \b
    Examples:
      pathmesh config rollout
      pathmesh config rollout 9f3a21c0:17 --wait=2m
      pathmesh config rollout 9f3a21c0:17 --abort
    """
    waits = wait is not None or watch
    if proceed and abort:
        raise CliUsageError("specify either --continue or --abort")
    if proceed or abort:
        action = "abort" if abort else "continue"
        ended = end_trial(console, _trial_id(console, edit, action), action, WriteOptions(None, reason, dry_run))
        edit = ended["edit"]
        if dry_run or not waits:
            if console.output == "json":
                console.json(ended)
            return
    elif dry_run or reason is not None:
        raise CliUsageError("--reason and --dry-run require --continue or --abort")
    body: RolloutJson = console.get(ROLLOUT_ROUTE if edit is None else f"{ROLLOUT_ROUTE}/{percent_encode(edit)}")
    if waits:
        body = wait_for_rollout(console, body, wait or ROLLOUT_WAIT_SECONDS, watch=watch)
    show_rollout(console, body)
    for trial in body.get("trials", ()):
        print_open_trial(console, trial)
    if not body["done"]:
        report_unfinished(console, body)
        exit_with(EXIT_FAILED)


def _trial_id(console: Console, given: str | None, action: str) -> str:
    """Return the given ID, or else that of the open trial. An abort ends all trials, so any of their IDs will do."""
    trials = open_trials(console)
    if not trials:
        raise UsageError("no trial is open", code="not-found", hint="Run `pathmesh config history` to see how the last one ended")
    if len(trials) > 1 and given is None and action == "continue":
        hint = "Run `pathmesh config rollout` to compare them, and add the ID of the one to continue. The others are then aborted"
        raise ConflictError(f"{len(trials)} trials are open: {', '.join(format_edit(trial['id']) for trial in trials)}", hint=hint)
    return trials[0]["id"] if given is None else given


def _fetch_history(console: Console, key: str | None, limit: int) -> "HistoryPageJson":
    """Fetch up to `limit` edits, page by page. A page may contain fewer edits than requested."""
    client = console.client()
    edits: list[EditJson] = []
    cursor: str | None = None
    while True:
        query = {"key": key, "limit": str(min(1_000, limit - len(edits))), "cursor": cursor}
        page: HistoryPageJson = client.get(HISTORY_ROUTE, query)
        edits += page["edits"]
        cursor = page["next"]
        if not cursor or not page["edits"] or len(edits) >= limit:
            return {**page, "edits": edits}


# -- history ----------------------------------------------------------------------------------------------------------


def _edit_lines(console: Console, entry: "EditJson", sought: str | None) -> list[str]:
    """Return the lines of one edit. The `sought` section comes first, so that it is never among the omitted lines."""
    state = entry["state"]
    words = _STATE_WORDS.get(state, state)
    if nodes := entry.get("rolled_back_on"):
        words = printable(f"rolled back on {abbreviate_list(nodes, 5)}")
    marks = [console.paint(words, _STATE_ROLES.get(state, ""))]
    if entry["late"]:
        marks.append(console.paint("late", "warning"))
    if entry["kind"] != "change" and not entry["late"]:
        marks.append(printable(entry["kind"]))
    edit, author = console.paint(format_edit(entry["edit"]), "bold"), format_edit_author(entry)
    head = f"{edit}  {entry['wall'] or '?'}  {author}{format_reason(entry)}  {', '.join(marks)}"
    changes = sorted(entry["changes"], key=lambda change: change["key"] != sought)
    lines = [line for change in changes for line in _change_lines(change, verbose=console.verbose)]
    if entry["more_keys"]:
        lines.append(f"and {entry['more_keys']} more sections")
    if not console.verbose and len(lines) > LINES_SHOWN:
        lines[LINES_SHOWN - 1 :] = [f"and {len(lines) - LINES_SHOWN + 1} more lines (use -v to show them)"]
    if entry["concurrent_with"]:
        lines.append(f"concurrent with {', '.join(format_edit(other) for other in entry['concurrent_with'])}")
    return [head, *(f"    {line}" for line in lines)]


def _change_lines(change: "ChangeJson", *, verbose: bool) -> Iterator[str]:
    """Yield the lines for one change: its short options on one line, then a diff for each multi-line option.

    A member's keys are omitted unless `verbose` is set.
    """
    key, action = printable(change["key"]), change["action"]
    unknown = "" if change["before_known"] else " (previous value unknown)"
    options = [option for option in change["options"] if option["before"] or option["after"]]
    values = {option["option"]: option["after"] for option in options if option["after"]}
    if key == "trial" and values and not verbose:
        yield printable_line(f"trial started on {values['canaries']}" if "canaries" in values else f"trial {' and '.join(values)}")
        return
    if key.startswith(ACCEPTED_PREFIX) and action != "unchanged" and not verbose:
        verb = {"removed": "ended", "changed": "changed"}.get(action, "made")
        yield printable_line(f"{section_name(change['key'])} {verb}{_accepted_warning(change)}")
        return
    if key.startswith("member/") and not verbose:
        options = [option for option in options if option["option"] in _MEMBER_FIELDS]
    texts = [option for option in options if any("\n" in str(option.get(side) or "") for side in ("before", "after"))]
    short = [_option_text(option) for option in options if option not in texts]
    if change["name"] and (action == "removed" or all(option["option"] != "alias" for option in options)):
        key += f" ({printable_line(change['name'])})"
    if action == "removed" and not texts:
        yield f"{key} removed{unknown}"
        return
    yield f"{key} {action}{unknown}{': ' if short else ''}{', '.join(short)}"
    for option in texts:
        before, after = (str(option.get(side) or "").expandtabs(4).splitlines() for side in ("before", "after"))
        yield from (f"  {printable(line)}" for line in [*difflib.unified_diff(before, after, n=1, lineterm="")][2:])


def _option_text(option: "OptionChangeJson") -> str:
    name, before, after = (
        printable_line(str(option[part]).replace("\t", " ")) if option.get(part) else None for part in ("option", "before", "after")
    )
    if before is None:
        return f"{name} {after}"
    return f"{name} {before} -> {'(unset)' if after is None else after}"


def _tsv_records(entry: "EditJson") -> Iterator[tuple[str, ...]]:
    head = tuple(str(entry.get(name) or "") for name in ("edit", "wall", "author", "kind", "state"))
    head += ("yes" if entry["late"] else "no", entry["reason"])
    for change in entry["changes"]:
        for option in change["options"] or [{"option": "", "before": None, "after": None}]:
            parts = (str(option[part]) if option.get(part) is not None else "" for part in ("option", "before", "after"))
            yield (*head, change["key"], change["action"], *parts)

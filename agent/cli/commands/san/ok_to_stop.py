"""The `pathmesh san ok-to-stop` command, which answers whether parts of the SAN can be stopped now, and waits until they can."""

import math
from functools import partial
from typing import TYPE_CHECKING

import click

from agent.cli.base import CliUsageError, Command, exit_with
from agent.cli.commands.san.array_check import run_check
from agent.cli.commands.san.stop_wait import StopInquiry, waiting_reasons
from agent.cli.errors import EXIT_FAILED, ApiError
from agent.cli.param_types import FOREVER, Duration, FlagWithValue
from agent.cli.screens.layout import wrap_lines
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import printable_line
from agent.cluster.diagnosis.impact.text import describe_guests, with_mounts
from store.codes.advice import Advice
from store.durations import parse_seconds

if TYPE_CHECKING:
    from agent.responses.ok_to_stop import OkToStopJson

ROUTE = "/v1/san/ok-to-stop"
DEFAULT_CHECK_SECONDS = 60
_WAIT_BOUNDS = (0, 604_800)
_MAX_ROWS = 20
_ANSWERS = {"yes": ("yes", "healthy"), "no": ("no", "failed"), "unknown": ("cannot tell", "degraded")}


@click.command("ok-to-stop", cls=Command)
@click.argument("parts", nargs=-1, required=True, metavar="PART...")
@click.option(
    "--wait",
    cls=FlagWithValue,
    bare_value=FOREVER,
    type=Duration(_WAIT_BOUNDS, fractions=True, endless=True),
    metavar="D",
    help="Wait until the answer is yes. --wait=30m is short for --wait --max-wait 30m.",
)
@click.option("--after", metavar="PART", help="Wait until this part has gone down and returned, and then until the answer is yes.")
@click.option(
    "--max-wait",
    type=Duration(_WAIT_BOUNDS, fractions=True),
    metavar="D",
    help="Stop waiting after this time. By default there is no limit.",
)
@click.option("--min-paths", type=click.IntRange(1, 64), default=1, metavar="N", help="Require N remaining paths per LUN (default: 1).")
@click.option(
    "--settle",
    type=Duration((0, 86_400)),
    metavar="D",
    help="Count only the paths that have worked for this long (default: 60s).",
)
@click.option("--check", metavar="COMMAND", help="Also require that this shell command, the array's own check, exits with status 0.")
@click.option("--check-timeout", type=Duration((1, 86_400), fractions=True), metavar="D", help="The time limit of --check (default: 60s).")
@click.option("--ignore-lun", multiple=True, metavar="LUN", help="Leave out this LUN, or this storage without host paths. Repeatable.")
@click.option("--ignore-node", multiple=True, metavar="NODE", help="Leave out this node if it is unreachable or has no agent. Repeatable.")
@click.pass_obj
def ok_to_stop(
    console: Console,
    *,
    parts: tuple[str, ...],
    wait: float | None,
    after: str | None,
    max_wait: float | None,
    min_paths: int,
    settle: int | None,
    check: str | None,
    check_timeout: float | None,
    ignore_lun: tuple[str, ...],
    ignore_node: tuple[str, ...],
) -> None:
    """Check whether parts of the SAN can be stopped now.

    PART is a port, an adapter, a controller, a fabric or an array, as shown by `pathmesh san ls`. Several parts are checked as if they
    were stopped together. The answer is yes, no or cannot tell. Before a yes, every node polls its paths again.

    A yes has a warning if a LUN would keep fewer paths than its `min-paths` or only standby paths, or if it does not queue I/O.

    The command of --check runs as you, without a terminal, once the paths allow a yes. A wait repeats it every 10 seconds, and a timeout
    counts as a failure. A wait continues if the agent restarts.

    The exit status is 0 only if the answer is yes.

    Warning: The answer covers only the hosts' paths. Hosts cannot see a takeover inside the array, so also run the array's own check.

    \b
    Examples:
      pathmesh san ok-to-stop CT0
      pathmesh san ok-to-stop CT1 --after CT0 --wait=30m
      pathmesh san ok-to-stop node2 --after node1 --check ./array-is-healthy
    """
    waits = wait is not None or after is not None
    if wait is not None and math.isfinite(wait):
        if max_wait is not None:
            raise CliUsageError("specify the time limit either with --wait or with --max-wait")
        max_wait = wait
    if max_wait is not None and not waits:
        raise CliUsageError("--max-wait requires --wait or --after")
    if after is not None and not after.strip():
        raise CliUsageError("--after requires a part")
    if check is not None and not check.strip():
        raise CliUsageError("--check requires a command")  # an unset shell variable would pass as a check
    if check is None and check_timeout is not None:
        raise CliUsageError("--check-timeout requires --check")
    query = {"parts": ",".join(parts), "min_paths": str(min_paths), "settle": None if settle is None else str(settle), "after": after}
    query |= {"ignore_luns": ",".join(ignore_lun) or None, "ignore_nodes": ",".join(ignore_node) or None}
    array_check = None if check is None else partial(run_check, check, check_timeout or DEFAULT_CHECK_SECONDS)
    inquiry = StopInquiry(lambda further: console.get(ROUTE, {**query, **further}), array_check)
    try:
        body = inquiry.wait(console.info, max_wait) if waits else inquiry.answer()
    except ApiError as error:
        durations = [part for part in parts if wait == math.inf and parse_seconds(part) and _is_unknown(console, part)]
        if durations:
            error.advice = Advice.of(f"If {durations[0]} is the time limit, write --wait={durations[0]}", error.advice)
        raise
    _show(console, body)
    if body["answer"] != "yes":
        exit_with(EXIT_FAILED)


def _is_unknown(console: Console, part: str) -> bool:
    """Return whether the agent knows no part of this name. A controller can have a number as its name."""
    try:
        console.get(ROUTE, {"parts": part})
    except ApiError as error:
        return error.code == "not-found"
    return False


def _show(console: Console, body: "OkToStopJson") -> None:
    if console.output == "json":
        console.json(body)
        return
    rows = [[loss["name"], loss["node"], describe_guests(loss["guests"])] for loss in body["would_lose"]]
    if console.output == "tsv":
        console.table(("ANSWER", "LUN", "NODE", "GUESTS"), [[body["answer"], *row] for row in rows or [["", "", ""]]])
        return
    word, role = _ANSWERS.get(body["answer"], _ANSWERS["unknown"])
    lines = [f"{console.paint(word, role)}: {printable_line(body['message'])}"]
    reasons = waiting_reasons(body) if body.get("timed_out") else body["reasons"]
    lines += [f"  {printable_line(reason)}" for reason in reasons if reason != body["message"]]
    if rows:
        for row, loss in zip(rows, body["would_lose"], strict=True):
            row[-1] = with_mounts(row[-1], loss.get("mounts", ()))
        listed = rows if console.verbose else rows[:_MAX_ROWS]
        lines += ["", *console.wrapped_table(("LUN", "NODE", "GUESTS"), listed, indent="  ")]
        lines += [f"  and {len(rows) - len(listed)} more: add -v to list all"] if len(rows) > len(listed) else []
    lines += [f"{console.paint('warning', 'warning')}: {printable_line(warning)}" for warning in body["warnings"]]
    lines += [f"to do: {printable_line(step)}" for step in body.get("steps", ())]
    if body["answer"] == "yes":
        lines += [f"not checked: {printable_line(omission['message'])}" for omission in body["not_checked"]]
        lines.append("The array's own check passed." if body.get("check") == "passed" else printable_line(body["scope"]))
    console.lines(wrap_lines(console, lines))

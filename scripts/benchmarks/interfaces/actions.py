"""The rows of the benchmark `interfaces` that are no plain reads: writes, an idle minute, a start, a backup, a restore and a join."""

import math
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from scripts.benchmarks.interfaces.meters import Cost, IdleCost, cpu_cost, median_cost
from scripts.benchmarks.interfaces.site import PATIENTLY, Site, State
from scripts.benchmarks.support.harness import WAIT_SECONDS

IMPORT = "config import {directory}/luns.cfg"
REFUSED_IMPORT = "config import of 3 MB in one line, refused"
IDLE = "an idle minute"
START = "a start, with the next 20 seconds"


@dataclass(frozen=True)
class Action:
    """A row with a single sample. It leaves the cluster in its state, so that any selection of rows works."""

    title: str
    run: Callable[[Site], Cost]
    state: State = State.HEALTHY
    includes_idle: bool = False
    """Whether `run` leaves it to the caller to subtract the idle cost of the time that it takes."""


def _write(site: Site, line: str) -> Cost:
    """Run the command, and return the cost on the busiest node until all nodes have applied the change and have reported the result."""
    before = [site.agent_seconds(node) for node in site.nodes]
    began = time.monotonic()
    client = site.command(f"{PATIENTLY} {line}")
    site.wait_applied()
    # Only whole poll intervals have a known idle cost.
    poll = site.scale.poll_seconds
    elapsed = time.monotonic() - began
    time.sleep(math.ceil(elapsed / poll + 0.3) * poll - elapsed)
    return Cost(1000 * client, 1000 * max(site.agent_seconds(node) - start for node, start in zip(site.nodes, before, strict=True)))


def _writing(line: str, state: State = State.HEALTHY) -> Action:
    return Action(line, partial(_write, line=line), state, includes_idle=True)


def _refuse_import(site: Site) -> Cost:
    before = site.agent_seconds(site.first)
    client = site.command(PATIENTLY + " config import {directory}/one-line.txt", (1,), refusal="one-line.txt")
    return Cost(1000 * client, 1000 * (site.agent_seconds(site.first) - before))


def _ask_about_trial(site: Site) -> Cost:
    """Ask for the verdict on a trial. This is no plain read, because an open trial would change the other answers."""
    with site.open_trial() as edit:
        time.sleep(site.scale.poll_seconds / 2)
        no_idle_cost = IdleCost((0.0, 0.0), 1.0)
        samples = [cpu_cost(site, lambda: site.request("GET", f"/v1/trials/{edit}") and None, no_idle_cost) for _ in range(3)]
    return median_cost(samples, ())


def _idle(site: Site) -> Cost:
    before = [site.agent_seconds(node) for node in site.nodes]
    time.sleep(6 * site.scale.poll_seconds)
    return Cost(None, 1000 * (sum(map(site.agent_seconds, site.nodes)) - sum(before)) / len(site.nodes))


def _start(site: Site) -> Cost:
    site.first.stop(seconds=WAIT_SECONDS)
    site.first.start_agent()
    time.sleep(2 * site.scale.poll_seconds)
    return Cost(None, 1000 * site.agent_seconds(site.first))


def _backup(site: Site) -> Cost:
    (site.directory / "backup").unlink(missing_ok=True)
    return Cost(1000 * site.command("backup {directory}/backup"), 0.0)


def _restore(site: Site) -> Cost:
    """Restore the first node. The agent's part is its next start, until it has applied the configuration."""
    _backup(site)
    site.first.stop(seconds=WAIT_SECONDS)
    client = site.command("restore {directory}/backup")
    site.first.start_agent()
    site.wait_applied()
    return Cost(1000 * client, 1000 * site.agent_seconds(site.first))


def _join(site: Site) -> Cost:
    """Add a node. The agent's part is that of the new node, until it has applied the configuration."""
    node = site.newcomer
    node.start_host()
    token = site.first.run("token", "create").stdout.strip()
    client = site.command(f"join {token} --manage", node=node)
    node.start_agent()
    site.wait_applied(node)
    return Cost(1000 * client, 1000 * site.agent_seconds(node))


ACTIONS = (
    _writing(IMPORT, State.EMPTY),
    Action(IDLE, _idle),
    Action(REFUSED_IMPORT, _refuse_import, includes_idle=True),
    _writing("lun add {spare_wwid} --alias spare"),
    _writing("lun set lun-0000 no-path-retry=24"),
    _writing("defaults set polling-interval=4"),
    _writing("lun rescan"),
    Action("GET /v1/trials/{edit}", _ask_about_trial),
    Action(START, _start),
    Action("backup", _backup, State.HISTORY),
    Action("restore", _restore, State.HISTORY),
    Action("join", _join, State.HISTORY),
)

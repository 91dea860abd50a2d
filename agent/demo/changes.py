"""Faults and changes of LUNs in the SAN of a running demo."""

import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from agent.cli.client import AgentClient
from agent.cli.errors import AgentUnreachable
from agent.cli.running_demo import socket_of
from agent.demo.directory import locked
from agent.demo.nodes import START_SECONDS, NotReached, wait_for
from agent.demo.san import SimulatedSan
from store.errors import PathmeshError, UsageError

TAKEOVER_SECONDS = 3.0
"""How long the ports of a failed controller are silent before they move to its partner."""
REFRESH_SECONDS = 10.0
"""How long an agent waits for new polls of all nodes. A response that takes this long may lack one of them."""
_SLOW_REPORTED = "Pathmesh reports paths that have been slow for a minute. Run `pathmesh --demo status --watch` to see it."
_SLOW_UNREPORTED = "Pathmesh will not report this. It compares the paths of a SCSI LUN that carry I/O, and none is slower than another."
_SLOW_ENDS = "A report of slow paths ends after they have been fast for a minute."


def change_san(directory: Path, action: str, parts: Sequence[str]) -> list[str]:
    """Perform an action, wait until the running agents have seen it, and return the lines of the result. Raises PathmeshError."""
    try:
        with locked(directory):
            san = SimulatedSan.load(directory)
            parts = [_spelled_as_known(san, part) for part in parts]
            result = _change(san, action, parts)
            moving = _moving_ports(san, parts) if action in ("fail", "remove") else []
            _pass_phases(replace(SimulatedSan.load(directory), ports_move=not moving), san)
            if moving:
                print(f"moving {', '.join(moving)}", file=sys.stderr, flush=True)
                replace(san, ports_move=False).write()
                time.sleep(TAKEOVER_SECONDS)
            san.write()
        # The agents are asked at the same time, which makes up for the polls in the phases.
        wait_for_new_polls(directory, san.node_names)
        _wait_for_polls(directory, _first_running(san))  # an improvement is reported only after two polls
    except ValueError as error:
        raise UsageError(str(error)) from None
    except (NotReached, OSError) as error:
        raise PathmeshError(str(error)) from None
    return result.splitlines()


def _spelled_as_known(san: SimulatedSan, part: str) -> str:
    """Return a part's name, or several that are joined with `+`, in the case that the SAN uses."""
    names = {name.lower(): name for name in (*san.wiring.parts, *san.node_names, *san.wwids)}
    return "+".join(names.get(name.lower(), name) for name in part.split("+"))


def _pass_phases(san: SimulatedSan, goal: SimulatedSan) -> None:
    """Let the hosts see each phase on the way from the faults of `san` to those of `goal` for one poll. This changes `san`."""
    if not san.has_phases:
        return
    leaving = [part for part in goal.faults if part not in san.faults and part not in san.wwids]
    returning = [part for part, is_removed in san.faults.items() if is_removed and part not in goal.faults]
    steps = {"blocked": leaving, "failed": [part for part in leaving if goal.faults[part]], "scanned": returning, "handled": returning}
    for phase, parts in steps.items():
        if parts:
            san.hold(phase, *parts)
            san.write()
            _wait_for_polls(san.directory, _first_running(san))


def _first_running(san: SimulatedSan) -> str:
    """Return the first node whose agent has not been stopped, or n1 if there is none. An agent removes its socket when it stops."""
    return next((name for name in san.node_names if Path(socket_of(san.directory / name)).exists()), "n1")


def wait_for_new_polls(directory: Path, nodes: Sequence[str]) -> None:
    """Wait until each of these nodes has a new poll of all nodes that it reaches. Raises NotReached."""
    with ThreadPoolExecutor(len(nodes)) as threads:
        list(threads.map(partial(_wait_for_polls, directory), nodes))


def _wait_for_polls(directory: Path, node: str) -> None:
    client = AgentClient(socket_of(directory / node), 2 * REFRESH_SECONDS)
    wait_for(f"{node} sees the change", partial(_refresh, client), START_SECONDS)


def _refresh(client: AgentClient) -> bool:
    """Have an agent fetch a new poll from all nodes. Return True if it has done so, or if it is not running."""
    began = time.monotonic()
    with suppress(AgentUnreachable):
        client.get("/v1/audit", {"refresh": "1"})
    return time.monotonic() - began < REFRESH_SECONDS


def _moving_ports(san: SimulatedSan, failed: Sequence[str]) -> list[str]:
    """Return the descriptions of the ports that move because these parts have failed."""
    moving = []
    for port in san.array_ports:
        if port.moves_to and port.owner in failed and san.wiring.port(port.moves_to).owner not in san.faults:
            moving.append(f"{port.name} to {port.moves_to}")
    return moving


def _change(san: SimulatedSan, action: str, parts: Sequence[str]) -> str:
    """Perform an action and return the text that describes its result. Raises ValueError for an unknown part."""
    if action == "export":
        name = san.export()
        return f"exported {name} with the WWID {san.wwids[name]}"
    if action == "grow":
        return "\n".join(f"{lun} has {san.grow(lun) >> 30} GiB on the array" for lun in parts)
    if action == "unmap":
        for lun in parts:
            san.unmap(lun)
        return f"unmapped {', '.join(parts)}"
    if action == "slow":
        san.slow(*parts)
        return f"slow: {', '.join(san.slowed)}\n{_SLOW_REPORTED if san.has_uneven_latency() else _SLOW_UNREPORTED}"
    if action == "restore":
        return _restore(san, parts)
    san.fail(*parts, vanish=action == "remove")
    return _down_line(san)


def _restore(san: SimulatedSan, parts: Sequence[str]) -> str:
    """End the faults of these parts, and return the text that lists the remaining ones."""
    was_uneven = san.has_uneven_latency()
    san.reset(*parts)
    lines = [_down_line(san)]
    for title, names in (("slow", san.slowed), ("unmapped", san.unmapped)):
        if names:
            lines.append(f"{title}: {', '.join(names)}")
    if was_uneven and not san.has_uneven_latency():
        lines.append(_SLOW_ENDS)
    return "\n".join(lines)


def _down_line(san: SimulatedSan) -> str:
    return f"down: {', '.join(san.faults) or 'nothing'}"

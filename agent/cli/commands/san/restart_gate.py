"""The gate of `pathmesh san ok-to-stop --after`, which opens when a part has restarted.

state      next state  when
not down   down        all links are down
down       returned    all links that worked before are up and have settled
returned   open        immediately, unless the part's ports move to its partner; then only with a check to run, or once an admin
                       has ended a maintenance that was still on after the outage began
any        down        all links are down again, which also cancels that end of the maintenance
"""

import math
from typing import TYPE_CHECKING

from store.errors import abbreviate_list
from store.shell import shell_command

if TYPE_CHECKING:
    from agent.responses.ok_to_stop import RestartJson

_MAX_LINKS_NAMED = 3
_SLACK_SECONDS = 30
"""The time that is added to the age of the outage, because the agent polls all nodes before it compares that age with the links'."""


class RestartGate:
    """The state of the gate. With `has_check`, the caller runs the array's own check before it accepts a yes."""

    def __init__(self, *, has_check: bool) -> None:
        self.is_open = False
        self.is_hopeless = False
        """Whether nothing can show that the part is back, so that waiting is pointless."""
        self._has_check = has_check
        self._ports_move = False
        self._down_at: float | None = None
        self._is_down = False
        self._had_maintenance = False
        """Whether the part was in maintenance at some time since the outage began."""
        self._dead_links: set[str] | None = None
        """The links that were down from the start, and that have not been up since. The restart is not expected to repair them."""

    def observe(self, after: "RestartJson", now: float) -> str:
        """Record the part's state. Return what the gate is waiting for, or an empty text if it is open."""
        self._ports_move = self._ports_move or after["ports_move"]
        waiting_for = self._observe_links(after, now)
        if self._ports_move and not self._has_check:
            maintenance = after["maintenance"]
            self._had_maintenance |= self._down_at is not None and maintenance == "on"
            self.is_hopeless = maintenance != "on" and not self._had_maintenance
            if self.is_hopeless:
                start = _maintenance_command(after, "on")
                waiting_for = f"{_moving_ports(after)}. Add `--check COMMAND`, or run `{start}` before the restart and end it afterwards"
            elif not waiting_for and maintenance != "off":
                end = _maintenance_command(after, "off")
                waiting_for = f"the paths of {after['name']} have returned. When the array reports that it is back, run `{end}`"
        self.is_open = not waiting_for
        return waiting_for

    def notice(self, after: "RestartJson") -> str:
        """Return what the admin must know at the start of the wait, or an empty text."""
        if not self._ports_move:
            return ""
        proof = "the array's check must pass" if self._has_check else f"run `{_maintenance_command(after, 'off')}`"
        return f"{_moving_ports(after)}. After the restart, {proof}"

    def claim(self, now: float) -> dict[str, str]:
        """Return the query parameters that tell the agent what the gate has seen."""
        if not self.is_open or self._down_at is None:
            return {}
        since = math.ceil(now - self._down_at) + _SLACK_SECONDS
        return {"returned": "true", "since": str(since), "verified": "true" if self._ports_move else "false"}

    def _observe_links(self, after: "RestartJson", now: float) -> str:
        name, up, down, unknown = after["name"], set(after["links_up"]), set(after["links_down"]), after["links_unknown"]
        if self._dead_links is None:
            self._dead_links = set(down) if up else set()
        self._dead_links -= up
        if up:
            self._is_down = False
        elif down and not unknown and not self._is_down:
            self._is_down, self._down_at, self._had_maintenance = True, now, False
        missing = down - self._dead_links
        if self._down_at is None:
            return f"{name} has not gone down yet"
        if not up:
            return f"{name} is down"
        back = f"the ports of {name} are back" if self._ports_move else f"{name} is back"
        if missing or unknown:
            return f"{back} on {len(up)} of {len(up) + len(missing) + len(unknown)} links ({_awaited_links(after, missing)})"
        return f"{back}, and its paths are settling" if after["links_unsettled"] else ""


def _awaited_links(after: "RestartJson", down: set[str]) -> str:
    """List the links that have not returned."""
    phrases = []
    for state, links in (("down", down), ("unknown", set(after["links_unknown"]))):
        if links:
            listed = sorted(after["link_names"].get(link, link) for link in links)
            phrases.append(f"{state}: {abbreviate_list(listed, _MAX_LINKS_NAMED)}")
    return "; ".join(phrases)


def _moving_ports(after: "RestartJson") -> str:
    return f"the ports of {after['name']} may move to its partner, so returning paths do not prove that it is back"


def _maintenance_command(after: "RestartJson", state: str) -> str:
    return shell_command("pathmesh", "san", "maintenance", after["id"], state)

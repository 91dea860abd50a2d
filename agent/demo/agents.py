"""The commands' side of stopping and starting the agents of a running demo.

Both actions return only when the running agents have seen the result, so that the user's next command shows it.
"""

from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple

from agent.cli.client import AgentClient
from agent.cli.errors import AgentUnreachable, ApiError
from agent.cli.running_demo import require_nodes, socket_of
from agent.demo.changes import wait_for_new_polls
from agent.demo.control import Action, send_request
from agent.demo.nodes import START_SECONDS, NotReached, wait_for
from store.errors import PathmeshError
from store.replica.auth.members import MemberState

_POLL_SECONDS = 0.1
_AGREEMENT_SECONDS = 60.0
"""How long the agents may take to notice each other. They normally need a few seconds."""


class View(NamedTuple):
    """One agent's view of its cluster: the liveness of each active member, and how many changes the agent has."""

    liveness: Mapping[str, str]
    changes: int


def stop_agents(directory: Path, names: Sequence[str]) -> list[str]:
    """Stop the agents of these nodes, and return the lines of the result. Raises PathmeshError."""
    return _change_agents(directory, "stop", names, done="stopped", unchanged="already stopped")


def start_agents(directory: Path, names: Sequence[str]) -> list[str]:
    """Start the agents of these nodes, and return the lines of the result. Raises PathmeshError."""
    return _change_agents(directory, "start", names, done="started", unchanged="already running")


def _change_agents(directory: Path, action: Action, names: Sequence[str], *, done: str, unchanged: str) -> list[str]:
    require_nodes(directory, names)
    changed = send_request(directory, action, names).changed
    try:
        if action == "start":
            for name in names:
                wait_for(f"the agent of {name} answers", partial(_has_started, directory, name), START_SECONDS, _POLL_SECONDS)
        wait_for("the running agents notice the change", partial(_have_noticed, directory), _AGREEMENT_SECONDS, _POLL_SECONDS)
        if action == "start" and changed:
            wait_for_new_polls(directory, changed)
    except NotReached as error:
        raise PathmeshError(str(error), hint=f"See the agents' logs in {directory}/NODE/agent.log") from None
    others = [name for name in dict.fromkeys(names) if name not in changed]
    return [f"{title}: {', '.join(nodes)}" for title, nodes in ((done, changed), (unchanged, others)) if nodes]


def _has_started(directory: Path, name: str) -> bool:
    """Return whether an agent answers. Raises PathmeshError if it has exited."""
    if name not in send_request(directory, "list").running:
        raise PathmeshError(f"the agent of {name} has exited", hint=f"See {directory / name}/agent.log for the cause")
    try:
        _client(directory, name).get("/v1/members")
    except AgentUnreachable:
        return False
    return True


def _have_noticed(directory: Path) -> bool:
    try:
        views = {name: _view_of(directory, name) for name in send_request(directory, "list").running}
    except ApiError:
        return False
    except AgentUnreachable:
        send_request(directory, "list")  # raises if the demo has ended, and not only this agent
        return False
    return views_agree(views)


def views_agree(views: Mapping[str, View]) -> bool:
    """Return whether the running agents see the stopped nodes offline, and each other online and with the same changes."""
    for name, view in views.items():
        if name not in view.liveness:
            continue  # the node has left the cluster
        for peer, liveness in view.liveness.items():
            if peer not in views:
                if liveness != "offline":
                    return False
                continue
            # A node that was removed while it was stopped still lists its former peers, which ignore it.
            is_mutual = name in views[peer].liveness and peer in views[peer].liveness
            if is_mutual and (liveness != "online" or view.changes != views[peer].changes):
                return False
    return True


def _view_of(directory: Path, name: str) -> View:
    client = _client(directory, name)
    members = client.get("/v1/members")["members"]
    liveness = {member["name"]: member["liveness"] for member in members if member["state"] == MemberState.JOINED}
    return View(liveness, client.get("/v1/status/grouped")["config"]["edits"])


def _client(directory: Path, name: str) -> AgentClient:
    return AgentClient(socket_of(directory / name), START_SECONDS)

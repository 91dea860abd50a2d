"""The sequence of steps that `init` and `join` share. All checks that can fail run before anything is written."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from agent.cli.base import Misuse
from agent.cli.console import Console
from agent.cli.setup import service
from agent.cli.setup.address import choose, is_open
from agent.cli.setup.maps import outlook
from agent.cli.setup.terminal import opened
from agent.settings import file
from agent.settings.append import adding
from agent.settings.file import Settings


def set_up(
    console: Console, settings: Settings, create: Callable[[Settings], str], *, token: str | None, address: str | None, start: bool | None
) -> None:
    """Create the node by calling `create`, which returns the message to show, and optionally start its agent.

    `token` is None for a new cluster. If `start` is None, the user is asked.
    """
    if start and (blocker := service.hindrance(settings)):
        raise Misuse(f"--start cannot be done: {blocker}; leave it out, and start the agent yourself")
    with opened(input_taken=token is not None) as terminal:
        added: dict[str, Any] = {}
        if address is not None or is_open(settings.gossip):
            from agent.statedir.bootstrap import check_new

            check_new(settings, token)  # fail before prompting the user
            added = choose(settings.gossip, address, terminal)
        path = settings.source or file.DEFAULT_PATH
        with adding(path, "gossip", added):
            message = create(replace(settings, gossip=replace(settings.gossip, **added)))
        console.say(message if start else f"{message}; now start the agent: {service.COMMAND}")
        for name, value in added.items():
            console.say(f"written to {path}: gossip.{name} = {value}")
        if not console.quiet:
            for line in outlook(settings.multipath, joined=token is not None):
                console.say(line)
            if start is None and terminal is not None:
                start = service.offer(settings, terminal)
    if start:
        service.start()
        console.say("the agent runs, and starts with the host; see `pathmesh status`")

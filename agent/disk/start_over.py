"""The commands with which an admin gives a host a new identity, as hints show them."""

import shlex

from agent.settings.file import NodeSettings


def set_aside(node: NodeSettings) -> str:
    """Return a shell command, in backticks, that stops the agent and moves the node's state and keys into a new directory."""
    places = shlex.join(str(path) for path in (node.state_dir, node.keys_dir) if path.exists())
    return f'`systemctl stop pathmesh && mv {places} "$(mktemp -d ~/pathmesh-old.XXXXXX)"`'


def join_again(node: NodeSettings, name: str | None) -> str:
    """Return the steps that let this host join again. If `name` is None, the admin has to choose another name."""
    join = f"`pathmesh join - --name {shlex.quote(name)}`" if name else "`pathmesh join -` with another name in `--name`"
    return f"run {set_aside(node)} on this host, then {join}, and paste a token from `pathmesh token create` on an admin node"

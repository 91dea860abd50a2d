"""Shell commands, for use in hints, with which an admin gives a host a new identity."""

import shlex

from agent.settings.schema import NodeSettings


def set_aside_command(node: NodeSettings) -> str:
    """Return a shell command, in backticks, that stops the agent and moves the node's state and keys into a new directory."""
    directories = shlex.join(str(path) for path in (node.state_dir, node.keys_dir) if path.exists())
    return f'`systemctl stop pathmesh && mv {directories} "$(mktemp -d ~/pathmesh-old.XXXXXX)"`'


def rejoin_steps(node: NodeSettings, name: str, *, rename: bool = False) -> str:
    """Return the steps that let this host join again. With `rename`, the admin has to choose another name."""
    join = "`pathmesh join -` with another name in `--name`" if rename else f"`pathmesh join - --name {shlex.quote(name)}`"
    return (
        f"run {set_aside_command(node)} on {name} (this host), then {join}, and paste a token from `pathmesh token create` on an admin node"
    )

"""From a word that is no command to the commands that were probably meant. None of them is run."""

from collections.abc import Iterator
from difflib import get_close_matches

import click

_ALIKE = (
    ("ls", "list"),
    ("show", "get", "info", "describe", "inspect", "view", "cat", "print"),
    ("rm", "remove", "delete", "del", "destroy", "retire", "revoke", "clear"),
    ("add", "create", "new"),
    ("set", "edit", "change", "modify", "update", "rename"),
    ("revert", "undo", "rollback"),
    ("scan", "discover"),
    ("accept", "ack", "acknowledge"),
)
"""Verbs that other programs have for one thing."""

_ELSEWHERE = {
    **{verb: f"systemctl {verb} pathmesh" for verb in ("start", "stop", "restart", "enable", "disable")},
    **dict.fromkeys(("log", "logs"), "journalctl -u pathmesh"),
    **dict.fromkeys(("reload", "reconfigure", "sync"), "pathmesh apply --now"),
    **dict.fromkeys(("health", "cluster status", "node status", "lun status"), "pathmesh status"),
    **dict.fromkeys(("top", "watch", "monitor"), "pathmesh status --watch"),
    **dict.fromkeys(("paths", "topology", "lun paths"), "pathmesh node maps"),
    **dict.fromkeys(("prometheus", "exporter", "stats"), "pathmesh metrics"),
    **dict.fromkeys(("nagios", "icinga"), "pathmesh check"),
    **dict.fromkeys(("web", "ui", "gui"), "pathmesh web-login"),
    **dict.fromkeys(("node add", "member add"), "pathmesh token create"),
    **dict.fromkeys(("setup", "cluster add"), "pathmesh init"),
    "version": "pathmesh --version",
    "config log": "pathmesh config history",
    "node rm": "pathmesh member retire",
    "node show": "pathmesh status --node NODE",
    "storage show": "pathmesh storage status",
    "storage unset": "pathmesh storage set ID --delete OPTION",
    "defaults rm": "pathmesh defaults unset",
    "lun disable": "pathmesh lun set LUN disable=1",
    "lun enable": "pathmesh lun unset LUN disable",
}
"""By group and word; the first of verbs that are alike stands for all."""


def meant(ctx: click.Context, word: str) -> list[str]:
    """What `word` may stand for in the group of `ctx`: commands of that group by their names, others as whole command lines."""
    word = word.lower()
    own = _names(ctx, ctx.command)
    alike = next((verbs for verbs in _ALIKE if word in verbs), (word,))
    if word == "help":
        return [f"{ctx.command_path} --help"]
    if place := _ELSEWHERE.get(alike[0] if ctx.parent is None else f"{ctx.command.name} {alike[0]}"):
        return [place]
    if found := [name for name in own if name in alike]:
        return found
    if alike[0] in ("ls", "show") and (found := [name for name in own if name in ("ls", "show")]):
        return found
    if ctx.parent is not None and len(alike) > 1:  # such a verb of another group acts on something else
        return []
    return list(_anywhere(ctx, word)) or list(_anywhere(ctx, alike[0])) or get_close_matches(word, own)


def _anywhere(ctx: click.Context, verb: str) -> Iterator[str]:
    root = ctx.find_root().command
    assert isinstance(root, click.Group)
    for name in root.list_commands(ctx):
        if name == verb:
            yield f"pathmesh {name}"
        elif verb in _names(ctx, root.get_command(ctx, name)):
            yield f"pathmesh {name} {verb}"


def _names(ctx: click.Context, command: click.Command | None) -> list[str]:
    return command.list_commands(ctx) if isinstance(command, click.Group) else []

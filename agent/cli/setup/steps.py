"""The sequence of steps that `init` and `join` share. All checks that can fail run before anything is written."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

from agent.base.settings import file
from agent.base.settings.advertised import OwnAddress
from agent.base.settings.append import adding_settings, names_in_table
from agent.base.settings.schema import Settings
from agent.cli.base import CliUsageError
from agent.cli.setup import service
from agent.cli.setup.address import choose_address, needs_settings
from agent.cli.setup.maps import preview_map_changes
from agent.cli.setup.mode import HOW_TO_MANAGE, choose_mode, save_mode
from agent.cli.setup.terminal import open_terminal
from agent.cli.terminal.console import Console
from store.errors import PathmeshError
from store.wording import without_full_stop


def set_up_node(
    console: Console,
    settings: Settings,
    create: Callable[[Settings], str],
    *,
    token: str | None,
    address: str | None,
    start: bool | None,
    monitor: bool | None,
) -> None:
    """Create the node by calling `create`, which returns the message to show, and optionally start its agent.

    `token` is None for a new cluster. If `start` is None, the user is asked. If `monitor` is None, the mode is chosen automatically.
    """
    if start and (blocker := service.start_blocker(settings)):
        advice = service.missing_unit_hint() or "Omit the option and start the agent manually"
        raise CliUsageError(f"cannot use --start: {without_full_stop(blocker)}. {advice}")
    choice = choose_mode(settings, monitor)
    new_mode = choice.mode == "monitor" and settings.multipath.mode is None  # written, so that the admin finds the line to change
    settings = settings.with_mode(choice.mode)
    with open_terminal(stdin_used=token is not None) as terminal:
        added: dict[str, Any] = {}
        path = settings.source or file.DEFAULT_PATH
        in_file = names_in_table(path, "gossip")
        needs_address = address is not None or needs_settings(settings.gossip, in_file)
        if needs_address or new_mode:
            from agent.base.statedir.bootstrap import check_not_set_up

            check_not_set_up(settings, token)  # fail before prompting the user or changing the settings
        if needs_address:
            added = choose_address(settings.gossip, in_file, address, terminal)
        message = _create_with_settings(create, settings, path, added, new_mode=new_mode)
        console.info(message if start else f"{message}. Start the agent with `{service.ENABLE_COMMAND}`.")
        if not start and (hint := service.missing_unit_hint()):
            console.info(f"{hint}.")
        _report_address(console, settings, path, added)
        if new_mode:
            console.info(f"Saved in {path}: multipath.mode = {choice.mode}")
        if choice.reason:
            console.info(f"{choice.reason} {HOW_TO_MANAGE}.")
        if not console.quiet:
            for line in preview_map_changes(settings.multipath, joined=token is not None):
                console.info(line)
            if start is None and terminal is not None:
                start = service.confirm_start(settings, terminal)
    if start:
        service.start_unit()
        console.info("The agent is running and starts at boot. Run `pathmesh status` to check the cluster.")


def _report_address(console: Console, settings: Settings, path: Path, added: dict[str, Any]) -> None:
    for name, value in added.items():
        console.info(f"Saved in {path}: gossip.{name} = {value}")
    if warning := OwnAddress(replace(settings.gossip, **added)).loopback_warning():
        console.warn(warning)


def _create_with_settings(
    create: Callable[[Settings], str], settings: Settings, path: Path, gossip: dict[str, Any], *, new_mode: bool
) -> str:
    """Save the mode and the added `gossip` settings in `path`, and create the node. Return the message of `create`."""
    restore_settings = save_mode(path, "monitor") if new_mode else None
    message = ""
    try:
        with adding_settings(path, "gossip", gossip):
            message = create(replace(settings, gossip=replace(settings.gossip, **gossip)))
    except PathmeshError:
        # A node that has been created must keep its mode, even if the other settings could not be saved.
        if restore_settings is not None and not message:
            restore_settings()
        raise
    return message

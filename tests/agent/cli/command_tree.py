"""A walk over all commands."""

import click

from agent.cli.root import root


def all_commands() -> list[tuple[str, click.Command]]:
    """Return every command and group with its path."""
    found: list[tuple[str, click.Command]] = []

    def walk(context: click.Context, command: click.Command) -> None:
        found.append((context.command_path, command))
        if isinstance(command, click.Group):
            for name in command.list_commands(context):
                child = command.get_command(context, name)
                assert child is not None
                walk(click.Context(child, context, name), child)

    walk(click.Context(root, info_name="pathmesh"), root)
    return found

"""The `pathmesh dump` command, which prints the agent's whole state as one JSON document."""

import click

from agent.cli.base import CliUsageError, Command
from agent.cli.client import Response
from agent.cli.console import Console
from agent.cli.errors import ApiError

DUMP_TIMEOUT_SECONDS = 120.0


@click.command(cls=Command)
@click.option("--section", "sections", multiple=True, metavar="S", help="Only this top-level part; may be repeated.")
@click.pass_obj
def dump(console: Console, sections: tuple[str, ...]) -> None:
    """Write everything that the agent knows as one JSON document, for scripts and support.

    It has status, configuration, maps, storages, events, history, rollout, reach, findings and versions, and no key, token or password.

    \b
    Examples:
      pathmesh dump > support.json
      pathmesh dump --section status --section members
    """
    response = _fetch_dump(console, ",".join(sections) if sections else "all")
    if not sections:
        console.json_bytes(response)
        return
    body = response.json()
    unknown = [section for section in sections if section not in body]
    if unknown:
        raise CliUsageError(f"no section {unknown[0]!r} in the dump: it has {', '.join(sorted(body))}")
    console.json({section: body[section] for section in (*sections, "unavailable") if section in body})


def _fetch_dump(console: Console, sections: str) -> Response:
    """Request these sections. An older agent rejects the `sections` parameter and is asked for its default dump instead."""
    client = console.client(DUMP_TIMEOUT_SECONDS)
    try:
        return client.request("GET", "/v1/dump", query={"sections": sections})
    except ApiError as error:
        if error.code == "not-found":
            raise CliUsageError(error.message) from None
        if error.code != "malformed":
            raise
    console.info("the agent is older than this command, and its dump has fewer sections: restart it to get all")
    return client.request("GET", "/v1/dump")

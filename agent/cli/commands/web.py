"""The `pathmesh web-login` and `web-sessions` commands, which create one-time links to the web page and manage its sessions."""

from typing import TYPE_CHECKING

import click

from agent.cli.base import CliUsageError, Command
from agent.cli.client import percent_encode
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import FormattedValue, format_value
from store.shell import shell_command

if TYPE_CHECKING:
    from agent.responses.service import EndedSessionsJson, WebLinkJson, WebSessionsJson

WEB_SESSIONS_ROUTE = "/v1/web/sessions"
FIRST_UNPRIVILEGED_PORT = 1024
"""Only root may listen on lower ports. That also applies to the user's end of an SSH tunnel."""
TUNNEL_PORT = 7980


@click.command("web-login", cls=Command)
@click.option("--local", is_flag=True, help="Print the link for the loopback address or an SSH tunnel, even if web.public_url is set.")
@click.pass_obj
def web_login(console: Console, local: bool) -> None:
    """Print a one-time login link for this node's web page.

    Anyone who opens the link first is logged in as you, until they log out or the session ends.

    If web.public_url is set, the link uses that address. Otherwise, use an SSH tunnel to open the page from another machine. The link
    works unchanged if the tunnel uses the same local port. If not, change the port in the link.
    """
    body: WebLinkJson = console.client().request("POST", "/v1/web/links").json()
    if local:
        body["url"] = body["local_url"]
    if console.output == "json":
        console.json(body)
        return
    url = body["url"]
    if console.output == "tsv":
        console.table(("url", "expires_seconds"), [[url, str(body["expires_seconds"])]])
        return
    console.lines([url])
    console.info(f"The link works once and expires in {int(body['expires_seconds']) // 60} minutes.")
    if url.startswith("https://"):
        console.info("To log in without the proxy, run `pathmesh web-login --local`.")
        return
    address = url.removeprefix("http://").partition("/")[0]
    port = int(address.rpartition(":")[2])
    node = console.get("/v1/whoami")["node"]
    if port >= FIRST_UNPRIVILEGED_PORT:
        console.info(f"On another machine, first open a tunnel: {shell_command('ssh', '-L', f'{port}:{address}', node)}")
    else:
        console.info(f"On another machine, first open a tunnel: {shell_command('ssh', '-L', f'{TUNNEL_PORT}:{address}', node)}")
        console.info(f"Then replace port {port} in the link with {TUNNEL_PORT}.")


@click.command("web-sessions", cls=Command)
@click.option("--end", "label", metavar="LABEL", help="End the session with this label.")
@click.option("--end-all", is_flag=True, help="End all sessions and invalidate unused login links.")
@click.pass_obj
def web_sessions(console: Console, label: str | None, end_all: bool) -> None:
    """List or end the sessions of this node's web page.

    \b
    Example:
      pathmesh web-sessions --end 3f9a02c1
    """
    if label is not None and end_all:
        raise CliUsageError("--end and --end-all cannot be combined")
    client = console.client()
    if end_all:
        body: WebSessionsJson | EndedSessionsJson = client.request("DELETE", WEB_SESSIONS_ROUTE).json()
    elif label is not None:
        body = client.request("DELETE", f"{WEB_SESSIONS_ROUTE}/{percent_encode(label)}").json()
    else:
        body = client.get(WEB_SESSIONS_ROUTE)
    if console.output == "json":
        console.json(body)
        return
    if "ended" in body:
        for entry in body["ended"]:
            console.info(f"session {entry['label']} of {entry['user']} has ended")
        if not body["ended"]:
            console.info("no session was open")
        return
    names = ("label", "user", "began", "expires")
    rows = [[format_value(entry.get(name)) for name in names] for entry in body["sessions"]]
    console.table(("LABEL", "USER", FormattedValue("STARTED", "began"), "EXPIRES"), rows, empty="no web sessions")

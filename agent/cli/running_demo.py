"""Discovery of the running demo, and the rules that the option --demo and the command `demo on` share.

A demo that is ready has a socket bound in its directory. The kernel lists bound sockets, so the demo needs no file elsewhere, and a
demo that was killed leaves no stale entry.
"""

import hashlib
import os
import re
import socket
from collections.abc import Iterable
from pathlib import Path

import click
from click.core import ParameterSource

from agent.base.settings.value_types import UNIX_PATH_BYTES
from agent.cli.client import AgentClient
from agent.cli.errors import AgentUnreachable
from store.errors import UsageError, quote_for_message
from store.shell import shell_command
from store.wording import uncapitalized

MARKER = "pathmesh-demo.sock"
DIRECTORY_VARIABLE = "PATHMESH_DEMO_DIR"
SETUP_COMMANDS = frozenset({"agent", "init", "join", "restore", "simulate-host"})
"""These could connect a node of the demo to a real cluster, or leave a process that the demo does not stop."""
_LONGEST_SOCKET = "n32/run/pathmesh.sock"
_PROGRAM = re.compile(r"(?<![^\s`'>])pathmesh(?= (?!demo\b)[a-z]|$)")
_PLACE = re.compile(
    r"[^`\n]*` \(?(?:on (?P<node>n[0-9]+)(?!(?:,| and| or) n?[0-9])|on n[0-9]+|there|on that node|on another (?:admin )?node)\b"
)
"""The rest of a quoted command, if the text then says on which node to run it. `node` is set if that is a single node."""
_REPEATED_NODE = re.compile(r"(`pathmesh\sdemo\son\s(n[0-9]+)\s[^`&|\n]*`) (?:\(on \2\)|on \2\b(?!(?:,| and| or) n?[0-9]))")
"""A quoted command of the demo, and the words after it that only name its node again."""


def find_demo(directory: Path | None = None) -> Path:
    """Return the directory of this user's running demo. Raises `AgentUnreachable` unless there is exactly one."""
    chosen = directory or os.environ.get(DIRECTORY_VARIABLE)
    candidates = {short_path(Path(os.path.realpath(path))) for path in ([chosen] if chosen else _marked_directories())}
    running = sorted(filter(is_own_demo, candidates))
    if not running:
        where = f" in {chosen}" if chosen else ""
        hint = "Run `pathmesh demo` in another terminal, as the same user, and wait until it reports that it is running"
        raise AgentUnreachable(f"no demo is running{where}", hint=hint)
    if len(running) > 1:
        hint = f"Set {DIRECTORY_VARIABLE} to one of these directories"
        raise AgentUnreachable(f"several demos are running: {', '.join(map(str, running))}", hint=hint)
    return running[0]


def with_demo_hint(hint: str) -> str:
    """Return the hint for a missing agent. If this user's demo is running, the command was probably meant for it."""
    try:
        find_demo()
    except AgentUnreachable:
        return hint
    return f"A demo is running. To ask it, add --demo. If you meant this host, {uncapitalized(hint)}"


def short_path(directory: Path) -> Path:
    """Return the path by which a demo uses a resolved directory: the directory itself, or a link if it is too deep for sockets.

    The link exists while the demo runs. It is not in TMPDIR, which may be deep too, and may differ between two terminals.
    """
    if len(bytes(directory / _LONGEST_SOCKET)) <= UNIX_PATH_BYTES:
        return directory
    digest = hashlib.sha256(bytes(directory)).hexdigest()[:16]
    return Path(f"/tmp/pathmesh-demo-{os.geteuid()}-{digest}")


def _marked_directories() -> list[str]:
    try:
        table = os.fsdecode(Path("/proc/net/unix").read_bytes())
    except OSError as error:
        raise AgentUnreachable(f"/proc/net/unix: {error.strerror}", hint=f"Set {DIRECTORY_VARIABLE} to the demo's directory") from None
    return re.findall(rf"(?m)^(?:\S+ +){{7}}(/.*)/{re.escape(MARKER)}$", table)


def is_own_demo(directory: Path) -> bool:
    """Return whether this user runs a demo there. Another user's directory could contain a link to the real agent's socket."""
    try:
        marker = directory / MARKER
        if {directory.lstat().st_uid, marker.lstat().st_uid} != {os.geteuid()}:
            return False
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as probe:
            probe.connect(str(marker))
    except OSError:
        return False
    return True


def require_nodes(directory: Path, names: Iterable[str]) -> None:
    """Raise `UsageError` unless the demo in a directory has all of these nodes."""
    nodes = sorted((file.parent.name for file in directory.glob("n*/pathmesh.toml")), key=lambda name: (len(name), name))
    for name in names:
        if name not in nodes:
            raise UsageError(f"the demo has no node {quote_for_message(name)}", code="not-found", hint=f"Use one of {', '.join(nodes)}")


def socket_of(node_directory: Path) -> str:
    """Return the path of the socket of a demo's node."""
    return f"{node_directory}/run/pathmesh.sock"


def with_demo_commands(text: str, asked_node: str | None) -> str:
    """Rewrite each command in a text for the node that the text names, or else for the node that was asked (None for --demo)."""

    def program(match: re.Match[str]) -> str:
        place = _PLACE.match(text, match.end())
        node = (place["node"] or "NODE") if place else asked_node
        return shell_command("pathmesh", "demo", "on", node) if node else "pathmesh --demo"

    return _REPEATED_NODE.sub(r"\1", _PROGRAM.sub(program, text))


class DemoClient(AgentClient):
    """A client for an agent of the demo. Its errors do not send the user to systemd, which controls the real agent."""

    def _connect_error(self, error: OSError | ValueError) -> AgentUnreachable:
        if not isinstance(error, FileNotFoundError | ConnectionRefusedError):
            return super()._connect_error(error)
        node = Path(self.path).parents[1].name
        start = shell_command("pathmesh", "demo", "start", node)
        hint = f"Start it with `{start}`, or ask another node with `pathmesh demo on NODE COMMAND`"
        return AgentUnreachable(f"node {node} of the demo is stopped", hint=hint)


def demo_refusal(ctx: click.Context, *, is_demo_on: bool) -> str:
    """Return why this command line cannot be used with --demo or `demo on`, or an empty string."""
    selector = "`pathmesh demo on`" if is_demo_on else "--demo"
    command = ctx.find_root().invoked_subcommand
    if command in SETUP_COMMANDS:
        return f"{selector} cannot be used with {command}, because the demo sets up its own nodes"
    if ctx.command.name == "install-nvme-unit":
        return f"{selector} cannot be used with {ctx.command.name}, which changes the real host. The demo needs no unit"
    if command == "demo" and is_demo_on:
        return f"{selector} cannot be used with demo, whose commands do not run on a node"
    if option := target_option(ctx):
        return f"{selector} cannot be used with {option}"
    return ""


def target_option(ctx: click.Context) -> str:
    """Return --socket or --config if the command line has one of them, or else an empty string."""
    level: click.Context | None = ctx
    while level is not None:
        for option in ("socket", "config"):
            if level.get_parameter_source(option) is ParameterSource.COMMANDLINE:
                return f"--{option}"
        level = level.parent
    return ""

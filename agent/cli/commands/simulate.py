"""The `pathmesh simulate-host` command, which runs a simulated multipathd for demonstrations and tests."""

from pathlib import Path

import click

from agent.cli.base import Command
from agent.cli.terminal.console import Console


@click.command(cls=Command)
@click.option("--socket", "address", required=True, metavar="PATH", help="Listen on this socket. Use @NAME for an abstract socket.")
@click.option(
    "--etc-dir", required=True, metavar="DIR", type=click.Path(path_type=Path), help="Use this directory in place of /etc/multipath."
)
@click.option(
    "--luns", required=True, metavar="FILE", type=click.Path(path_type=Path), help="The TOML file that describes the host's LUNs."
)
@click.option(
    "--program",
    metavar="FILE",
    type=click.Path(path_type=Path),
    help="Create this file as a placeholder for the multipathd executable, and remove it on exit.",
)
@click.pass_obj
def simulate_host(console: Console, address: str, etc_dir: Path, luns: Path, program: Path | None) -> None:
    """Simulate a host with multipathd, for tests and demos.

    The simulator runs until it receives SIGTERM or you press Ctrl-C.

    \b
    Example:
      pathmesh simulate-host --socket /tmp/h1/multipathd.sock --etc-dir /tmp/h1/etc --luns /tmp/h1/luns.toml
    """
    import asyncio
    import contextlib
    import signal

    from apply.simulated.server import serve_simulated_host

    async def run() -> None:
        serving = asyncio.ensure_future(
            serve_simulated_host(address, etc_dir, luns, program, ready=lambda: console.info(f"ready at {address}"))
        )
        loop = asyncio.get_running_loop()
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, serving.cancel)
        with contextlib.suppress(asyncio.CancelledError):
            await serving

    asyncio.run(run())

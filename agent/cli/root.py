"""The root command: the table of all commands by section, and the global options."""

import click

from agent.cli.base import RootGroup, global_options, show_full_help

COMMAND_SECTIONS = {
    "Status and monitoring": {
        "status": "agent.cli.commands.status:status",
        "audit": "agent.cli.commands.audit.group:audit",
        "accept": "agent.cli.commands.accept:accept",
        "explain": "agent.cli.commands.explain:explain",
        "check": "agent.cli.commands.check:check",
        "metrics": "agent.cli.commands.metrics:metrics",
        "matrix": "agent.cli.commands.matrix:matrix",
        "guest": "agent.cli.commands.guest:guest",
        "node": "agent.cli.commands.nodes:node",
        "san": "agent.cli.commands.san.group:san",
        "incidents": "agent.cli.commands.incidents.commands:incidents",
        "events": "agent.cli.commands.events:events",
        "dump": "agent.cli.commands.dump:dump",
    },
    "Configuration": {
        "lun": "agent.cli.commands.lun:lun",
        "task": "agent.cli.commands.tasks.group:task",
        "defaults": "agent.cli.commands.defaults:defaults",
        "storage": "agent.cli.commands.storage:storage",
        "overrides": "agent.cli.commands.overrides:overrides",
        "config": "agent.cli.commands.config:config",
        "conflicts": "agent.cli.commands.conflicts:conflicts",
        "resolve": "agent.cli.commands.conflicts:resolve",
    },
    "This node": {
        "render": "agent.cli.commands.host:render",
        "apply": "agent.cli.commands.host:apply",
        "agent": "agent.cli.commands.node_setup:agent",
        "settings": "agent.cli.commands.node_setup:settings",
        "doctor": "agent.cli.commands.doctor:doctor",
        "backup": "agent.cli.commands.backup:backup",
        "restore": "agent.cli.commands.backup:restore",
        "alerts": "agent.cli.commands.alerts:alerts",
        "web-login": "agent.cli.commands.web:web_login",
        "web-sessions": "agent.cli.commands.web:web_sessions",
    },
    "Cluster": {
        "init": "agent.cli.commands.node_setup:init",
        "join": "agent.cli.commands.node_setup:join",
        "token": "agent.cli.commands.membership:token",
        "key": "agent.cli.commands.keys:key",
        "leave": "agent.cli.commands.membership:leave",
        "cluster": "agent.cli.commands.membership:cluster",
    },
    "Tools": {
        "demo": "agent.demo.command:demo",
        "simulate-host": "agent.cli.commands.simulate:simulate_host",
        "record": "agent.cli.commands.dump:record",
    },
}

EVERYDAY_COMMANDS = frozenset(
    {"status", "check", "audit", "accept", "explain", "guest", "matrix", "node", "san", "incidents", "dump"}
    | {"lun", "defaults", "storage", "config", "conflicts", "resolve"}
    | {"doctor", "backup", "web-login"}
    | {"init", "join", "token", "demo"}
)
"""The commands that `pathmesh --help` lists. `--help-all` lists all commands."""


def _show_version(ctx: click.Context, param: click.Parameter | None, value: bool) -> None:
    if not value or ctx.resilient_parsing:
        return
    from platform import python_version

    from agent import __version__
    from agent.base.standalone import standalone_kind

    version = f"pathmesh {__version__}"
    if kind := standalone_kind():
        version += f" (standalone {kind}, with Python {python_version()})"
    click.echo(version)
    ctx.exit()


class _Program(RootGroup):
    """The root group, which reports an invalid option before `check` in the same way as one after it."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        words = list(args)
        try:
            return super().parse_args(ctx, args)
        except click.UsageError as error:
            if next((word for word in words if word in self.import_paths), None) != "check":
                raise
            from agent.cli.commands.check import exit_on_usage_error

            exit_on_usage_error(ctx, error, words)

    def resolve_command(self, ctx: click.Context, args: list[str]) -> tuple[str | None, click.Command | None, list[str]]:
        _show_version(ctx, None, args[0] == "version")
        return super().resolve_command(ctx, args)


root = _Program(
    name="pathmesh",
    sections=COMMAND_SECTIONS,
    everyday=EVERYDAY_COMMANDS,
    params=[
        *global_options(environment=True),
        click.Option(
            ["--version"],
            is_flag=True,
            is_eager=True,
            expose_value=False,
            callback=_show_version,
            help="Show the version and exit.",
        ),
        click.Option(
            ["--help-all"],
            is_flag=True,
            is_eager=True,
            expose_value=False,
            callback=show_full_help,
            help="Show this message with all commands and exit.",
        ),
    ],
    context_settings={
        "help_option_names": ["-h", "--help"],
        "token_normalize_func": lambda token: token.replace("_", "-"),
        "max_content_width": 120,
    },
    no_args_is_help=True,
    help="""Pathmesh keeps one multipath configuration and one view of storage health on all Linux hosts of a cluster.
    Its agents gossip both over ZeroMQ, without a leader or a central store.

    \b
    pathmesh audit --local             Check failover and reboot, without an agent.
    pathmesh status                    Show what has failed, and for which guests.
    pathmesh incidents                 List past outages.
    pathmesh san ok-to-stop PART       Check whether a part of the SAN can stop.
    pathmesh lun add WWID --alias A    Add a LUN as /dev/mapper/A.
    pathmesh COMMAND --help            Show a command's options and examples.

    Most commands connect to the agent on this node through its local socket. Results are written to standard output, and messages to
    standard error.

    Exit status: 0 success, 1 failure, 2 usage error, 3 agent not reachable, 4 conflict. `check` uses the Nagios exit statuses instead.
    """,
)

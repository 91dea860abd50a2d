"""Base classes for all click commands: global options in any position, lazy loading of commands, and usage errors."""

import inspect
import os
import re
import sys
from collections.abc import Collection, Mapping, Sequence
from importlib import import_module
from typing import Any, NoReturn

import click

from agent.cli.errors import EXIT_FAILED, EXIT_USAGE
from agent.cli.param_types import Duration, with_bare_values
from agent.cli.process import EXIT_INTERRUPTED, run_command
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import printable_line
from store.errors import PathmeshError, quote_for_message, redact_tokens
from store.text_decoding import escape_undecoded_bytes
from store.wording import uncapitalized, without_full_stop

COMPLETE_ENV_VAR = "_PATHMESH_COMPLETE"
_HELP_ALL = "pathmesh.help_all"
"""The key in `Context.meta` that makes the root command's help list all commands."""
_WORDS = "pathmesh.words"
"""The key in `Context.meta` for the arguments of the command that was parsed last."""
_LONG_VERBS = {"list": "ls", "remove": "rm"}
MAX_ARGUMENT_CHARS = 4096
"""The agent's limit `parameter_chars`, which is also the kernel's limit for a path."""
_LONG_TEXTS = frozenset({"token", "check", "words"})
"""The parameters that may be longer: a pasted token, and other command lines."""
_ASSIGNMENTS = frozenset({"options", "more"})
"""The parameters of the form OPTION=VALUE. Their values may be longer too."""
_LONG_WORD = re.compile(r"(?<!\S)(\S{60})\S{400,}(\S{20})")


def global_options(*, environment: bool) -> list[click.Option]:
    """Return the options that every command accepts. Only the root command reads their environment variables (`environment`)."""

    def option(names: Sequence[str], attribute: str, help: str, *, const: object = None, **kwargs: Any) -> click.Option:
        """Return an option that, if it is given, sets an attribute of the `Console` to `const` or, by default, to its value."""

        def store(ctx: click.Context, param: click.Parameter, value: Any) -> None:
            console = ctx.ensure_object(Console)
            if value is None or value is False:
                return
            if attribute == "output":
                console.csv = value == "csv"
                value = "tsv" if console.csv else value
            setattr(console, attribute, value if const is None else const)

        if not environment:
            kwargs.pop("envvar", None)
        return click.Option(names, expose_value=False, callback=store, help=help, default=None, **kwargs)

    positive = Duration(fractions=True)
    return [
        option(["--socket"], "socket", "Connect to the agent at this socket.", metavar="PATH", envvar="PATHMESH_SOCKET"),
        option(["--config"], "config", "Use this settings file.", metavar="FILE", envvar="PATHMESH_CONFIG"),
        option(["--demo"], "demo", "Connect to the running demo.", is_flag=True),
        option(
            ["-o", "--output"],
            "output",
            "Print results as a table, as JSON, as TSV for scripts, or as CSV for spreadsheets.",
            type=click.Choice(["table", "json", "tsv", "csv"]),
        ),
        option(["--json"], "output", "Short for --output json.", const="json", is_flag=True),
        option(["--no-color"], "color", "Disable colours. You can also set NO_COLOR.", const=False, is_flag=True),
        option(["--timeout"], "timeout", "How long to wait for the agent, for example 10s.", type=positive, metavar="D"),
        option(["-q", "--quiet"], "quiet", "Print only results and errors.", is_flag=True),
        option(["-v", "--verbose"], "verbose", "Show more details.", is_flag=True),
    ]


class Command(click.Command):
    """A command that accepts the global options, unless its own options shadow them, and lists them on one line of its help."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        own_names = {name for param in self.params for name in param.opts}
        self.global_params = [option for option in global_options(environment=False) if not own_names & set(option.opts)]

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        ctx.meta[_WORDS] = list(args)
        rest = super().parse_args(ctx, list(with_bare_values(args, self.params)))
        if ctx.resilient_parsing:
            from agent.cli.completion import attach_completion

            for param in self.get_params(ctx):
                attach_completion(ctx, param, file=_is_file_param(param))
        for param in self.params:
            value = ctx.params.get(param.name or "")
            if not ctx.resilient_parsing:
                _check_length(param, value)
            if isinstance(value, str | tuple) and not _is_file_param(param) and param.type is not click.UNPROCESSED:
                ctx.params[param.name or ""] = _decode_argument(value)
        return rest

    def invoke(self, ctx: click.Context) -> Any:
        console = ctx.ensure_object(Console)
        if console.demo:
            from agent.cli.running_demo import demo_refusal

            if refusal := demo_refusal(ctx, is_demo_on=console.demo_node is not None):
                raise CliUsageError(refusal, ctx)
        try:
            return super().invoke(ctx)
        except PathmeshError as error:
            from agent.cli.corrections import step_for_name_list

            if error.code in ("not-found", "unknown-node", "malformed", "invalid"):  # the codes of an unknown name
                error.hint = step_for_name_list(ctx) or error.advice
            error.message = _without_long_words(error.message)
            raise

    def get_params(self, ctx: click.Context) -> list[click.Parameter]:
        own = super().get_params(ctx)
        return own if ctx.parent is None else [*own[:-1], *self.global_params, *own[-1:]]

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        shared = [] if ctx.parent is None else self.global_params
        own = [p for p in self.get_params(ctx) if isinstance(p, click.Option) and p not in shared]
        records = [option.get_help_record(ctx) for option in own]
        with formatter.section("Options"):
            formatter.write_dl([record for record in records if record])
        if shared:
            names = " ".join(max(option.opts, key=len) for option in shared)
            with formatter.section("Global options (before or after the command)"):
                formatter.write_text(names)


def _check_length(param: click.Parameter, value: object) -> None:
    """Reject a name that the agent or the kernel would reject, before it fills a request or a message."""
    if param.name in _LONG_TEXTS:
        return
    for item in value if isinstance(value, tuple) else (value,):
        text = str(item).partition("=")[0] if param.name in _ASSIGNMENTS else str(item)
        if len(text) > MAX_ARGUMENT_CHARS:
            raise CliUsageError(f"{quote_for_message(text)} has {len(text):,} characters, but at most {MAX_ARGUMENT_CHARS:,} are allowed")


def _is_file_param(param: click.Parameter) -> bool:
    """Return whether a parameter is a file name. File names may contain any bytes."""
    return (param.metavar or "").lstrip("[").startswith(("FILE", "PATH", "DIR"))


def _decode_argument(word: Any) -> Any:
    """Decode a command-line argument as UTF-8. In the C locale, Python has left its bytes as surrogates (PEP 383)."""
    if isinstance(word, tuple):
        return tuple(_decode_argument(part) for part in word)
    if not isinstance(word, str):
        return word
    try:
        return word.encode(errors="surrogateescape").decode()
    except UnicodeError:
        raise CliUsageError(f"the argument is not UTF-8: {escape_undecoded_bytes(word)}") from None


class CliUsageError(click.UsageError):
    """A usage error raised by Pathmesh. Unlike click's messages, the text is shown unchanged, since it may begin with a file name."""


class _NoCommandError(click.UsageError):
    """Raised when a group is invoked without a command. The message is the group's help text."""


class CommandGroup(Command, click.Group):
    """A group of commands. Invoked without a command, it shows its help."""

    command_class = Command

    def __init__(self, *args: Any, import_paths: Mapping[str, str] | None = None, **kwargs: Any) -> None:
        """`import_paths` has the `module:attribute` of each command that is imported on first use."""
        super().__init__(*args, **kwargs)
        self.import_paths = import_paths or {}

    def list_commands(self, ctx: click.Context) -> list[str]:
        return sorted([*self.commands, *self.import_paths])

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        if not args and self.no_args_is_help and not ctx.resilient_parsing:
            raise _NoCommandError(ctx.get_help(), ctx)  # click's own behaviour differs between versions
        return super().parse_args(ctx, args)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        if cmd_name not in self.import_paths:
            return super().get_command(ctx, cmd_name)
        module, _, attribute = self.import_paths[cmd_name].partition(":")
        command: click.Command = getattr(import_module(module), attribute)
        return command

    def resolve_command(self, ctx: click.Context, args: list[str]) -> tuple[str | None, click.Command | None, list[str]]:
        if self.name == "guest" and args[0].isdecimal():  # a name could be a mistyped command, but an ID cannot
            args = ["show", *args]
        args = self._with_plural_as_list(ctx, args)
        args = [self._usual_spelling(ctx, args), *args[1:]]
        name = args[0].replace("_", "-")
        if name == "help" and not ctx.resilient_parsing:
            self._show_help(ctx, args[1:])
        if self.get_command(ctx, name) is None and not name.startswith("-") and not ctx.resilient_parsing:
            from agent.cli.suggestions import suggest_commands

            suggestions = ", ".join(map(repr, suggest_commands(ctx, name, args[1:])))
            raise CliUsageError(f"no such command {args[0]!r}" + (f"; did you mean {suggestions}?" if suggestions else ""), ctx)
        return super().resolve_command(ctx, args)

    def _with_plural_as_list(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Return the arguments with `lun ls` in place of `luns`, and likewise for each group that has `ls`. Only lists work this way."""
        word, *rest = args
        names = self.list_commands(ctx)
        singular = word.removesuffix("s")
        group = self.get_command(ctx, singular) if word not in names and singular in names else None
        if not isinstance(group, click.Group) or "ls" not in group.list_commands(ctx):
            return args
        if rest[:1] in (["ls"], ["list"]):
            return [singular, *rest]
        has_other_verb = bool(rest) and rest[0] in group.list_commands(ctx)
        return args if has_other_verb else [singular, "ls", *rest]

    def _usual_spelling(self, ctx: click.Context, args: Sequence[str]) -> str:
        """Return the command for a verb that other programs use. A command that changes something needs its own verb, short or long."""
        if args[0] in _LONG_VERBS and _LONG_VERBS[args[0]] in self.list_commands(ctx):
            return _LONG_VERBS[args[0]]
        if args[0] == "status" and self.name in ("lun", "guest"):
            return "show" if len(args) > 1 and not args[1].startswith("-") else "ls"
        return args[0]

    def _show_help(self, ctx: click.Context, words: Sequence[str]) -> NoReturn:
        """Print the help of the command that the words name. Its arguments are never parsed, so it cannot run."""
        for word in words:
            if not isinstance(ctx.command, click.Group) or word.startswith("-"):
                break
            name, command, _ = ctx.command.resolve_command(ctx, [word])
            assert command is not None
            ctx = click.Context(command, ctx, name)
        click.echo(ctx.get_help())
        ctx.exit()

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        super().format_options(ctx, formatter)
        self.format_commands(ctx, formatter)

    def help_sections(self, ctx: click.Context) -> Mapping[str, Sequence[str]]:
        """Return the names of the commands that the help lists, by the title of their section."""
        return {"Commands": self.list_commands(ctx)}

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        for title, names in self.help_sections(ctx).items():
            loaded = ((name, self.get_command(ctx, name)) for name in names)
            if rows := [(name, command.get_short_help_str(100)) for name, command in loaded if command]:
                with formatter.section(title):
                    formatter.write_dl(rows)


class RootGroup(CommandGroup):
    """The top-level group. It imports a command's module on first use and maps every error to an exit status.

    `--help` lists only the `everyday` commands. The others are not hidden in click's sense, so completion and man pages include them.
    """

    def __init__(self, *args: Any, sections: Mapping[str, Mapping[str, str]], everyday: Collection[str], **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.sections = sections
        self.everyday = everyday
        self.import_paths = {name: target for commands in sections.values() for name, target in commands.items()}

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(self.import_paths)

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        if ctx.meta.get(_HELP_ALL):
            super().format_options(ctx, formatter)
            return
        with formatter.section("Options"):
            formatter.write_text(" ".join(max(option.opts, key=len) for option in self.params))
        self.format_commands(ctx, formatter)

    def format_help_text(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        if ctx.meta.get(_HELP_ALL):
            super().format_help_text(ctx, formatter)
            return
        formatter.write_paragraph()
        with formatter.indentation():
            formatter.write_text(inspect.cleandoc(self.help or "").partition("\n\n")[0])

    def help_sections(self, ctx: click.Context) -> Mapping[str, Sequence[str]]:
        listed = self.import_paths if ctx.meta.get(_HELP_ALL) else self.everyday
        return {title: [name for name in names if name in listed] for title, names in self.sections.items()}

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        super().format_commands(ctx, formatter)
        if not ctx.meta.get(_HELP_ALL):
            formatter.write_paragraph()
            formatter.write_text(f"Run `{ctx.command_path} --help-all` for all commands, options and exit statuses.")

    def main(self, *args: Any, **kwargs: Any) -> NoReturn:
        """Run the command line and exit with its status. Errors caused by a user or a peer never end in a traceback."""
        sys.exit(self.run(*args, **kwargs))

    def run(self, *args: Any, **kwargs: Any) -> int:
        """Run a command line and return its exit status. The arguments are those of `main`."""
        kwargs["standalone_mode"] = False
        console = kwargs.setdefault("obj", Console())
        return run_command(console, lambda: self._run(*args, **kwargs))

    def _run(self, *args: Any, **kwargs: Any) -> object:
        try:
            if os.environ.get(COMPLETE_ENV_VAR):
                from agent.cli.completion import complete

                return complete(self, COMPLETE_ENV_VAR)
            return super().main(*args, **kwargs)
        except _NoCommandError as error:
            click.echo(error.format_message(), err=True)
            return EXIT_USAGE
        except click.UsageError as error:
            click.echo(_usage_text(error, kwargs["obj"]), err=True)
            return EXIT_USAGE
        except click.ClickException as error:
            click.echo(f"pathmesh: {printable_line(error.format_message())}", err=True)
            return EXIT_FAILED
        except click.Abort:
            return EXIT_INTERRUPTED


def show_full_help(ctx: click.Context, param: click.Parameter, value: bool) -> None:
    """Print the root command's help with all commands, and exit. This is the callback of `--help-all`."""
    if value and not ctx.resilient_parsing:
        ctx.meta[_HELP_ALL] = True
        click.echo(ctx.get_help())
        ctx.exit()


def _usage_text(error: click.UsageError, console: Console) -> str:
    """Return a usage error with its step: the command that the user probably meant, or else the help."""
    from agent.cli.corrections import correction

    ctx = error.ctx
    step = "" if ctx is None else correction(ctx, ctx.meta.get(_WORDS, ()))
    if len(step) > MAX_ARGUMENT_CHARS:
        step = ""
    message = _without_middle(_usage_message(error, is_corrected=bool(step)))
    text = console.pastable(f"pathmesh: {printable_line(message)}")
    if step:
        return f"{text}\n  step: {console.pastable(printable_line(step))}"
    return text if ctx is None else f"{text}\n  step: Run `{ctx.command_path} --help` for usage"


def _without_long_words(message: str) -> str:
    return _LONG_WORD.sub(r"\1...\2", redact_tokens(message))  # a shortened token would not be recognized


def _without_middle(message: str) -> str:
    """Shorten a message that quotes an absurdly long argument. The cause is at one of its ends."""
    message = _without_long_words(message)
    if len(message) <= MAX_ARGUMENT_CHARS:
        return message
    return f"{message[:120]}...{message[-120:]}"


def _usage_message(error: click.UsageError, *, is_corrected: bool) -> str:
    """Return the message for a usage error.

    Sentences from click lose their initial capital and their full stop. Text that the user typed is never changed.
    """
    if isinstance(error, CliUsageError):
        return error.message
    if isinstance(error, click.NoSuchOption):
        # An option that is merely spelt alike would contradict the corrected command.
        suggestions = "" if is_corrected else " or ".join(_similar_options(error))
        return f"no such option {error.option_name}" + (f"; did you mean {suggestions}?" if suggestions else "")
    message = error.format_message()
    for suffix, replacement in _REWORDED_SUFFIXES.items():
        if message.endswith(suffix):
            message = message.removesuffix(suffix) + replacement
    return uncapitalized(without_full_stop(message))


def _similar_options(error: click.NoSuchOption) -> list[str]:
    """Return those of click's guesses that resemble the option in more than its dashes, which make `--yes` resemble `--reason`."""
    from difflib import get_close_matches

    typed = error.option_name.lstrip("-").lower()
    return [option for option in error.possibilities or () if get_close_matches(typed, [option.lstrip("-")])]


_REWORDED_SUFFIXES = {"is not a valid integer range.": "is not a whole number"}
"""Replacements for the endings of click's messages that mention its internal type names."""


def exit_with(status: int) -> NoReturn:
    """Exit the running command with `status`."""
    raise click.exceptions.Exit(status)

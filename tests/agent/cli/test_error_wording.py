"""The wording of command-line errors: the cause comes first, and the user's input is quoted unchanged."""

from collections.abc import Callable
from pathlib import Path

import pytest
from click.testing import Result

import agent.cli
from apply.options.lookup import STORAGE_TYPES

Run = Callable[..., Result]


@pytest.mark.parametrize(
    ("args", "message"),
    [
        (("config", "import", "NETAPP.conf"), "NETAPP.conf: No such file or directory"),
        (("config", "import", "Two  blanks.conf"), "Two  blanks.conf: No such file or directory"),
        (("config", "apply", "./A.cfg."), "./A.cfg.: No such file or directory"),
        (("defaults", "set", "A=1", "A=2"), "option 'A' is specified twice"),
        (("Status",), "no such command 'Status'; did you mean 'status'?"),
        (("status", "--Node."), "no such option --Node.; did you mean --node?"),
        (("status", "--no-colour"), "no such option --no-colour; did you mean --no-color?"),
        (("pmj1.c2VjcmV0",), "no such command 'pmj1....'"),
        (("token", "revoke", "pmj1.c2VjcmV0"), "the end of the join token is missing"),
        (("token", "revoke"), "missing argument 'ID'"),
    ],
    ids=lambda value: " ".join(value) if isinstance(value, tuple) else "",
)
def test_a_message_quotes_the_users_input_unchanged(run: Run, args: tuple[str, ...], message: str) -> None:
    result = run(*args)
    assert result.exit_code != 0
    assert result.stderr.splitlines()[0] == f"pathmesh: {message}"


def test_the_help_names_every_storage_type(run: Run) -> None:
    first = run("storage", "add", "--help").stdout.partition("Examples:")[0]
    assert all(kind in first for kind in STORAGE_TYPES)


def test_commands_raise_errors_whose_text_is_not_altered() -> None:
    """click's exception class is reserved for click's own messages, because their first letter is changed."""
    modules = Path(agent.cli.__file__).parent.rglob("*.py")
    assert [module.name for module in modules if "raise click.UsageError" in module.read_text(encoding="utf-8")] == []

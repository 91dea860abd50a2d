"""The fast path for `status`, which either parses a command line exactly as click does or declines it."""

from itertools import product

import pytest
from click.testing import CliRunner

from agent.cli.fast_status import parse_plain_status
from agent.cli.root import root
from agent.cli.terminal.console import Console

WORDS = ("status", "--json", "--socket", "--config", "/a_b", "", "--", "--help", "-v", "agent")


@pytest.mark.parametrize(
    "environment", [{}, {"PATHMESH_SOCKET": "/s", "PATHMESH_CONFIG": "/c"}, {"PATHMESH_SOCKET": "", "PATHMESH_CONFIG": ""}]
)
def test_accepted_arguments_mean_the_same_to_click(environment: dict[str, str], monkeypatch: pytest.MonkeyPatch) -> None:
    shown: list[Console] = []
    monkeypatch.setattr("agent.cli.commands.status.show_status", shown.append)
    unset = dict.fromkeys(("PATHMESH_SOCKET", "PATHMESH_CONFIG"))
    for words in (words for length in range(5) for words in product(WORDS, repeat=length)):
        if (console := parse_plain_status(words, environment)) is not None:
            assert CliRunner().invoke(root, words, env=unset | environment).exit_code == 0
            assert vars(shown[-1]) == vars(console), words
    assert len(shown) == 2 * (1 + 2 * len(WORDS))


def test_the_fast_path_knows_every_variable_that_click_reads() -> None:
    assert {param.envvar for param in root.params} == {None, "PATHMESH_SOCKET", "PATHMESH_CONFIG"}

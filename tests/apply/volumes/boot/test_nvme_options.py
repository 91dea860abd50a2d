"""The options of nvme-cli. A form that it may refuse or read differently has no result."""

import pytest

from apply.volumes.boot.nvme_options import Syntax, parse_options


@pytest.mark.parametrize(
    "text",
    [
        "-t tcp -l -1 -g",
        "--transport=tcp --ctrl-loss-tmo -1 --hdr-digest",
        "-transport tcp -ctrl-loss-tmo=-1 stray -g",
        "-t rdma -g -l -1 -t tcp",
    ],
)
def test_all_spellings_give_the_long_names(text: str) -> None:
    assert parse_options(text.split(), Syntax.CONNECT) == {"transport": "tcp", "ctrl-loss-tmo": "-1", "hdr-digest": ""}


@pytest.mark.parametrize(
    "text",
    [
        *("--tls", "-J /etc/other.json", "--trans tcp", "--t tcp", "---transport tcp", "-ttcp", "-t=tcp", "-gG", "-- -t tcp", "-1"),
        *("-t", "--transport=", "-q -g", "--hdr-digest=1", "-l never", "-l never -l 5", "-l 010", "-l 99999999999"),
    ],
)
def test_any_other_form_is_unknown(text: str) -> None:
    assert parse_options(["-a", "127.0.0.1", *text.split()], Syntax.CONNECT_ALL) is None


@pytest.mark.parametrize(
    ("text", "places"),
    [("-p", Syntax.DISCOVERY), ("--no-nbft", Syntax.CONNECT_ALL), ("-C key", Syntax.CONNECT), ("--kxchap-secret key", Syntax.COMMANDS)],
)
def test_an_option_is_known_only_where_nvme_cli_has_it(text: str, places: Syntax) -> None:
    assert {syntax for syntax in Syntax if parse_options(text.split(), syntax) is not None} == set(places)


def test_the_environment_cannot_hide_an_option(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("POSIXLY_CORRECT", "1")
    assert parse_options(["-t", "tcp", "stray", "-s", "4421"], Syntax.LINE) is None

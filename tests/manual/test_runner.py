"""The parser, the comparison and the runner for the manual's commands, with a fake shell."""

from pathlib import Path

import pytest

from scripts.manual import runner
from scripts.manual.output import matches, matches_in_any_order, refreshed
from scripts.manual.pages import Excerpt, PageError, commands_in_sentences, parse


class FakeShell:
    """Returns the given results in turn, and records the commands."""

    def __init__(self, *results: tuple[int, str]) -> None:
        self._results = iter(results)
        self.commands: list[tuple[str, str]] = []

    def __call__(self, node: str, command: str) -> tuple[int, str]:
        self.commands.append((node, command))
        return next(self._results)


@pytest.fixture
def page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.delenv(runner.REFRESH_VARIABLE, raising=False)
    monkeypatch.setattr(runner, "RETRY_INTERVAL_SECONDS", 0)
    return tmp_path / "page.md"


def console(*lines: str) -> str:
    return "\n".join(["```console", *lines, "```", ""])


def test_commands_continue_over_several_lines() -> None:
    steps = parse(console("n1# a \\", "  b", "out", "$ f() {", "> g; }", "pve2# cat <<'EOF'", "n1# text", "EOF", "n1# last"))
    assert [(step.node, step.command, step.expected) for step in steps] == [
        ("n1", "a \\\n  b", ["out"]),
        ("$", "f() {\ng; }", []),
        ("pve2", "cat <<'EOF'\nn1# text\nEOF", []),
        ("n1", "last", []),
    ]


@pytest.mark.parametrize("text", [console("no prompt"), "<!-- test: exti 4 -->\n", "<!-- test: exit 4 -->\n"])
def test_a_malformed_page_is_rejected(text: str) -> None:
    with pytest.raises(PageError):
        parse(text)


@pytest.mark.parametrize(
    ("expected", "output", "result"),
    [
        (["n1  online  0.4 s"], "n1 online 12.0 s\n", True),
        (["change 9f3a21c0:17, version e15797063553"], "change 00ab21c0:2, version 751c59146ae6", True),
        (["a", "…", "d … f"], "a\nb\n\nc\nd e f", True),
        (["n1 online"], "n1 offline", False),
        (["3600140500000000a0000000000000001"], "3600140500000000b0000000000000002", False),
        (["a"], "a\nb", False),
        (["…", "b", "a"], "a\nb", False),
    ],
)
def test_only_omissions_and_volatile_values_may_differ(expected: list[str], output: str, result: bool) -> None:
    assert matches(expected, output) is result


def test_commands_in_sentences_are_found_outside_the_blocks() -> None:
    text = "Run `pathmesh lun\nscan`, not `multipath -ll`.\n" + console("n1# pathmesh status", "Run `pathmesh audit`.")
    assert commands_in_sentences(text) == ["pathmesh lun scan"]


def test_numbered_items_may_swap_but_not_change() -> None:
    assert matches_in_any_order(["  1  a", "  2  b  applied"], "  1  b  applied\n  2  a")
    assert not matches_in_any_order(["  1  a", "  2  b  applied"], "  1  b\n  2  a  applied")


def test_a_refresh_keeps_the_omissions_that_still_apply() -> None:
    assert refreshed(["a …", "…", "d", "old"], "a 1\nb\nc\nd\nnew\n") == ["a …", "…", "d", "new"]


def test_a_read_is_repeated_but_a_write_is_not(page: Path) -> None:
    page.write_text(console("n1# pathmesh status", "healthy", "n1# pathmesh lun rm a", "removed"))
    shell = FakeShell((0, "unknown"), (0, "healthy"), (0, "rejected"))
    with pytest.raises(PageError, match=r"page\.md:4: the output differs"):
        runner.run_page(Excerpt(page), shell)
    assert len(shell.commands) == 3


def test_a_wrong_exit_status_fails_even_during_a_refresh(page: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(runner.REFRESH_VARIABLE, "1")
    page.write_text("<!-- test: exit 4 -->\n" + console("n1# first", "n1# second"))
    with pytest.raises(PageError, match=r"page\.md:4: exit status 0 instead of 4"):
        runner.run_page(Excerpt(page), FakeShell((0, ""), (0, "")))


def test_comments_write_files_replace_placeholders_and_skip_blocks(page: Path) -> None:
    comment = "<!-- test:\nreplace ID with n2# find-id\nwrite n1 a.conf\n-->\n```text\nx\n```\n"
    page.write_text(comment + console("n1# revert ID") + "<!-- test: skip needs an array -->\n" + console("n1# never"))
    shell = FakeShell((0, "42\n"), (0, ""), (0, ""))
    runner.run_page(Excerpt(page), shell)
    assert shell.commands == [("n2", "find-id"), ("n1", "printf %s 'x\n' > a.conf"), ("n1", "revert 42")]


def test_a_refresh_rewrites_only_the_output_that_differs(page: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(runner.REFRESH_VARIABLE, "1")
    template = console("n1# a", "took 1 s", "n1# b", "{}") + "<!-- test: output of n1# c -->\n```text\n{}\n```\n"
    page.write_text(template.format("old", "old"))
    runner.run_page(Excerpt(page), FakeShell((0, "took 2 s"), (0, "new\nlines"), (0, "shown")), retry_seconds=0)
    assert page.read_text() == template.format("new\nlines", "shown")


def test_an_excerpt_has_the_steps_between_its_headings_with_the_line_numbers_of_the_page(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    page.write_text("".join(f"## {name}\n```console\n$ echo {name}\n```\n" for name in ("a", "b", "c")))
    assert [(step.command, step.line) for step in Excerpt(page, "## b", "## c").steps()] == [("echo b", 7)]
    with pytest.raises(PageError, match="no heading '## a' from line 5 on"):
        Excerpt(page, "## b", "## a").steps()

"""The `config` commands for the whole document: show, apply, diff, import and edit."""

import os
import re
import shlex
import stat
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from click.testing import Result

from store import section_config

Run = Callable[..., Result]

LUN_A = "3624a9370e92ace0b12e941bf000cb4d5"
LUN_B = "360014050000000100004000800000000"
TEXT = f"defaults: global\n\tpolling-interval 5\n\nwwid: {LUN_A}\n\talias a\n\n"


@pytest.fixture
def configured(fake_agent: Any) -> Any:
    fake_agent.document = {"defaults": {"polling-interval": "5"}, f"wwid/{LUN_A}": {"alias": "a"}}
    return fake_agent


@pytest.fixture
def editor(tmp_path: Path) -> Callable[[str], dict[str, str]]:
    """Return a factory for an editor that runs one Python statement on `text`.

    The factory returns the environment that selects this editor.
    """

    def make(statement: str) -> dict[str, str]:
        script = tmp_path / "editor"
        begin = "import pathlib, sys\np = pathlib.Path(sys.argv[1])\ntext = p.read_text(errors='surrogateescape')\n"
        program = f"{begin}{statement}\np.write_text(text)\n"
        script.write_text(f"#!{sys.executable}\n{program}", encoding="utf-8")
        script.chmod(script.stat().st_mode | stat.S_IXUSR)
        return {"EDITOR": shlex.quote(str(script)), "VISUAL": "", "TMPDIR": str(tmp_path)}

    return make


def saved_drafts(directory: Path) -> list[Path]:
    return list(directory.glob("pathmesh-*.cfg"))


def test_show_raw_and_export_are_the_stored_text(run: Run, configured: Any) -> None:
    assert run("config", "show", "--raw").stdout == TEXT
    assert run("config", "export").stdout == TEXT


@pytest.mark.parametrize("options", [(), ("--json",)])
def test_an_export_says_that_it_omits_the_overrides(run: Run, configured: Any, options: tuple[str, ...]) -> None:
    assert run("config", "export", *options).stderr == ""
    assert run("overrides", "set", "-", input="defaults {\n\tverbosity 3\n}\n").exit_code == 0
    result = run("config", "export", *options)
    assert result.exit_code == 0 and "overrides show" in result.stderr and "overrides show" not in result.stdout


def test_show_puts_problems_and_conflicts_in_comments_that_apply_ignores(run: Run, configured: Any) -> None:
    configured.conflicts = [{"key": f"wwid/{LUN_A}", "siblings": []}]
    shown = run("config", "show").stdout
    assert shown.splitlines()[:2] == [
        f"# conflict: wwid/{LUN_A} (see `pathmesh conflicts`)",
        f"# warning: wwid/{LUN_B} alias: alias vmpool-a is taken (give it another alias)",
    ]
    assert section_config.to_document(section_config.parse(shown)) == configured.document


def test_show_as_tsv(run: Run, configured: Any) -> None:
    assert run("config", "show", "-o", "tsv").stdout.splitlines() == [
        "type\tid\toption\tvalue",
        "defaults\tglobal\tpolling-interval\t5",
        f"wwid\t{LUN_A}\talias\ta",
    ]


def test_a_section_without_options_has_a_row_too(run: Run, configured: Any) -> None:
    configured.document[f"wwid/{LUN_B}"] = {}
    assert f"wwid\t{LUN_B}\t\t" in run("config", "show", "-o", "tsv").stdout.splitlines()


@pytest.mark.parametrize("command", ["apply", "diff", "import"])
def test_a_refused_file_is_named(run: Run, configured: Any, tmp_path: Path, command: str) -> None:
    file = tmp_path / "c.cfg"
    file.write_text(f"wwid: {LUN_A}\n\tno-path-retry banana\n\n", encoding="utf-8")
    result = run("config", command, str(file))
    assert result.exit_code == 1
    assert result.stderr.splitlines()[0] == f"pathmesh: {file}: the edit is refused"


def test_apply_replaces_the_whole_document(run: Run, configured: Any, tmp_path: Path) -> None:
    file = tmp_path / "c.cfg"
    file.write_text(f"wwid: {LUN_B}\n\talias b\n\n", encoding="utf-8")
    result = run("config", "apply", str(file), "--reason", "release 12")
    assert result.exit_code == 0
    assert configured.document == {f"wwid/{LUN_B}": {"alias": "b"}}
    assert configured.last_reason == "release 12"
    assert f"changed defaults, wwid/{LUN_B}; removed wwid/{LUN_A}" in result.stderr


def test_apply_reads_standard_input(run: Run, configured: Any) -> None:
    assert run("config", "apply", "-", input=f"wwid: {LUN_B}\n").exit_code == 0
    assert configured.document == {f"wwid/{LUN_B}": {}}


def test_only_an_explicit_dev_null_empties_the_configuration(run: Run, configured: Any, tmp_path: Path) -> None:
    empty, masked = tmp_path / "empty.cfg", tmp_path / "masked.cfg"
    empty.touch()
    masked.symlink_to("/dev/null")
    for source in ("-", str(empty), str(masked)):
        result = run("config", "apply", source, input="")
        assert result.exit_code == 1 and "there is no entry in it" in result.stderr
        assert configured.text == TEXT
    assert run("config", "diff", "/dev/null").exit_code == 0 and configured.text == TEXT
    result = run("config", "apply", "/dev/null", "--reason", "sold")
    assert result.exit_code == 0 and configured.document == {} and configured.last_reason == "sold"


def test_removed_or_changed_luns_are_named_before_the_write(run: Run, configured: Any) -> None:
    configured.document[f"wwid/{LUN_B}"] = {}
    new = f"wwid: {LUN_B}\n\talias b\n\n"
    dry = run("config", "apply", "-", "--dry-run", input=new)
    output = [f"changes 1 LUN: {LUN_B}", f"removes 1 LUN: {LUN_A} (a)"]
    assert dry.stderr.splitlines()[:2] == output and len(configured.writes()) == 1
    done = run("config", "apply", "-", input=new)
    assert done.stderr.splitlines()[:2] == output and done.stderr.splitlines()[2].startswith("changed defaults, ")
    assert configured.writes()[1:] == [("PUT", "/v1/config?dry_run=true"), ("PUT", "/v1/config")]


@pytest.mark.parametrize(("answer", "status"), [("n\n", 130), ("y\n", 0)])
def test_a_user_is_prompted_before_luns_are_removed(
    run: Run, configured: Any, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, answer: str, status: int
) -> None:
    monkeypatch.setattr("agent.cli.writes.is_interactive", lambda: True)
    result = run("-q", "config", "apply", "/dev/null", input=answer)
    assert result.exit_code == status
    assert result.stderr.startswith(f"removes 1 LUN: {LUN_A} (a)\nSave this change?"), "the prompt names its subject, even with --quiet"
    assert (configured.document == {}) is (status == 0)


def test_there_is_no_prompt_if_no_lun_is_removed(run: Run, configured: Any, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr("agent.cli.writes.is_interactive", lambda: True)
    file = tmp_path / "c.cfg"
    file.write_text(TEXT.replace("alias a", "alias b"), encoding="utf-8")
    assert run("config", "apply", str(file), input="").exit_code == 0
    assert configured.document[f"wwid/{LUN_A}"] == {"alias": "b"}


def test_a_file_in_a_windows_encoding_is_equivalent(run: Run, configured: Any, tmp_path: Path) -> None:
    file = tmp_path / "c.cfg"
    for encoding in ("utf-8-sig", "utf-16", "cp1252"):
        file.write_bytes(f"wwid: {LUN_A}\r\n\tcomment Süd – Keller\r\n\talias {encoding}\r\n".encode(encoding))
        assert run("config", "apply", str(file)).exit_code == 0
        assert configured.document == {f"wwid/{LUN_A}": {"alias": encoding, "comment": "Süd – Keller"}}
        assert run("config", "import", str(file)).exit_code == 0


def test_comments_are_shown_as_written(run: Run, configured: Any, editor: Any) -> None:
    comment = "Köln: 50% voll, %41"
    configured.document[f"wwid/{LUN_A}"]["comment"] = comment
    for command in ("show", "export"):
        assert "\tcomment Köln: 50% voll, %2541\n" in run("config", command).stdout
    assert run("config", "apply", "-", input=run("config", "export").stdout).stderr == "nothing to change\n"
    result = run("config", "edit", env=editor("text = text.replace('Köln', 'Süd')"))
    assert result.exit_code == 0, result.stderr
    assert configured.document[f"wwid/{LUN_A}"]["comment"] == "Süd: 50% voll, %41"


def test_apply_of_a_broken_text_names_the_line(run: Run, configured: Any) -> None:
    result = run("config", "apply", "-", input="defaults: global\n\ta 1\nwwid: x\n")
    assert result.exit_code == 1
    assert result.stderr.startswith("pathmesh: standard input: line 3: ")
    assert configured.text == TEXT


@pytest.mark.parametrize("output", [(), ("--json",)])
def test_all_errors_in_a_text_are_reported_together(run: Run, configured: Any, output: tuple[str, ...]) -> None:
    result = run("config", "diff", "-", *output, input="\tcomment x\nwwid 3\n\ndefaults: global\nwwid: x\n")
    assert result.exit_code == 1 and configured.text == TEXT
    message = [line for line in result.stderr.splitlines() if "standard input" in line]
    assert message[0].startswith("pathmesh: standard input: line 1: ")
    assert [line.partition(": ")[2][:17] for line in message[1:]] == ["standard input:2:", "standard input:5:"]


def test_apply_refuses_a_file_that_is_not_text(run: Run, configured: Any, tmp_path: Path) -> None:
    file = tmp_path / "c.cfg"
    file.write_bytes(b"wwid: a\n\talias K\x01ln\n")
    result = run("config", "apply", str(file))
    assert result.exit_code == 2
    assert f"{file}: line 2, column 9: the control character 0x01 (Save the file as UTF-8 text)" in result.stderr
    assert configured.writes() == []


def test_an_endless_file_is_not_read_to_its_end(run: Run, configured: Any) -> None:
    result = run("config", "apply", "/dev/zero")
    assert result.exit_code == 1 and "/dev/zero: the input exceeds 8,388,610 bytes at line 1" in result.stderr


def test_an_empty_file_name_is_refused(run: Run, configured: Any) -> None:
    result = run("config", "apply", "")
    assert result.exit_code == 2
    assert result.stderr.startswith("pathmesh: the file name is empty")


def test_diff_writes_nothing(run: Run, configured: Any) -> None:
    result = run("config", "diff", "-", input=TEXT.replace("alias a", "alias b"))
    assert result.exit_code == 0
    assert "-\talias a\n+\talias b\n" in result.stdout
    assert configured.text == TEXT


def test_import_parses_leniently_and_reports_its_interpretation(run: Run, configured: Any) -> None:
    foreign = f"defaults: anything\n  polling-interval 7\n  polling-interval 8\n\n\nwwid: {LUN_B}\n    alias b\n"
    result = run("config", "import", "-", input=foreign)
    assert result.exit_code == 0
    assert configured.document[f"wwid/{LUN_B}"] == {"alias": "b"}
    output = result.stderr.splitlines()
    assert output[0] == f"removes 1 LUN: {LUN_A} (a)" and output[1].startswith(
        "warning: standard input:1: the defaults section must have the ID 'global', not 'anything'"
    )
    assert configured.writes() == [("POST", "/v1/config/import?dry_run=true"), ("POST", "/v1/config/import")]


def test_import_reports_the_location_of_skipped_lines(run: Run, configured: Any, tmp_path: Path) -> None:
    file = tmp_path / "multipath.conf"
    file.write_bytes(b"defaults {\n\tuser_friendly_names yes # gr\xf6\xdfer\n}\n")
    result = run("config", "import", str(file), "--dry-run")
    assert result.exit_code == 0
    assert result.stderr.splitlines()[0] == f"warning: {file}:2:9: user_friendly_names yes # größer is pinned"
    answer = run("config", "import", str(file), "--json").stdout
    assert '"format": "multipath.conf"' in answer and '"line": 2' in answer


def test_editing(run: Run, configured: Any, editor: Any, tmp_path: Path) -> None:
    result = run("config", "edit", env=editor("text = text.replace('alias a', 'alias b')"))
    assert result.exit_code == 0, result.stderr
    assert "-\talias a\n+\talias b\n" in result.stdout
    assert configured.document[f"wwid/{LUN_A}"] == {"alias": "b"}
    assert saved_drafts(tmp_path) == []


def test_editing_without_a_change_writes_nothing(run: Run, configured: Any, editor: Any, tmp_path: Path) -> None:
    result = run("config", "edit", env=editor("pass"))
    assert (result.exit_code, result.stderr) == (0, "nothing to change\n")
    assert configured.writes() == []
    assert saved_drafts(tmp_path) == []


def test_editing_as_a_dry_run(run: Run, configured: Any, editor: Any) -> None:
    result = run("config", "edit", "--dry-run", env=editor("text = text.replace('alias a', 'alias b')"))
    assert result.exit_code == 0
    assert "+\talias b" in result.stdout
    assert configured.text == TEXT


@pytest.mark.parametrize(
    ("statement", "status"),
    [("text = 'rubbish'", 1), ("text = ''", 1), ("text = text.replace('alias a', 'no-path-retry banana')", 1), ("sys.exit(7)", 1)],
)
def test_a_refused_text_is_saved(run: Run, configured: Any, editor: Any, tmp_path: Path, statement: str, status: int) -> None:
    result = run("config", "edit", env=editor(statement))
    assert result.exit_code == status
    assert configured.text == TEXT
    (kept,) = saved_drafts(tmp_path)
    assert f"Your text is saved in {kept}" in result.stderr


def test_a_text_with_a_control_character_is_refused_and_preserved(run: Run, configured: Any, editor: Any, tmp_path: Path) -> None:
    result = run("config", "edit", env=editor("p.write_bytes(text.encode() + b'\\talias gr\\x01er'); sys.exit()"))
    assert result.exit_code == 1
    (kept,) = saved_drafts(tmp_path)
    assert result.stderr.splitlines()[:2] == [f"Your text is saved in {kept}", "pathmesh: line 7, column 10: the control character 0x01"]
    assert configured.text == TEXT


def test_a_user_may_edit_a_text_with_a_control_character_again(
    run: Run, configured: Any, editor: Any, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr("agent.cli.commands.config.is_interactive", lambda: True)
    spoilt = editor("p.write_text(text.replace('alias a', 'alias \\x01')); sys.exit()")
    result = run("-q", "config", "edit", env=spoilt, input="y\nn\n")
    (kept,) = saved_drafts(tmp_path)
    assert result.stderr.count("line 5, column 8: the control character 0x01") == 3, "at each try, and at the end"
    assert result.stderr.count("Edit again?") == 2 and f"Your text is saved in {kept}\n" in result.stderr
    assert b"\talias \x01\n" in kept.read_bytes() and configured.writes() == []


def test_any_line_endings_are_accepted(run: Run, configured: Any, editor: Any) -> None:
    result = run(
        "config", "edit", env=editor("p.write_bytes(text.replace('alias a', 'alias b').replace('\\n', '\\r\\n').encode()); sys.exit()")
    )
    assert result.exit_code == 0, result.stderr
    assert configured.document[f"wwid/{LUN_A}"] == {"alias": "b"}


def test_a_file_that_the_editor_removed_is_no_edit(run: Run, configured: Any, editor: Any, tmp_path: Path) -> None:
    result = run("config", "edit", env=editor("p.unlink(); sys.exit()"))
    assert result.exit_code == 1
    assert re.fullmatch(r"pathmesh: \S+\.cfg: No such file or directory\n", result.stderr)
    assert (configured.text, saved_drafts(tmp_path)) == (TEXT, [])


def test_a_concurrent_change_during_editing_is_status_4_and_the_text_is_saved(
    run: Run, configured: Any, editor: Any, tmp_path: Path
) -> None:
    environment = editor("text = text.replace('alias a', 'alias b')")
    configured.before_write = lambda fake: fake.document["defaults"].update({"polling-interval": "6"})
    result = run("config", "edit", env=environment)
    assert result.exit_code == 4
    assert configured.document[f"wwid/{LUN_A}"] == {"alias": "a"}
    (kept,) = saved_drafts(tmp_path)
    assert "alias b" in kept.read_text(encoding="utf-8")


def test_a_missing_editor_is_reported(run: Run, configured: Any, tmp_path: Path) -> None:
    environment = {"EDITOR": "/does/not/exist", "VISUAL": "", "TMPDIR": str(tmp_path)}
    result = run("config", "edit", env=environment)
    assert result.exit_code == 1
    assert "cannot run the editor '/does/not/exist'" in result.stderr


@pytest.fixture(autouse=True)
def own_temporary_directory(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr("tempfile.tempdir", os.fspath(tmp_path))


def test_diff_exits_as_diff_does_if_asked(run: Run, configured: Any, tmp_path: Path) -> None:
    texts = (configured.text, f"wwid: {LUN_B}\n", "nonsense\n", "")
    assert [run("config", "diff", "-", input=text).exit_code for text in texts] == [0, 0, 1, 1]
    for output in ("table", "json", "tsv"):
        assert [run("config", "diff", "-", "--exit-code", "-o", output, input=text).exit_code for text in texts] == [0, 1, 2, 2]
    assert run("config", "diff", "-", "--exit-code", "--socket", str(tmp_path / "none"), input=texts[0]).exit_code == 3
    assert run("config", "diff", "-", "--exit-code", "--digest", "0" * 8, input=texts[0]).exit_code == 4


def test_the_same_error_in_another_line_is_shown_too(run: Run, configured: Any) -> None:
    result = run("config", "apply", "-", input="junk\n\njunk\n")
    [further] = [line for line in result.stderr.splitlines() if line.startswith("error")]
    assert result.exit_code == 1 and further.startswith("error: standard input:3: 'junk' is neither")

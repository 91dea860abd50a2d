"""The command line, run inside the test process."""

from inspect import signature
from typing import Any

from click.testing import CliRunner


def runner() -> CliRunner:
    """Return a click runner that captures stderr separately, which must be requested before click 8.2."""
    apart = {"mix_stderr": False} if "mix_stderr" in signature(CliRunner).parameters else {}
    return CliRunner(**apart)


def completions(run: Any, line: str) -> list[str]:
    words = ["pathmesh", *line.split(" ")]
    result = run(env={"_PATHMESH_COMPLETE": "bash_complete", "COMP_WORDS": "\n".join(words), "COMP_CWORD": str(len(words) - 1)})
    assert (result.exit_code, result.stderr) == (0, "")
    return [each.removeprefix("plain,") for each in result.stdout.split()]

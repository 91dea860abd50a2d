"""The fuzzer's command line. It runs each target in its own process, two at a time, and prints one result per target."""

import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

import click

from scripts.fuzzing.mutators import INPUT_BYTES
from scripts.fuzzing.targets import TARGETS

PARALLEL_TARGETS = 2
HANG_SECONDS = 60
"""The wall-clock limit for one input. The slowest inputs take less than a second, but a busy machine must not look like a hang."""
STARTUP_SECONDS = 300
"""The time allowed for a fuzzing process to start and to exit."""
RSS_LIMIT_MIB = 1024
ARTIFACT_DIR = Path("build/fuzz")
_LINES_SHOWN = 40


class FuzzResult(NamedTuple):
    """Whether a target passed, and the text to print."""

    passed: bool
    summary: str


@click.command(epilog=f"Targets: {', '.join(TARGETS)}.")
@click.argument("names", nargs=-1, type=click.Choice(list(TARGETS)), metavar="[TARGET]...")
@click.option("--seconds", type=click.IntRange(min=1), default=20, show_default=True, help="For each target.")
@click.option("--runs", type=click.IntRange(min=1), help="End sooner, after so many inputs: a faster machine then tries no more.")
@click.option("--seed", type=click.IntRange(1, 2**31 - 1), default=1, show_default=True)
@click.option("--replay", type=click.Path(exists=True, dir_okay=False, path_type=Path), help="Give them this one input instead.")
def main(names: tuple[str, ...], seconds: int, runs: int | None, seed: int, replay: Path | None) -> None:
    """Fuzz these targets, or all. An input that breaks one is kept in build/fuzz, and the exit status is 1."""
    names = names or tuple(TARGETS)
    if replay is not None:
        for name in names:
            TARGETS[name].check(replay.read_bytes())
            click.echo(f"{name}: holds")
        return
    if find_spec("atheris") is None:
        raise click.ClickException("atheris is not installed: it is locked for x86_64 only")
    options = [f"-seed={seed}", f"-max_total_time={seconds}", f"-runs={runs or -1}"]
    passed = True
    with ThreadPoolExecutor(PARALLEL_TARGETS) as pool:
        for outcome in pool.map(lambda name: fuzz(name, options, seconds), names):
            click.echo(outcome.summary)
            passed &= outcome.passed
    sys.exit(0 if passed else 1)


def fuzz(name: str, options: list[str], seconds: int) -> FuzzResult:
    """Fuzz one target, starting from its samples. `options` are passed to libFuzzer."""
    ARTIFACT_DIR.mkdir(parents=True, exist_ok=True)
    limits = [f"-max_len={INPUT_BYTES}", f"-timeout={HANG_SECONDS}", f"-rss_limit_mb={RSS_LIMIT_MIB}"]
    with TemporaryDirectory() as corpus:
        files = [Path(corpus, str(number)) for number in range(len(TARGETS[name].samples))]
        for file, sample in zip(files, TARGETS[name].samples, strict=True):
            file.write_bytes(sample)
        # List the files instead of passing the directory, whose order depends on the file system.
        inputs = [f"-seed_inputs={','.join(map(str, files))}", "-len_control=0", f"-artifact_prefix={ARTIFACT_DIR}/{name}-"]
        try:
            result = subprocess.run(
                [sys.executable, "-m", "scripts.fuzzing.guided", name, *options, *limits, *inputs],
                env={**os.environ, "PYTHONHASHSEED": "0"},
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                timeout=seconds + HANG_SECONDS + STARTUP_SECONDS,
                check=False,
            )
        except subprocess.TimeoutExpired as timeout:
            return FuzzResult(False, f"{name}: FAILED: it did not end within {timeout.timeout:.0f} s")
    return parse_fuzzer_output(name, result.returncode, result.stdout.decode(errors="replace"))


def parse_fuzzer_output(name: str, status: int, log: str) -> FuzzResult:
    """Interpret libFuzzer's exit status and output. A run that did not finish counts as a failure."""
    end = re.search(r"^#(\d+)\s+DONE\s+cov: (\d+)", log, re.MULTILINE)
    if status == 0 and end:
        return FuzzResult(True, f"{name}: holds: {int(end[1]):,} inputs, {int(end[2]):,} branches")
    lines = [line[:200] for line in log.splitlines() if line and not line.startswith(("#", "INFO:"))][-_LINES_SHOWN:]
    lines += [f"again: ./scripts/fuzz {name} --replay {file}" for file in re.findall(r"Test unit written to (\S+)", log)]
    return FuzzResult(False, "\n  ".join([f"{name}: FAILED", *lines]))

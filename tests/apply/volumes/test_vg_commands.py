"""The printed commands that change a volume group: run by a shell against the stand-in of the storage lock, and built nowhere else."""

import ast
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from apply.cells.storage_lock import StorageLock
from apply.tasks.storage_lock import pvresize_command
from apply.volumes.vg_commands import change_command, grow_physical_volume, separate_copy, stop_autoactivation
from scripts.cluster.patience import patient
from store.codes.table import CODE_TABLE

ROOT = Path(__file__).parents[3]
DEVICE = "/dev/mapper/it's $HOME"
GROW = grow_physical_volume(DEVICE, "data")
UNKNOWN = StorageLock(unknown="why")
REPORT = 'echo "${0##*/}" "$@" $(ls priv/lock | cut -d- -f2)'
needs_perl = pytest.mark.skipif(not shutil.which("perl"), reason="perl is not installed")


@pytest.fixture
def run(tmp_path):
    """A function that runs a command, with a script in place of the LVM programs. The storages a and b are on the group `data`."""
    (tmp_path / "priv/lock").mkdir(parents=True)
    (tmp_path / "storage.cfg").write_text("lvm: b\n\tvgname data\n\nlvm: a\n\tvgname data\n\nlvm: c\n\tvgname other\n")
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "PERL5LIB": ROOT / "scripts/hostlab/guest/perl", "PVE_DIR": tmp_path}

    def run(command, script=REPORT):
        for name in ("pvresize", "vgchange", "lvchange", "vgimportclone"):
            (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
            (tmp_path / name).chmod(0o755)
        result = subprocess.run(
            ["sh", "-c", command], cwd=tmp_path, env=environment, capture_output=True, text=True, check=False, timeout=patient(30)
        )
        return result.returncode == 0, result.stdout.strip()

    return run


@needs_perl
@pytest.mark.parametrize(
    ("lock", "held"), [(StorageLock(storages=("a",)), "a"), (StorageLock(storages=("a", "b")), "a b"), (UNKNOWN, "a b")]
)
@pytest.mark.parametrize(
    ("change", "words"),
    [
        (GROW, f"pvresize {DEVICE}"),
        (stop_autoactivation("data"), "vgchange --setautoactivation n data"),
        (stop_autoactivation("data", ["x", "y"]), "lvchange --setautoactivation n data/x data/y"),
        (separate_copy("-e1", "data"), "vgimportclone -- -e1"),
    ],
)
def test_a_change_runs_only_under_all_locks_and_failures_are_reported(tmp_path, run, change, words, lock, held):
    command = change_command(change, lock)
    assert run(change_command(change, StorageLock())) == (True, words)
    assert (run(command), run(command, f"{REPORT}; exit 5")) == ((True, f"{words} {held}"), (False, f"{words} {held}"))
    (tmp_path / f"priv/lock/storage-{held[-1]}").mkdir()
    assert run(command) == (False, "")


@needs_perl
def test_nothing_runs_if_the_storage_cannot_be_looked_up(run):
    assert run(change_command(stop_autoactivation("unlisted"), UNKNOWN)) == (False, "")


@needs_perl
def test_a_program_outlives_the_lock_after_60_seconds_and_the_command_fails(run):
    assert run("""perl -MPVE::Cluster -e 'PVE::Cluster::cfs_lock_storage("a", undef, sub { print alarm 0 })'""") == (True, "60")
    slow = f"until [ ! -e priv/lock/storage-a ]; do kill -ALRM $PPID; sleep 0.1; done; {REPORT}"
    assert run(change_command(GROW, StorageLock(storages=("a",))), slow) == (False, f"pvresize {DEVICE}")


def test_many_storages_do_not_lengthen_the_command():
    assert change_command(GROW, StorageLock(storages=tuple("abcdefgh"))) == change_command(GROW, UNKNOWN)


# -- no other source of such commands ---------------------------------------------------------------------------------

WRITER = (
    r"(?:pv(?:change|move|resize)|lv(?:change|convert|create|extend|reduce|remove|rename|resize)"
    r"|vg(?:cfgrestore|change|export|extend|import|importclone|merge|reduce|remove|rename|split))"
)
ONLY_ACTIVATES = r"(?! (?:--activate|-a[yn]))"
IN_BACKTICKS = re.compile(rf"`(?:lvm )?{WRITER}{ONLY_ACTIVATES} ")
WITH_ARGUMENT = re.compile(rf"(?<![\w-]){WRITER}{ONLY_ACTIVATES} (?:-|/|[A-Z]{{2,}}\b)")


def text_of(node):
    """Return the text of a string or of the words of a command. Every variable is VALUE."""
    match node:
        case ast.Constant(value=str(text)):
            return text
        case ast.JoinedStr(values=parts):
            return "".join(map(text_of, parts))
        case ast.Call(func=ast.Name(id="shell_command"), args=words):
            return f"`{' '.join(map(text_of, words))}`"
        case ast.List(elts=words) | ast.Tuple(elts=words):
            return " ".join(map(text_of, words))
    return "VALUE"


def prints_a_change(source):
    texts = map(text_of, ast.walk(ast.parse(source)))
    return any(IN_BACKTICKS.search(text) or WITH_ARGUMENT.search(text) or "cfs_lock_storage(" in text for text in texts)


@pytest.mark.parametrize(
    ("source", "found"),
    [
        ("shell_command('vgchange', '--setautoactivation', 'n', group)", True),
        ("shell_command('lvm', 'vgrename', 'old', 'new')", True),
        ("words = ['vgreduce', group]", True),
        ("f'Run vgextend {group}'", True),
        ("'Run `vgimportclone DEVICE`'", True),
        ("shell_command('vgchange', '--activate', 'n', group)", False),
        ("'pvresize was not run'", False),
    ],
)
def test_the_scan_finds_a_change(source, found):
    assert prints_a_change(source) is found


def test_no_other_module_prints_a_change():
    files = [file for package in ("agent", "apply", "gossip", "store") for file in (ROOT / package).rglob("*.py")]
    sources = {str(file.relative_to(ROOT)): text for file in files if re.search(f"{WRITER}|cfs_lock", text := file.read_text())}
    assert [name for name, source in sources.items() if prints_a_change(source)] == ["apply/volumes/vg_commands.py"]


def test_a_hint_that_names_such_a_program_also_names_the_lock():
    """The hints about `pvresize` refer to Pathmesh's own step."""
    hints = [entry.hint for entry in CODE_TABLE.values() if re.search(rf"(?!pvresize)\b{WRITER}\b", entry.hint)]
    assert hints and all("storage's lock" in hint for hint in hints)


def test_the_manual_shows_changes_only_under_the_lock():
    pages = "\n".join(page.read_text() for page in [ROOT / "README.md", *(ROOT / "docs").rglob("*.md")])
    assert pvresize_command("/dev/mapper/vmpool-c", "data", StorageLock(storages=("vmstore",))) in pages
    assert not IN_BACKTICKS.findall(pages)

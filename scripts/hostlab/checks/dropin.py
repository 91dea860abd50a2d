"""A runner for the real multipath-tools parser, to check rendered files on a machine without the tools or device-mapper.

`multipath -t` always reads /etc/multipath.conf and /etc/multipath/conf.d, so it runs in a private mount namespace with a temporary
directory as /etc. Its exit status is always 0. It prints one warning per line on standard error, and the effective configuration on
standard output. The program is unpacked once from the machine's package archive.

The parameter `of` selects the tools of a Debian release by its codename. The default is the machine's release. The tools of another
release run with that release's C library.
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

from scripts.hostlab import cache
from scripts.hostlab.errors import LabError
from scripts.hostlab.image import RELEASES
from scripts.hostlab.packages import Archive, release, sources

REQUIRE = "PATHMESH_REQUIRE_LAB"
_SECONDS, _SECONDS_EACH = 20.0, 0.5
_TIMESTAMP = re.compile(r"^[0-9]+\.[0-9]+ \| ", re.MULTILINE)
_ACCOUNTS = (Path("/etc/passwd"), Path("/etc/group"), Path("/etc/nsswitch.conf"))  # The parser looks up owner names.
_PARSE_SCRIPT = """
mount --bind "$1" /etc || exit
shift
for each in /etc/sets/*; do
    ln -sfn "$each" /etc/current || exit
    timeout 15 "$@" -t > "$each/out" 2> "$each/err"
    echo $? > "$each/status"
done
"""
_NO_PROGRAM = ("", "126", "127")
"""Exit statuses that mean the program did not run. A crash or a hang, in contrast, is blamed on the file.

Since 0.10.0, the parser never ends after an invalid `polling_interval`.
"""
_RELEASE = re.compile(r"multipath-tools v([0-9]+)\.([0-9]+)\.([0-9]+)")


@dataclass(frozen=True)
class ParserResult:
    """The parser's warnings, each with a file name and line number, and the effective configuration."""

    warnings: tuple[str, ...]
    effective: str


def tools(of: str = "") -> Path:
    """Return the directory of the unpacked tools, downloading them if needed. Raises LabError if they are unavailable."""
    return cache.build_entry(_cache_entry(of), lambda directory: _unpack(directory, of))


def _is_foreign(of: str) -> bool:
    return of not in ("", release())


def _cache_entry(of: str) -> Path:
    kind = f"{of}-multipath" if _is_foreign(of) else "multipath"
    return cache.entry_path(kind, release(), [path.read_text() for path in sources()])


def _unpack(directory: Path, of: str) -> None:
    work = directory / "work"
    work.mkdir()
    if _is_foreign(of):
        Archive(work, of).unpack(["multipath-tools", "libc6", "libgcc-s1"], directory, with_libraries=True)
    else:
        Archive(work).unpack(["multipath-tools"], directory, with_libraries=True)
    shutil.rmtree(work)
    for unneeded in ("etc", "usr/share", "var"):
        shutil.rmtree(directory / unneeded, ignore_errors=True)


def check_directory(directory: Path) -> ParserResult:
    """Parse DIR/multipath.conf and DIR/conf.d, whichever exist. Raises LabError if the parser cannot run."""
    files: dict[str, bytes] = {}
    for path in (directory / "multipath.conf", *sorted((directory / "conf.d").glob("*"))):
        if path.is_file():
            files[str(path.relative_to(directory))] = path.read_bytes()
    if not files:
        raise LabError(f"{directory}: neither multipath.conf nor conf.d with files in it")
    return check_files(files, shown=str(directory))


def check_files(files: Mapping[str, bytes], shown: str = "") -> ParserResult:
    """Parse files given by name (`multipath.conf`, `conf.d/NAME`). Warnings refer to them as `shown`/NAME."""
    return check_each([files], shown)[0]


def check_each(sets: Sequence[Mapping[str, bytes]], shown: str = "", of: str = "") -> list[ParserResult]:
    """Parse several independent sets of files. They share one namespace, so a set takes only a few hundredths of a second."""
    with tempfile.TemporaryDirectory(prefix="pathmesh-dropin-") as directory:
        etc = Path(directory) / "etc"
        etc.mkdir()
        for account_file in _ACCOUNTS:
            if account_file.is_file():
                shutil.copy(account_file, etc)
        (etc / "multipath").symlink_to("current/multipath")
        (etc / "multipath.conf").symlink_to("current/multipath.conf")
        set_dirs = [etc / "sets" / f"{number:06}" for number in range(len(sets))]
        for set_dir, files in zip(set_dirs, sets, strict=True):
            (set_dir / "multipath" / "conf.d").mkdir(parents=True)
            for name, content in files.items():
                (set_dir / name if name == "multipath.conf" else set_dir / "multipath" / name).write_bytes(content)
        result = _run(["sh", "-c", _PARSE_SCRIPT, "sh", str(etc), *_command(of)], _SECONDS + _SECONDS_EACH * len(sets))
        outputs = [tuple(_read(set_dir / name) for name in ("status", "err", "out")) for set_dir in set_dirs]
    failure = next((f"exit {status.strip()}: {err}" for status, err, _ in outputs if status.strip() in _NO_PROGRAM), "")
    if result.returncode or failure:
        lines = (failure or result.stderr).strip().splitlines() or [f"exit {result.returncode}"]
        raise LabError(f"the parser cannot be run: {lines[-1][:300]}", "it needs a mount namespace: root, or unprivileged user namespaces")
    return [_parser_result(status.strip(), err, out, f"{shown}/" if shown else "") for status, err, out in outputs]


def _read(path: Path) -> str:
    return path.read_text(errors="replace") if path.is_file() else ""


def _parser_result(status: str, errors: str, effective: str, prefix: str) -> ParserResult:
    text = _TIMESTAMP.sub("", errors)
    text = text.replace("/etc/multipath/conf.d", f"{prefix}conf.d").replace("/etc/multipath.conf", f"{prefix}multipath.conf")
    warnings = [line for line in text.splitlines() if line.strip()]
    crashed = [] if status == "0" else [f"the parser ended with exit status {status}"]
    return ParserResult((*warnings, *crashed), effective)


@lru_cache
def version(of: str = "") -> tuple[int, int, int]:
    """Return the version of the tools. Raises LabError if they are unavailable or do not report it."""
    result = _run([*_command(of), "-h"], _SECONDS)
    match = _RELEASE.search(result.stdout + result.stderr)
    if match is None:
        raise LabError("the tools do not report their version")
    major, minor, patch = map(int, match.groups())
    return major, minor, patch


def misprinted_keywords(of: str = "") -> frozenset[str]:
    """Return the defaults that `multipath -t` overwrites before it prints them. The daemon prints them correctly."""
    return frozenset({"force_sync", "retrigger_tries"} if version(of) <= (0, 9, 4) else ())


def why_not(of: str = "") -> str:
    """Return the reason why the parser cannot run, or an empty string. Downloads it only if `PATHMESH_REQUIRE_LAB` is set."""
    try:
        if not _cache_entry(of).is_dir() and not os.environ.get(REQUIRE):
            return "multipath-tools are not unpacked: ./scripts/check-dropin --fetch"
        check_each([{"multipath.conf": b"defaults {\n}\n"}], of=of)
    except LabError as error:
        return error.message
    return ""


def _program(root: Path) -> Path:
    for place in ("sbin/multipath", "usr/sbin/multipath"):
        if (root / place).is_file():
            return root / place
    raise LabError(f"{root} holds no multipath", f"rm -r {root}")


def _command(of: str) -> list[str]:
    """Return the command that runs `multipath` with its own libraries."""
    root = tools(of)
    directories = [root / "lib", root / "usr/lib", *root.glob("lib/*-linux-gnu"), *root.glob("usr/lib/*-linux-gnu")]
    libraries = ":".join(map(str, directories))
    if not _is_foreign(of):
        return ["env", f"LD_LIBRARY_PATH={libraries}", str(_program(root))]
    for directory in directories:
        for loader in directory.glob("ld-linux*.so.*"):
            if not loader.is_symlink():
                return [str(loader), "--library-path", libraries, str(_program(root))]
    raise LabError(f"{root} holds no dynamic loader", f"rm -r {root}")


def _run(command: Sequence[str], seconds: float) -> "subprocess.CompletedProcess[str]":
    """Run a command in a private mount namespace."""
    private = ["unshare", "--mount"] if os.geteuid() == 0 else ["unshare", "--map-root-user", "--mount"]
    cache.require_tools(["unshare", "mount"], "the parser's mount namespace")
    environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C"}
    try:
        return subprocess.run(
            [*private, *command], capture_output=True, text=True, errors="replace", timeout=seconds, check=False, env=environment
        )
    except subprocess.TimeoutExpired as error:
        raise LabError(f"the parser takes longer than {seconds:g} s") from error


def main(args: list[str]) -> int:
    """Print the parser's warnings. Return 0 if there are none, 1 if there are any, and 2 if the parser could not run."""
    if len(args) != 1 or args[0] in ("-h", "--help"):
        print("usage: scripts/check-dropin DIR | --fetch\n  DIR holds multipath.conf, conf.d, or both", file=sys.stderr)
        return 2
    try:
        if args[0] == "--fetch":
            for name in dict.fromkeys((release(), *RELEASES)):
                print(tools(name))
            return 0
        verdict = check_directory(Path(args[0]))
    except (LabError, OSError) as error:
        print(f"check-dropin: {error}", file=sys.stderr)
        return 2
    for line in verdict.warnings:
        print(line)
    return 1 if verdict.warnings else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

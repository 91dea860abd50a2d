"""The checks of both builds in a root file system with glibc 2.28, but no Python, no shell, and no network but loopback.

As a program, this module runs inside new mount and network namespaces, so its mounts end with it.
"""

import contextlib
import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from agent.demo.run import prepare_cluster
from agent.demo.san import SimulatedSan
from scripts.cluster.nodes import PATHMESH, START_SECONDS, wait_for
from scripts.hostlab.cache import TREE, require_tools, run
from scripts.hostlab.errors import LabError
from scripts.manual import tour
from scripts.standalone import runtime
from scripts.standalone.outputs import Outputs
from scripts.standalone.steps import expect, expect_in, run_steps

_FILE = "/root/pathmesh"
_HOST_PROGRAMS = ("bin/cat", "bin/env", "bin/grep", "lib/libpcre2-8.so.0")
"""Pathmesh reads files that can hang with these programs, which every host has."""
_ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root"}
_REGULAR_EXPRESSIONS = 'blacklist {\n devnode "^[[:alpha:]]{2}z\\\\>"\n wwid "a{2,1}"\n}\n'
_IMPORT_ALL = """
import importlib, pathlib, sys
import apprise
site = pathlib.Path(sys.path[-1])
files = [*site.glob("pathmesh/**/*.pyc"), *site.rglob("*.so")]
names = {".".join(file.relative_to(site).parts).replace(file.name, file.name.partition(".")[0]) for file in files}
names |= {file.name.partition(".")[0] for file in pathlib.Path(sys.path[1]).iterdir()}
for name in sorted(names):
    if not any(word in name for word in ("__", "migrations", "._test", "mypyc")):
        importlib.import_module(name)
print(len(apprise.Apprise().details()["schemas"]))
"""
_COUNT_SERVICES = 'import apprise; print(len(apprise.Apprise().details()["schemas"]))'


def check(outputs: Outputs) -> None:
    """Run all checks. Needs root. Raises LabError."""
    require_tools(["unshare", "mount", "chroot", "ip", "tar"], "checking the standalone build")
    run("sha256sum", "--check", outputs.checksums.name, cwd=outputs.checksums.parent)
    with tempfile.TemporaryDirectory(prefix="pathmesh-glibc-") as work:
        command = ["unshare", "--mount", "--net", sys.executable, "-m", __spec__.name, outputs.file.parent, work]
        if subprocess.run(command, cwd=TREE, check=False).returncode:
            raise LabError("a check on glibc 2.28 has failed")


class OldRoot:
    """The root and its steps. The simulated host runs outside, in a directory that has the same path inside."""

    def __init__(self, outputs: Outputs, work: Path) -> None:
        self._outputs, self._work, self._root = outputs, work, work / "root"
        self._san = SimulatedSan(work / "san", 1)
        self._audit = ("--config", str(work / "san/n1/pathmesh.toml"), "audit", "--local")

    def run(self) -> None:
        """Run the steps. Raises LabError."""
        self._create()
        (self._san.directory / "n1").mkdir()
        [host] = prepare_cluster(self._san, (str(PATHMESH),)).nodes
        (host.etc / "conf.d/local.conf").write_text(_REGULAR_EXPRESSIONS)
        (host.etc / "wwids").write_text("".join(f"/{wwid}/\n" for wwid in self._san.wwids.values()))
        self._san.fail("CT0.FC0")
        self._san.write()
        host.start_host()
        try:
            steps = [self._first_audit, self._same_verdicts_as_with_pip, self._signals_leave_nothing, self._unsuitable_directories]
            steps += [self._damaged_copies, self._foreign_code_is_ignored, self._demo_from_the_file, self._all_modules_load, self._tour]
            run_steps("glibc 2.28", steps)
        finally:
            host.stop("host")

    def _create(self) -> None:
        root = self._root
        tools = runtime.install()
        shutil.copytree(tools.sysroot / "lib64", root / "lib64", symlinks=True)
        for name in ("etc", "opt", "root", "proc", "dev/shm", "tmp", "usr/bin", "usr/lib"):
            (root / name).mkdir(parents=True)
        for name in _HOST_PROGRAMS:
            shutil.copy(tools.prefix / name, root / "usr" / name)
        (root / "etc/passwd").write_text("root:x:0:0::/root:/bin/sh\n")
        (root / "etc/group").write_text("root:x:0:\n")
        (root / "tmp").chmod(0o1777)
        run("cp", "-a", "/dev/null", "/dev/urandom", root / "dev")
        run("mount", "-t", "proc", "proc", root / "proc")
        self._san.directory.mkdir()
        inside = root / self._san.directory.relative_to("/")
        inside.mkdir(parents=True)
        run("mount", "--bind", self._san.directory, inside)
        run("ip", "link", "set", "lo", "up")
        shutil.copy(self._outputs.file, root / _FILE.lstrip("/"))
        run("tar", "-xzf", self._outputs.archive, "-C", root / "opt")
        [unpacked] = (root / "opt").iterdir()
        self._archive = Path("/opt", unpacked.name)

    def _start(self, *command: str | Path, **environment: str) -> "subprocess.Popen[str]":
        return subprocess.Popen(
            ["chroot", self._root, *command], env=_ENVIRONMENT | environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, text=True, start_new_session=True,
        )  # fmt: skip

    def _run(self, *command: str | Path, status: int = 0, **environment: str) -> str:
        with self._start(*command, **environment) as process:
            output, _ = process.communicate(timeout=3 * START_SECONDS)
        if process.returncode != status:
            raise LabError(f"{' '.join(map(str, command))}: exit {process.returncode} instead of {status}\n{output[-3000:]}")
        return output

    @contextlib.contextmanager
    def _leaving(self, *new_files: str) -> Iterator[None]:
        def files() -> set[str]:
            return set(run("find", self._root, "-path", self._root / "proc", "-prune", "-o", "-printf", "/%P\\n").splitlines())

        before = files()
        yield
        expect("the new files", sorted(files() - before)[:5], sorted(new_files))

    def _unpacked(self, name: str = "") -> list[Path]:
        return list(self._root.glob(f"tmp/pathmesh-??????{name}"))

    def _first_audit(self) -> None:
        expect_in(self._run(_FILE, "--version"), "(standalone file, with Python")
        with self._leaving("/root/report.html"):
            screen = self._run(_FILE, *self._audit, "--html", "/root/report.html", status=1)
            expect_in(self._run(_FILE, "audit", "--local"), "Failover: cannot tell")
        for text in (screen, (self._root / "root/report.html").read_text()):
            expect_in(text, "All 12 paths to array port", "is no longer visible to n1 in the fabric")

    def _same_verdicts_as_with_pip(self) -> None:
        """Compare all checks, including the one that judges the regular expressions."""
        own = json.loads(self._run(_FILE, *self._audit, "--json", status=1))["checks"]
        usual = json.loads(subprocess.run([PATHMESH, *self._audit, "--json"], capture_output=True, check=False).stdout)["checks"]
        expect("the differing checks", [mine for mine, other in zip(own, usual, strict=True) if mine != other], [])
        expect_in(json.dumps(own), "line 3: wwid is not a valid regular expression")

    def _signals_leave_nothing(self) -> None:
        cases = [(signal.SIGINT, ""), *((number, "/lib/*/*/*/scratch") for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP))]
        for number, sign_of_progress in cases:
            with self._leaving(), self._start(_FILE, *self._audit) as process:
                wait_for("the file has come far enough", lambda name=sign_of_progress: self._unpacked(name), START_SECONDS, 0.01)
                # Ctrl-C reaches the whole process group.
                (os.killpg if number == signal.SIGINT else os.kill)(process.pid, number)
                process.communicate(timeout=START_SECONDS)
            expect(f"the command has ended by {number.name}", process.returncode in (-number, 128 + number), True)

    def _unsuitable_directories(self) -> None:
        for name, mode, owner in (("open", 0o777, 0), ("group", 0o775, 0), ("foreign", 0o755, 65534)):
            (self._root / name / "own").mkdir(parents=True)
            (self._root / name).chmod(mode)
            os.chown(self._root / name, owner, owner)
            expect_in(self._run(_FILE, "--version", status=1, TMPDIR=f"/{name}/own"), f"another user can change /{name}\n")
        for options, cause in (("noexec", "mounted with noexec"), ("size=4m", "No space left"), ("ro", "Read-only")):
            run("mount", "-t", "tmpfs", "-o", options, "tmpfs", self._root / "tmp")
            with self._leaving():
                expect_in(self._run(_FILE, "--version", status=1), cause, "`export TMPDIR=~`")
                if options == "noexec":
                    self._run(_FILE, "--version", TMPDIR="/root")
            run("umount", self._root / "tmp")

    def _damaged_copies(self) -> None:
        content, copy = self._outputs.file.read_bytes(), self._root / "root/copy"
        for damaged in (content[: len(content) // 2], content[:-1000], content[:-1] + bytes([content[-1] ^ 1])):
            copy.write_bytes(damaged)
            copy.chmod(0o755)
            with self._leaving():
                expect_in(self._run("/root/copy", "--version", status=1), "damaged or incomplete")

    def _foreign_code_is_ignored(self) -> None:
        """Put a broken library wherever an ordinary Python would look for one."""
        planted = self._root / "tmp/lib"
        planted.mkdir()
        (planted / f"python{runtime.PYTHON.replace('.', '')}.zip").touch()
        (planted / "click.py").write_text("1 / 0")
        self._run(_FILE, "--version", PYTHONPATH="/tmp/lib", PYTHONHOME="/tmp")
        shutil.rmtree(planted)

    def _demo_from_the_file(self) -> None:
        with self._leaving(), self._start(_FILE, "demo", "--nodes", "1") as demo:
            try:
                screen = next((line for line in demo.stdout if "Ctrl-C" in line), "")
                expect_in(screen, "The demo is running")
                [python] = Path(f"/proc/{demo.pid}/task/{demo.pid}/children").read_text().split()
                variables = Path(f"/proc/{python}/environ").read_text().strip("\0").split("\0")
                expect("the environment for other programs", dict(entry.split("=", 1) for entry in variables), _ENVIRONMENT)
                expect_in(self._run(_FILE, "--demo", "status"), "1 of 1 node")
            finally:
                demo.send_signal(signal.SIGINT)
                demo.communicate(timeout=START_SECONDS)
        expect("the exit status", demo.returncode, 0)

    def _all_modules_load(self) -> None:
        services = self._run(self._archive / "libexec/pathmesh", "-I", "-B", "-c", _IMPORT_ALL)
        expect("the services of Apprise", services, run(sys.executable, "-c", _COUNT_SERVICES))

    def _tour(self) -> None:
        program = self._work / "bin/pathmesh"
        program.parent.mkdir()
        # The tour's relative paths must mean the same on both sides, but chroot changes the working directory.
        chroot = shlex.join([shutil.which("chroot", path=_ENVIRONMENT["PATH"]), str(self._root)])
        inside = shlex.quote(str(self._archive / "bin/pathmesh"))
        program.write_text(f'#!/bin/sh\nexec {chroot} /usr/bin/env --chdir="$PWD" {inside} "$@"\n')
        program.chmod(0o755)
        expect_in(run(program, "--version", cwd=self._san.directory), "(standalone archive, with Python")
        tour.main(program, self._san.directory)


if __name__ == "__main__":
    # A background job and `nohup` ignore these signals, and the programs under test would inherit that.
    for ignored in (signal.SIGINT, signal.SIGHUP):
        signal.signal(ignored, signal.default_int_handler)
    try:
        OldRoot(Outputs.inside(Path(sys.argv[1])), Path(sys.argv[2])).run()
    except LabError as error:
        sys.exit(str(error))

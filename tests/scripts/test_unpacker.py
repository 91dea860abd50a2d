"""The program at the beginning of the single file, with a shell script as its build."""

import os
import signal
import stat
import subprocess
from pathlib import Path

import pytest

from scripts.cluster.patience import patient
from scripts.standalone import outputs
from scripts.standalone.tree import FILES

BUILD = '#!/bin/sh\necho "$0"\nexec "$@"\n'
SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
WAY_FORWARD = "`export TMPDIR=~`"
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="the rule applies only to root")


def require(command, what, switch="PATHMESH_REQUIRE_TOOLS"):
    if subprocess.run(command, shell=True, capture_output=True, check=False).returncode:
        assert os.environ.get(switch) != "1", f"needs {what}"
        pytest.skip(f"needs {what}")


def pack(directory, name="payload"):
    """Return a single file whose build also has an empty file of this name, which may be one that no directory can have."""
    require("zstd --version && echo '#include <zstd.h>' | cc -E -", "a C compiler, zstd and libzstd-dev")
    tree, payload, file = directory / "tree", directory / "payload.zst", directory / "pathmesh"
    (tree / "bin").mkdir(parents=True)
    (tree / "bin/pathmesh").write_text(BUILD)
    (tree / ("x" * len(name))).touch()
    outputs.write_payload(tree, payload, Path("zstd"))
    plain = subprocess.check_output(["zstd", "-dc", payload]).replace(b"x" * len(name), name.encode())
    packed = subprocess.check_output(["zstd", "--check"], input=plain)
    subprocess.run(["cc", f"-DPAYLOAD_BYTES={len(packed)}", "-o", file, FILES / "unpack.c", "-lzstd"], check=True)
    file.write_bytes(file.read_bytes() + packed)
    return file


@pytest.fixture(scope="module")
def file(tmp_path_factory):
    return pack(tmp_path_factory.mktemp("file"))


@pytest.fixture
def temporary(tmp_path):
    """The empty directory in which the file unpacks itself. It must be empty again after the test."""
    directory = tmp_path / "above/temporary"
    directory.mkdir(parents=True)
    for path in (directory, directory.parent):
        path.chmod(0o755)
    yield directory
    assert list(directory.iterdir()) == []


def start(temporary, *command, pending=None):
    def prepare():
        for number in SIGNALS:
            signal.signal(number, signal.SIG_DFL)  # a background job ignores SIGINT
        if pending:
            signal.pthread_sigmask(signal.SIG_BLOCK, [pending])
            signal.raise_signal(pending)

    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    environment = {"PATH": os.environ["PATH"], "TMPDIR": str(temporary)}
    return subprocess.Popen(command, env=environment, text=True, start_new_session=True, preexec_fn=prepare, **pipes)


def run(temporary, *command, pending=None):
    with start(temporary, *command, pending=pending) as process:
        out, err = process.communicate(timeout=patient(60))
    return process.returncode, out, err


def expect_refusal(result, *phrases):
    status, out, err = result
    assert (status, out) == (1, "") and all(phrase in err for phrase in phrases), result


def test_the_build_is_private_and_its_status_is_returned(file, temporary):
    temporary.chmod(0o1777)
    with start(temporary, file, "sh", "-c", "read line; exit 7") as process:
        assert Path(process.stdout.readline()).is_relative_to(temporary)
        assert {path.stat().st_mode & (stat.S_IRWXG | stat.S_IRWXO) for path in temporary.rglob("*")} == {0}
    assert process.returncode == 7


@pytest.mark.parametrize("level", [".", ".."])
@pytest.mark.parametrize(
    ("mode", "owner"), [(0o757, -1), pytest.param(0o775, -1, marks=needs_root), pytest.param(0o1755, 65534, marks=needs_root)]
)
def test_nothing_is_unpacked_where_another_user_can_change_it(file, temporary, tmp_path, level, mode, owner):
    unsafe = (temporary / level).resolve()
    unsafe.chmod(mode)
    os.chown(unsafe, owner, -1)
    (tmp_path / "link").symlink_to(temporary)
    for directory in (temporary, tmp_path / "link"):
        expect_refusal(run(directory, file, "true"), f"another user can change {unsafe}\n", WAY_FORWARD)


@pytest.mark.parametrize(("options", "cause"), [("noexec", "mounted with noexec"), ("ro", "Read-only"), ("nr_inodes=3", "No space left")])
def test_an_unsuitable_file_system_is_reported_with_the_way_forward(file, temporary, options, cause):
    require("unshare --mount true", "a mount namespace", "PATHMESH_REQUIRE_NETNS")
    script = f'mount -t tmpfs -o {options} tmpfs "$TMPDIR" || exit 9; "$0" true; status=$?; ls -A "$TMPDIR"; exit $status'
    expect_refusal(run(temporary, "unshare", "--mount", "sh", "-c", script, file), cause, WAY_FORWARD)


@pytest.mark.parametrize("send", [os.kill, os.killpg])
@pytest.mark.parametrize("number", SIGNALS)
def test_a_signal_ends_the_command_and_leaves_nothing(file, temporary, send, number):
    with start(temporary, file, "cat") as process:
        process.stdin.write("running\n")
        process.stdin.flush()
        assert "running\n" in process.stdout
        send(process.pid, number)
        assert process.wait(patient(30)) == -number


def test_ctrl_c_while_unpacking_does_not_start_the_command(file, temporary):
    assert run(temporary, file, "true", pending=signal.SIGINT) == (-signal.SIGINT, "", "")


@pytest.mark.parametrize("damage", [lambda content: content[:-10], lambda content: content[:-1] + bytes([content[-1] ^ 1])])
def test_a_damaged_copy_runs_nothing(file, temporary, tmp_path, damage):
    copy = tmp_path / "copy"
    copy.write_bytes(damage(file.read_bytes()))
    copy.chmod(0o755)
    expect_refusal(run(temporary, copy, "true"), "damaged or incomplete")


@pytest.mark.parametrize("is_absolute", [False, True])
def test_a_damaged_name_cannot_leave_the_directory(temporary, tmp_path, is_absolute):
    file = pack(tmp_path, f"{temporary}/outside" if is_absolute else "../outside")
    expect_refusal(run(temporary, file, "true"), "damaged or incomplete")

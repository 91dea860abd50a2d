"""Directories that are read-only only for the agent, on real mounts. The first process of a PID namespace stands in for systemd."""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from apply.host.sandbox import ISCSI_DIRECTORIES, KEYS_DIRECTORY, LVM_DIRECTORIES, RESTART_HINT
from scripts.cluster.patience import patient

REPOSITORY = Path(__file__).parents[3]
NAMESPACES = ("unshare", "--map-root-user", "--mount", "--pid", "--fork", "--mount-proc")
DIRECTORIES = sorted({KEYS_DIRECTORY, *LVM_DIRECTORIES, *ISCSI_DIRECTORIES})
CREATE = f"for d in {' '.join(DIRECTORIES)}; do mkdir -p $HOST$d; done"

SYSTEMD = """
    mount -t tmpfs tmpfs $ROOT
    export HOST=/proc/1/root$ROOT
    mkdir -p $ROOT/proc/1 $ROOT/bin && ln -s $HOST $ROOT/proc/1/root
    printf '#!/bin/sh\\nmkdir $ROOT/etc/lvm/archive\\n' > $ROOT/bin/lvm
    printf '#!/bin/sh\\n[ $# = 8 ] && exit 21; mkdir -p $ROOT/etc/iscsi/nodes || exit 6\\n' > $ROOT/bin/iscsiadm
    sed -i "s|[$]ROOT|$ROOT|" $ROOT/bin/* && chmod +x $ROOT/bin/*
    eval "$BEFORE"
    unshare --mount sh -ec '
        for d in $DIRECTORIES; do [ ! -d $ROOT$d ] || mount --bind $ROOT$d $ROOT$d; done
        mount -o remount,bind,ro $ROOT
        eval "$AFTER"
        exec "$PYTHON" -c "$AGENT" $DIRECTORIES'
    exit
"""
AGENT = """
import asyncio, json, os, sys
from pathlib import Path
from apply.host.run_command import HostProgramRunner
from apply.host.sandbox import blocked_directories
from apply.volumes.iscsi import login
from apply.volumes.lvm import Lvm
from store.errors import UnavailableError

def failure(operation):
    try:
        asyncio.run(operation)
    except UnavailableError as error:
        return {"code": error.code, "message": error.message, "hint": error.hint}

root = Path(os.environ["ROOT"])
programs = HostProgramRunner(f"{root}/bin:/usr/bin:/bin")
lvm = failure(Lvm(programs, root).vgcreate("vg", "/dev/mapper/pool"))
iscsi = failure(login(programs, "iqn.2001-05.com.example:a", "127.0.0.1:3260", "default", root / "chap.toml", root))
print(json.dumps({"blocked": blocked_directories(sys.argv[1:], root), "lvm": lvm, "iscsi": iscsi}))
"""


def run_agent(root: Path, *, before: str = "", after: str = "") -> Any:
    """Return what a restricted process finds, if the host runs these commands before and after the restrictions are set up."""
    if subprocess.run([*NAMESPACES, "true"], capture_output=True, check=False).returncode:
        pytest.skip("mount and PID namespaces are not available")
    variables = {"ROOT": str(root), "BEFORE": before, "AFTER": after, "DIRECTORIES": " ".join(DIRECTORIES)}
    environment = {**os.environ, **variables, "PYTHON": sys.executable, "AGENT": AGENT}
    return json.loads(subprocess.check_output([*NAMESPACES, "sh", "-ec", SYSTEMD], env=environment, cwd=REPOSITORY, timeout=patient(120)))


def test_every_writable_directory_of_the_unit_is_checked() -> None:
    lines = (REPOSITORY / "packaging/pathmesh.service").read_text().splitlines()
    paths = [path for line in lines if line.startswith("ReadWritePaths=") for path in line.partition("=")[2].split()]
    assert sorted(path.removeprefix("-") for path in paths) == DIRECTORIES


def test_directories_created_after_the_start_need_a_restart(tmp_path: Path) -> None:
    result = run_agent(tmp_path, after=CREATE)
    assert result["blocked"] == DIRECTORIES
    for tool, code, directory in (("lvm", "lvm-failed", "/etc/lvm"), ("iscsi", "login-failed", "/etc/iscsi")):
        error = result[tool]
        assert (error["code"], error["hint"]) == (code, RESTART_HINT)
        assert "Read-only file system" in error["message"] and f"cannot write to {directory}" in error["message"]


def test_directories_that_existed_at_the_start_are_writable(tmp_path: Path) -> None:
    assert run_agent(tmp_path, before=CREATE) == {"blocked": [], "lvm": None, "iscsi": None}


def test_a_directory_that_was_replaced_needs_a_restart(tmp_path: Path) -> None:
    replace = "nsenter --target 1 --mount sh -c 'rmdir $ROOT/etc/lvm && mkdir $ROOT/etc/lvm'"
    result = run_agent(tmp_path, before=CREATE, after=replace)
    assert (result["blocked"], result["lvm"]["hint"], result["iscsi"]) == (["/etc/lvm"], RESTART_HINT, None)


@pytest.mark.parametrize("before", ["", f"{CREATE}; mount -o remount,ro $ROOT"], ids=["missing", "really-read-only"])
def test_no_restart_is_advised_if_it_would_not_help(tmp_path: Path, before: str) -> None:
    result = run_agent(tmp_path, before=before)
    assert result["blocked"] == []
    assert "restart" not in result["lvm"]["hint"] + result["iscsi"]["hint"]

"""A wrapper that runs a command under the restrictions of the shipped systemd unit, without systemd.

Usage, as root: `python confined.py WRITABLE... -- COMMAND...`

It applies the read-only root file system, the capabilities, NoNewPrivileges, MemoryDenyWriteExecute (Linux 6.3) and UMask. If
libseccomp and systemd-analyze are installed, it also restricts system calls and address families. It does not apply the cgroup
limits.
"""

import ctypes
import ctypes.util
import errno
import os
import re
import shutil
import socket
import subprocess
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

UNIT = Path(__file__).parents[2] / "packaging" / "pathmesh.service"
_CLONE_NEWNS, _PR_SET_MDWE = 0x20000, 65
_ALLOW, _ERRNO, _EQUAL = 0x7FFF0000, 0x50000, 4


class _Comparison(ctypes.Structure):
    """`struct scmp_arg_cmp` of seccomp_rule_add(3)."""

    _fields_ = (("arg", ctypes.c_uint), ("op", ctypes.c_int), ("a", ctypes.c_uint64), ("b", ctypes.c_uint64))


def prefix(*writable: Path) -> tuple[str, ...]:
    """Return the arguments to put before a command to confine it, or none if this user cannot create a mount namespace."""
    has_tools = os.geteuid() == 0 and all(map(shutil.which, ("unshare", "setpriv", "mount")))
    can_unshare = has_tools and subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode == 0
    return (sys.executable, __file__, *map(str, writable), "--") if can_unshare else ()


def _syscalls_in(group: str) -> Iterator[str]:
    listing = subprocess.run(["systemd-analyze", "syscall-filter", group], capture_output=True, text=True, check=True).stdout
    for name in re.findall(r"^ +([@\w-]+)$", listing, re.MULTILINE):
        yield from _syscalls_in(name) if name.startswith("@") else [name]


def _load_seccomp_filter(library: ctypes.CDLL, unit: Mapping[str, str]) -> None:
    library.seccomp_init.restype = ctypes.c_void_p
    rules, number = ctypes.c_void_p(library.seccomp_init(_ERRNO | errno.EPERM)), library.seccomp_syscall_resolve_name
    for name in set(_syscalls_in(unit["SystemCallFilter"])) - {"socket"}:
        library.seccomp_rule_add_array(rules, _ALLOW, number(name.encode()), 0, None)
    for family in unit["RestrictAddressFamilies"].split():
        library.seccomp_rule_add_array(rules, _ALLOW, number(b"socket"), 1, ctypes.byref(_Comparison(0, _EQUAL, getattr(socket, family))))
    if library.seccomp_load(rules):
        sys.exit("the filter of system calls was refused")


def main(arguments: list[str]) -> None:
    """Apply the restrictions and replace this process with the command."""
    unit, libc, split = dict(re.findall(r"^(\w+)=(.*)$", UNIT.read_text(), re.MULTILINE)), ctypes.CDLL(None), arguments.index("--")
    if libc.unshare(_CLONE_NEWNS):
        sys.exit("no mount namespace of its own")
    for args in (["--make-rprivate", "/"], *(["--bind", path, path] for path in arguments[:split]), ["-o", "remount,bind,ro", "/"]):
        subprocess.run(["mount", "--no-mtab", *args], check=True)
    os.umask(int(unit["UMask"], 8))
    if (seccomp := ctypes.util.find_library("seccomp")) and shutil.which("systemd-analyze"):
        _load_seccomp_filter(ctypes.CDLL(seccomp), unit)
    libc.prctl(_PR_SET_MDWE, *map(ctypes.c_ulong, (1, 0, 0, 0)))
    granted = ",".join(f"+{name.removeprefix('CAP_').lower()}" for name in unit["CapabilityBoundingSet"].split())
    os.execvp("setpriv", ["setpriv", "--no-new-privs", f"--bounding-set=-all,{granted}", *arguments[split + 1 :]])


if __name__ == "__main__":
    main(sys.argv[1:])

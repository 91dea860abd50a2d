"""A disk that returns EIO to the real SQLite, through the replaceable system calls of its VFS (sqlite.org/c3ref/vfs.html)."""

import _sqlite3
import contextlib
import ctypes
import errno
import os
from collections.abc import Iterator
from ctypes import CFUNCTYPE, c_char_p, c_int, c_int64, c_size_t, c_ssize_t, c_void_p
from dataclasses import dataclass
from pathlib import Path
from unittest.mock import patch

import pytest

_Pread = CFUNCTYPE(c_ssize_t, c_int, c_void_p, c_size_t, c_int64, use_errno=True)


class _Vfs(ctypes.Structure):
    _fields_ = (
        ("numbers", c_int * 3),
        ("pointers", c_void_p * 16),
        ("set_call", CFUNCTYPE(c_int, c_void_p, c_char_p, c_void_p)),
        ("get_call", CFUNCTYPE(c_void_p, c_void_p, c_char_p)),
    )


@dataclass
class Fault:
    """The next `count` reads of a file fail, after `skip` that work."""

    path: Path
    count: float
    skip: int = 0

    def strikes(self, descriptor: int) -> bool:
        if not self.count or Path(f"/proc/self/fd/{descriptor}").resolve() != self.path.resolve():
            return False
        if self.skip:
            self.skip -= 1
            return False
        self.count -= 1
        return True


@contextlib.contextmanager
def failing_reads(fault: Fault) -> Iterator[Fault]:
    """Apply a fault to the reads of SQLite and of `os.read`."""
    library = ctypes.CDLL(getattr(_sqlite3, "__file__", None))
    if not hasattr(library, "sqlite3_vfs_find"):
        pytest.skip("this Python does not export SQLite's functions")
    library.sqlite3_vfs_find.restype = ctypes.POINTER(_Vfs)
    vfs = library.sqlite3_vfs_find(None)
    name = b"pread64" if vfs.contents.get_call(vfs, b"pread64") else b"pread"
    original = vfs.contents.get_call(vfs, name)
    real_read = os.read

    @_Pread
    def pread(descriptor, buffer, size, offset):
        if fault.strikes(descriptor):
            ctypes.set_errno(errno.EIO)
            return -1
        return _Pread(original)(descriptor, buffer, size, offset)

    def read(descriptor, size):
        if fault.strikes(descriptor):
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        return real_read(descriptor, size)

    vfs.contents.set_call(vfs, name, pread)
    try:
        with patch("os.read", read):
            yield fault
    finally:
        vfs.contents.set_call(vfs, name, original)

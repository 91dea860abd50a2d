"""Locking memory, in a process of its own."""

import resource
import subprocess
import sys
from types import SimpleNamespace

import pytest

from agent.base import memory_lock
from scripts.cluster.patience import patient

PROGRAM = """
import ctypes, mmap, re, resource, sys
from agent.base.memory_lock import lock_memory

def kibibytes(name):
    return int(re.search(name + r":\\s+(\\d+)", open("/proc/self/status").read())[1])

resource.setrlimit(resource.RLIMIT_MEMLOCK, (0, 0))
is_exempt = ctypes.CDLL(None).mlock(None, None) == 0
lock_memory()
untouched = mmap.mmap(-1, 2**28)
assert (kibibytes("VmLck") > 2**18) == is_exempt
assert kibibytes("VmRSS") < 2**17
code = re.findall(r"r-xp .* /.*\\nSize: +(\\d+)(?s:.*?)Rss: +(\\d+)", open("/proc/self/smaps").read())
assert code and all(size == resident for size, resident in code) == is_exempt
"""


@pytest.mark.slow
def test_a_privileged_process_locks_all_code_but_no_untouched_data():
    subprocess.run([sys.executable, "-c", PROGRAM], check=True, timeout=patient(60))


BUFFERS_IN_THREADS = """
import re, types
from agent import main
from agent.base.settings.schema import LogSettings
from store.threads import WorkerThread

def mebibytes():
    return int(re.search(r"RssAnon:\\s+(\\d+)", open("/proc/self/status").read())[1]) >> 10

async def allocate(_):
    before = mebibytes()
    for thread in [WorkerThread("reader") for _ in range(8)]:
        await thread.run(lambda: len(b"x" * 2**23))
    assert mebibytes() - before < 24, mebibytes() - before

main._main = allocate
main.run_daemon(types.SimpleNamespace(log=LogSettings(), multipath=types.SimpleNamespace(socket="")))
"""


@pytest.mark.slow
def test_the_agent_does_not_keep_a_freed_buffer_for_each_thread():
    subprocess.run([sys.executable, "-c", BUFFERS_IN_THREADS], check=True, timeout=patient(60))


@pytest.mark.parametrize(("limit", "is_locked"), [(2**32, False), (resource.RLIM_INFINITY, True)])
def test_without_the_capability_even_a_generous_limit_prevents_the_lock(monkeypatch, limit, is_locked):
    limits, locked = [(limit, limit)], []
    libc = SimpleNamespace(mlockall=lambda _: 0 if limits[-1][0] else -1, mlock=lambda *span: locked.append(span))
    with monkeypatch.context() as patch:
        patch.setattr(memory_lock.ctypes, "CDLL", lambda *_, **__: libc)
        patch.setattr(resource, "getrlimit", lambda _: limits[-1])
        patch.setattr(resource, "setrlimit", lambda _, new: limits.append(new))
        memory_lock.lock_memory()
    assert (bool(locked), limits[-1]) == (is_locked, (limit, limit))

"""A wrapper of `pathmesh agent` that reports each use of a disk on the event loop, and can let all other uses hang.

SIGUSR1 begins the watch, and SIGUSR2 the hang. Only calls from Python are seen, so SQLite's are not. The files of the simulated
host's kernel count as memory.
"""

import asyncio
import os
import re
import signal
import sys
import threading
import traceback

TOUCHED = "disk used on the event loop"
_IN_MEMORY = re.compile(r"(.*\.host)?/(proc|sys|dev(?!/shm)|run)(/.*)?")
_FILE_EVENTS = {"open", "os.listdir", "os.scandir", "os.mkdir", "os.remove", "os.rename", "os.chmod"}
_OTHER_EVENTS = {"import", "subprocess.Popen", "socket.getaddrinfo", "socket.gethostbyaddr"}
_MAX_POOL_THREADS = 32
_hangs = threading.Event()
_never = threading.Event()


def _use_disk(subject):
    if threading.current_thread() is threading.main_thread():
        places = [f"{frame.f_code.co_filename}:{line}" for frame, line in traceback.walk_stack(sys._getframe(2))]
        os.write(2, f"{TOUCHED}: {subject} at {' < '.join(places[:8])}\n".encode())
    elif _hangs.is_set():
        _never.wait()


def _use_file(path):
    if not isinstance(path, int) and not _IN_MEMORY.fullmatch(os.fsdecode(path)):
        _use_disk(path)


def _audit(event, arguments):
    if event in _FILE_EVENTS:
        _use_file(arguments[0])
    elif event in _OTHER_EVENTS:
        _use_disk(arguments[0])


def _watched(function):
    def call(path, *arguments, **options):
        _use_file(path)
        return function(path, *arguments, **options)

    return call


def _watch(*_):
    sys.addaudithook(_audit)
    for name in ("stat", "access", "statvfs"):  # they raise no audit event
        setattr(os, name, _watched(getattr(os, name)))
    os.path.lexists = _watched(os.path.lexists)


def _hang(*_):
    _hangs.set()
    loop = asyncio.get_running_loop()
    for _ in range(_MAX_POOL_THREADS):
        loop.call_soon_threadsafe(loop.run_in_executor, None, _never.wait)


if __name__ == "__main__":
    from agent.cli import main

    signal.signal(signal.SIGUSR1, _watch)
    signal.signal(signal.SIGUSR2, _hang)
    sys.argv = sys.argv[1:]
    main()

"""Print a line of JSON with the time and the text of a domain's state file whenever libvirt replaces or removes it.

The argument is the name of the domain. The first line has the file as it was at the start. The text of a missing file is empty.
"""

import ctypes
import json
import os
import sys
import time
from pathlib import Path

STATE = Path("/run/libvirt/qemu")
IN_MOVED_TO = 0x80
IN_DELETE = 0x200


def read(file: Path) -> str:
    try:
        return file.read_text()
    except FileNotFoundError:
        return ""


def main() -> None:
    libc = ctypes.CDLL(None, use_errno=True)
    events = libc.inotify_init()
    if libc.inotify_add_watch(events, bytes(STATE), IN_MOVED_TO | IN_DELETE) < 0:
        raise OSError(ctypes.get_errno(), f"cannot watch {STATE}")
    os.nice(-10)  # libvirt may replace the file again within milliseconds.
    last = None
    while True:
        text = read(STATE / f"{sys.argv[1]}.xml")
        if text != last:
            print(json.dumps({"time": time.time(), "text": text}), flush=True)
        last = text
        os.read(events, 65536)


if __name__ == "__main__":
    main()

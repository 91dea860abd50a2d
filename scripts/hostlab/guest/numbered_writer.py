"""A service that writes numbered blocks, and counts those that `fsync` has confirmed. It exits at the first error.

Usage: numbered_writer.py write|verify FILE COUNTER. The file COUNTER, on another disk, grows by one byte for each confirmed block, and a
later run continues there. After SIGTERM, the service keeps writing for five seconds, like a database that is stopping.
"""

import os
import signal
import sys
import time

BLOCK_BYTES = 4096
PAUSE_SECONDS = 0.5
STOP_SECONDS = 5


def block(number: int) -> bytes:
    return (number + 1).to_bytes(8, "big") * (BLOCK_BYTES // 8)


def write(file: str, counter: str) -> None:
    data = os.open(file, os.O_WRONLY | os.O_CREAT)
    count = os.open(counter, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_DSYNC)
    stops: list[float] = []
    signal.signal(signal.SIGTERM, lambda *_: stops.append(time.monotonic() + STOP_SECONDS))
    while not stops or time.monotonic() < stops[0]:
        number = os.fstat(count).st_size
        os.pwrite(data, block(number), number * BLOCK_BYTES)
        os.fsync(data)
        os.write(count, b".")
        time.sleep(PAUSE_SECONDS)


def verify(file: str, counter: str) -> None:
    with open(counter, "rb") as count, open(file, "rb") as data:  # noqa: PTH123 (pathlib is slow to import in a guest)
        for number in range(len(count.read())):
            if data.read(BLOCK_BYTES) != block(number):
                sys.exit(f"{file} has lost block {number}")


if __name__ == "__main__":
    {"write": write, "verify": verify}[sys.argv[1]](*sys.argv[2:])

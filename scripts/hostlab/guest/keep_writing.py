"""A service that keeps writing to a file, and exits at the first error.

Usage: keep_writing.py FILE COUNTER. The file COUNTER grows by one byte for each write that has reached the disk.
"""

import os
import sys
import time

PAUSE_SECONDS = 0.2


def main(file: str, counter: str) -> None:
    data = os.open(file, os.O_WRONLY | os.O_CREAT | os.O_DSYNC)
    count = os.open(counter, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    while True:
        os.pwrite(data, os.urandom(4096), 0)
        os.write(count, b".")
        time.sleep(PAUSE_SECONDS)


if __name__ == "__main__":
    main(*sys.argv[1:])

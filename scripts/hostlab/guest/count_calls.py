"""A counter of the files that a program and its children open, the links that they read and the programs that they start.

Usage in a guest: count_calls.py SOCKET LOGIN_UID

It uses the kernel's audit (linux/audit.h), because strace would slow the program down so much that its schedule changes. It counts the
processes with this login UID that start later. Each connection to SOCKET receives the counts since the previous one, as JSON.
"""

import contextlib
import json
import os
import re
import select
import socket
import struct
import sys
from collections import Counter
from pathlib import Path

KINDS = {2: "opened", 257: "opened", 437: "opened", 89: "links", 267: "links", 59: "started"}
"""By system call of x86-64: open, openat, openat2, readlink, readlinkat and execve."""
SYSCALL_RECORD, PATH_RECORD = 1300, 1302
_UNUSED_RECORDS = (1307, 1309, 1320, 1327)
"""CWD, EXECVE, EOE and PROCTITLE."""
_NETLINK_AUDIT, _SO_RCVBUFFORCE = 9, 33
_REQUEST, _ACK = 1, 4
_GET, _SET, _ADD_RULE = 1000, 1001, 1011
_SET_ENABLED_PID_AND_BACKLOG = 0x15
_EXIT_LIST, _EXCLUDE_LIST, _ALWAYS = 4, 5, 2
_LOGIN_UID_FIELD, _TYPE_FIELD, _EQUAL = 9, 12, 0x40000000
_HEADER = struct.Struct("=IHHII")
_BUFFER_BYTES = 256 << 20
"""Enough for a scan of all open files between two reads."""
_CALL = re.compile(r' syscall=(\d+) .*?success=(\w+) .* comm="?([^" ]*)')
_NAME = re.compile(r' item=0 name="([^"]*)"')
_NUMBERED = re.compile(r"(?<=/sd)[a-z]+\b|[0-9a-f]*[0-9][0-9a-f]*(?![g-z])")


class Calls:
    """The counted calls. `totals` is by kind, and `names` by kind, program and the path without its numbers."""

    def __init__(self) -> None:
        self.totals: Counter[str] = Counter()
        self.names: dict[str, Counter[str]] = {kind: Counter() for kind in KINDS.values()}
        self._kind = self._program = ""

    def add(self, record_type: int, text: str) -> None:
        """Count one record. A call's paths follow it in records of their own. A failed call counts, unless it would start a program."""
        if record_type == SYSCALL_RECORD and (call := _CALL.search(text)):
            kind, self._program = KINDS.get(int(call[1]), ""), call[3]
            self._kind = "" if kind == "started" and call[2] != "yes" else kind
            if self._kind:
                self.totals[kind] += 1
        elif record_type == PATH_RECORD and self._kind and (name := _NAME.search(text)):
            self.names[self._kind][f"{self._program} {_NUMBERED.sub('*', name[1])}"] += 1


def disk_bytes(diskstats: str) -> dict[str, int]:
    """Return the bytes that were read from all paths of the SAN, and those written to the guest's own disk."""
    rows = [line.split() for line in diskstats.splitlines()]
    return {
        "san_bytes": 512 * sum(int(row[5]) for row in rows if re.fullmatch("sd[a-z]+", row[2])),
        "written_bytes": 512 * sum(int(row[9]) for row in rows if row[2] == "ubda"),
    }


def _connect() -> socket.socket:
    return socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_AUDIT)


def _message(message_type: int, payload: bytes, flags: int = _REQUEST) -> bytes:
    return _HEADER.pack(_HEADER.size + len(payload), message_type, flags, 0, 0) + payload


def _add_rule(rule_list: int, field: int, value: int) -> None:
    """Add a rule with one condition, as a `struct audit_rule_data`."""
    calls = sum(1 << number for number in KINDS).to_bytes(256, "little")
    arrays = b"".join(struct.pack("=I252x", first) for first in (field, value, _EQUAL))
    with _connect() as control:
        control.send(_message(_ADD_RULE, struct.pack("=III", rule_list, _ALWAYS, 1) + calls + arrays + bytes(4), _REQUEST | _ACK))
        if error := -struct.unpack_from("=i", control.recv(8192), _HEADER.size)[0]:
            raise OSError(error, f"the audit rule was refused: {os.strerror(error)}")


def _lost_records() -> int:
    with _connect() as control:
        control.send(_message(_GET, b""))
        return int(struct.unpack_from("=7I", control.recv(8192), _HEADER.size)[6])


def main(path: str, login_uid: int) -> None:
    """Count until killed."""
    records, server, calls = _connect(), socket.socket(socket.AF_UNIX), Calls()
    records.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _BUFFER_BYTES)
    records.send(_message(_SET, struct.pack("=8I", _SET_ENABLED_PID_AND_BACKLOG, 1, 0, os.getpid(), 0, 0, 0, 0)))
    records.setblocking(False)
    for record_type in _UNUSED_RECORDS:
        _add_rule(_EXCLUDE_LIST, _TYPE_FIELD, record_type)
    _add_rule(_EXIT_LIST, _LOGIN_UID_FIELD, login_uid)
    server.bind(path)
    server.listen()
    while True:
        # Waking up for each record would interrupt the measured program at each call.
        is_asked = select.select([server], [], [], 2.0)[0]
        with contextlib.suppress(BlockingIOError):
            while record := records.recv(8192):
                calls.add(_HEADER.unpack_from(record)[1], record[_HEADER.size :].decode(errors="replace"))
        if is_asked:
            os.sync()
            counts = {"totals": calls.totals, "names": calls.names, "lost": _lost_records()}
            with server.accept()[0] as client:
                client.sendall(json.dumps(counts | disk_bytes(Path("/proc/diskstats").read_text())).encode() + b"\n")
            calls = Calls()


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))

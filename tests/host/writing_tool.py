"""A check that other tests add to their boots: an audit leaves the host as it is, although one of its tools tries to write."""

import json
from collections.abc import Callable
from typing import Any

from scripts.cluster.nodes import wait_for
from scripts.hostlab.node import Node

TOOL = "/usr/sbin/grep"
"""Pathmesh finds this file before the real program."""
SCRIPT = """#!/bin/sh
if [ -n "$LVM_SUPPRESS_FD_WARNINGS" ]; then  # only Pathmesh sets this
    exec 3>&2 2> /dev/null
    # Each program is slow in a guest, and Pathmesh waits only 5 s for this tool.
    for directory in /etc /var/log /var/tmp /tmp; do echo new >> $directory/history/old; done
    files="/etc/history/old /var/log/history/old /var/tmp/history/old /tmp/history/old"
    chmod 600 $files; rm $files; mkdir /etc/history/new /var/log/history/new /var/tmp/history/new /tmp/history/new
    read witness < /run/witness.pid && kill $witness
    while [ -e /run/hang ]; do sleep 0.1; done
    exec 2>&3
fi
exec /usr/bin/grep "$@"
"""
HISTORIES = "/etc/history /var/log/history /var/tmp/history /tmp/history"
STATE = f"find {HISTORIES} /etc /root /tmp /var/tmp /dev/shm -mindepth 1 -printf '%p %s %T@ %m\\n' | sort; grep -v /mnt /proc/1/mountinfo"
"""The files and the mounts. A test may unmount /mnt."""


def audit_with_writing_tool(node: Node, option: str, while_it_hangs: Callable[[], object] | None = None) -> Any:
    """Run `pathmesh audit` with an option, and return its report. Fail if a file or a mount has changed."""
    guest = node.guest
    guest.run(f"for directory in {HISTORIES}; do mkdir -p $directory; echo old > $directory/old; done")
    if while_it_hangs is not None:
        guest.run("touch /run/hang")
    witness = guest.start(["sleep", "600"], "/dev/null")  # the tool cannot leave a file, so it ends this process to show that it runs
    guest.write("/run/witness.pid", f"{witness}\n")
    guest.write(TOOL, SCRIPT)
    before = guest.run(f"chmod +x {TOOL}; {STATE}").out

    audit = guest.start(["sh", "-c", f"exec pathmesh audit {option} -o json > /run/report.json"], "/run/audit.log")
    wait_for("the tool runs", lambda: has_ended(node, witness), 120, 0.2)
    if while_it_hangs is not None:
        while_it_hangs()
        guest.run("rm /run/hang")
    wait_for("the audit has ended", lambda: has_ended(node, audit), 300, 0.5)

    changes = set(guest.run(f"rm {TOOL}; {STATE}").out.splitlines()) ^ set(before.splitlines())
    assert not changes, "\n".join(sorted(changes))
    guest.run(f"rm -r {HISTORIES}")
    return json.loads(guest.read("/run/report.json"))


def has_ended(node: Node, pid: int) -> bool:
    """Return whether a process in the guest has exited."""
    return node.guest.run(f"ps -o state= -p {pid}", check=False).out.strip() in ("", "Z")

"""Generated changes during an outage fail no write, and take effect after it. The agent runs under its systemd unit.

`PATHMESH_OUTAGE_SEED` selects another sequence of changes.
"""

import math
import os
import time

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.node import CONF_DIR, QUEUEING_DROP_IN, begin, wait_cells, wait_in_sync
from tests.host.queueing.changes import CONFIGURED, LATEST_CHANGE, LONG, MAX_INTERVAL, OWN_FILE, UNMANAGED, Settings, generate
from tests.host.writing_tool import has_ended

CHANGES = 30
MAPS = (CONFIGURED, UNMANAGED)
WRITER = ("python3", "/lab/guest/numbered_writer.py")


class Writer:
    """A process that writes numbered blocks to a map, and exits at the first error."""

    def __init__(self, node, wwid):
        self._node = node
        self._files = (node.disk(wwid), f"/root/{wwid}.count")
        self._log = f"/var/log/{wwid}.log"
        self._pid = node.guest.start([*WRITER, "write", *self._files], self._log)

    def confirmed_blocks(self):
        return len(self._node.guest.run(["cat", self._files[1]], check=False).out)

    def check(self):
        assert not has_ended(self._node, self._pid), self._node.guest.read(self._log)

    def wait_for_progress(self):
        before = self.confirmed_blocks()
        wait_for("the writer goes on", lambda: self.confirmed_blocks() > before + 1 or has_ended(self._node, self._pid), 60, 0.5)
        self.check()

    def stop_and_verify(self):
        self.check()
        self._node.guest.run(["kill", str(self._pid)])
        wait_for("the writer has stopped", lambda: has_ended(self._node, self._pid), 30, 0.5)
        assert not self._node.guest.read(self._log)
        self._node.guest.run(["blockdev", "--flushbufs", self._files[0]])
        self._node.guest.run([*WRITER, "verify", *self._files])


def queueing(node):
    """Return multipathd's words for the queueing of each map, and whether the kernel queues, by WWID."""
    rows = (line.split("|") for line in node.guest.run("multipathd show maps raw format '%w|%Q|%f'").out.splitlines())
    return {wwid: (shown, "queue_if_no_path" in features) for wwid, shown, features in rows}


def as_shown(retries):
    """Return what `queueing` reports for a map with a working path and this `no_path_retry`."""
    return {"": ("-", False), "fail": ("off", False), "queue": ("on", True)}.get(retries, (f"{retries} chk", True))


def deadlines(node):
    """Return the time at which each map without paths would fail its I/O, on this machine's clock."""
    result = {}
    for wwid, (shown, queues) in queueing(node).items():
        assert queues, f"{wwid} no longer queues: {shown}"
        result[wwid] = time.monotonic() + int(shown.split()[0]) if shown.endswith(" sec") else math.inf
    return result


def keeps_queueing(node):
    return "queueing-kept" in {note["code"] for note in node.apply()["notes"]}


def make(node, change):
    """Make a change, and wait until the node has applied it. An edit of the host's own file stays unread."""
    if not change.command:
        node.guest.write(OWN_FILE, change.after.own_text)
        return
    words = [node.get("/v1/history")["edits"][0]["edit"] if word == LATEST_CHANGE else word for word in change.command]
    node.run(*words, stdin=change.stdin)
    wait_in_sync([node])
    interval = node.guest.run("multipathd show config local | grep -w polling_interval").out.split()[1]
    assert int(interval) == change.after.interval, "a setting of the whole host applies during the outage"


@pytest.mark.nightly
@pytest.mark.parametrize(("release", "seed"), [("bookworm", 1), ("trixie", 2)])
def test_changes_fail_no_write_and_take_effect_after_the_outage(guests, seed):
    changes = generate(int(os.environ.get("PATHMESH_OUTAGE_SEED", seed)), CHANGES)
    first, last = Settings(), changes[-1].after
    with guests("n1", systemd=True) as [n1]:
        n1.san.up(len(MAPS))
        n1.guest.write(OWN_FILE, first.own_text)
        n1.allow_by_hand(UNMANAGED)
        defaults = (f"no-path-retry={LONG}", f"polling-interval={first.interval}", f"max-polling-interval={MAX_INTERVAL}")
        begin([n1], ("defaults", "set", *defaults), ("lun", "add", CONFIGURED, "--alias", "data"))
        wait_cells([n1], CONFIGURED, "healthy")
        assert queueing(n1) == dict.fromkeys(MAPS, as_shown(LONG))
        writers = [Writer(n1, wwid) for wwid in MAPS]
        for writer in writers:
            writer.wait_for_progress()

        devices = {wwid: [path.device for path in n1.san.paths(wwid)] for wwid in MAPS}
        for device in devices[CONFIGURED] + devices[UNMANAGED]:
            n1.san.offline(device)
        wait_for("both maps count down", lambda: math.inf not in deadlines(n1).values(), 30, 0.5)
        earliest = deadlines(n1)
        for number, change in enumerate(changes, start=1):
            print(f"change {number}: {change}", flush=True)
            make(n1, change)
            for wwid, deadline in deadlines(n1).items():
                assert deadline > earliest[wwid] - 10, f"{wwid} queues for less time"  # the countdown and the query are not exact
            for writer in writers:
                writer.check()

        # The transport deletes the devices of a long outage, and then `flush_on_last_del` ends the queueing.
        n1.run("lun", "set", "data", "flush-on-last-del=always")
        n1.run("apply", "--now")
        wait_in_sync([n1])
        assert keeps_queueing(n1)
        for device in devices[CONFIGURED]:
            n1.guest.run(f"echo 1 > /sys/block/{device}/device/delete")  # `San.delete` waits for udev, whose reads are queued too
        wait_for("multipathd has removed the paths", lambda: CONFIGURED not in n1.guest.run("multipathd show paths format %w").out, 60)
        assert deadlines(n1)[CONFIGURED] > earliest[CONFIGURED] - 10

        for device in devices[UNMANAGED]:
            n1.san.online(device)
        n1.san.rescan()
        for writer in writers:
            writer.wait_for_progress()
        wait_for("no value is kept", lambda: not n1.guest.exists(f"{CONF_DIR}/{QUEUEING_DROP_IN}"), 90, 1)
        expected = {wwid: as_shown(retries) for wwid, retries in last.retries().items()}
        try:
            wait_for("the chosen values are in effect", lambda: queueing(n1) == expected, 30, 1)
        finally:
            print(f"expected {expected}, found {queueing(n1)}")
        wait_for("the note has ended", lambda: not keeps_queueing(n1), 10, 0.5)
        wait_in_sync([n1])
        for writer in writers:
            writer.stop_and_verify()

        # Only now may the deletion of the last device end the queueing.
        n1.run("lun", "set", "data", "no-path-retry=queue")
        wait_in_sync([n1])
        n1.guest.start(["sh", "-c", "exec sleep 600 < /dev/mapper/data"], "/var/log/user.log")
        for path in n1.san.paths(CONFIGURED):
            n1.san.delete(path.device)
        wait_for("the map was flushed", lambda: queueing(n1)[CONFIGURED] == as_shown("fail"), 30, 0.5)

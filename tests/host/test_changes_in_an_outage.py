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
from tests.host.queueing.observers import Writer, as_shown, keeps_queueing, queueing

CHANGES = 30
MAPS = (CONFIGURED, UNMANAGED)


def deadlines(node):
    """Return the time at which each map without paths would fail its I/O, on this machine's clock."""
    result = {}
    for wwid, (shown, queues) in queueing(node).items():
        assert queues, f"{wwid} no longer queues: {shown}"
        result[wwid] = time.monotonic() + int(shown.split()[0]) if shown.endswith(" sec") else math.inf
    return result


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

"""Observers of an outage in a guest: a writer, the queueing of the maps, and the agent's note."""

from scripts.cluster.nodes import wait_for
from tests.host.writing_tool import has_ended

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


def keeps_queueing(node):
    return "queueing-kept" in {note["code"] for note in node.apply()["notes"]}

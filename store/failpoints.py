"""Failpoints: named places where a test can kill the process, to verify crash recovery.

Each place that must survive a crash calls `failpoint` with its name. All names are listed in `FAILPOINTS`, so that tests can
enumerate them. In a normal run, a call costs one comparison.
"""

import os
import signal

FAILPOINTS: dict[str, str] = {
    "store.commit.before": "a transaction with edits is about to be committed",
    "store.commit.after": "a transaction with edits is committed, but its result is not announced",
    "store.rebase.before": "a transaction with a new checkpoint is written, but not committed",
    "store.rebase.after": "a transaction with a new checkpoint is committed, but its result is not announced",
    "keys.prepared": "the new keys are on disk next to the old keys, but no edit registers them",
    "keys.registered": "the edit that registers the new keys is committed, but the key files are not replaced",
    "keys.replaced": "one key file is replaced, but the next one may not be",
    "keys.installed": "all key files are replaced, but the database and the watermark still have the old actor",
    "keys.adopted": "the database has the new actor, but the watermark still has the old actor",
    "setup.keys": "init or join has written the keys, and no other node knows them yet",
    "setup.admitted": "the sponsor has registered the joining node, which has not stored the response yet",
    "setup.stored": "the joining node has stored the response, but has not written its watermark file",
    "restore.prepared": "the backup's database is staged without keys, and the restore is not committed",
    "restore.decided": "the restore is committed, but no file is replaced yet",
    "restore.half": "the previous files are saved, and the keys and the watermark are restored, but the database is not",
    "restore.swapped": "all files are restored, but the staging directory still exists",
    "apply.reconcile.journal.written": "the intent is recorded in the journal, and the host is unchanged",
    "apply.files.allow_list_file.owned": "the ownership rows are written, and the allow-list is unchanged",
    "apply.files.allow_list_file.appended": "the allow-list has the new lines, but their ownership rows are unconfirmed",
    "apply.install.temporary": "a drop-in's temporary file is written and synced, but not renamed",
    "apply.install.renamed": "one drop-in is renamed into place, but the next one may not be",
    "apply.installed": "all drop-ins are installed, but multipathd is not reconfigured",
    "apply.reconfigured": "`reconfigure` was sent to multipathd, but the result is not verified",
    "apply.verified": "the host's state is verified, but the journal is still open",
    "apply.pruned": "managed lines are removed from the allow-list, but their ownership rows remain",
    "apply.rollback.restored": "the previous files are restored after a failure, but multipathd is not reconfigured",
    "apply.done": "the outcome is recorded and the journal is closed",
    "task.rescan.recorded": "the devices from before the scan are recorded, and nothing is scanned yet",
    "task.rescan.scanned": "the SCSI hosts are scanned, but the result is not recorded",
    "task.resize.recorded": "the map's former size is recorded, and the host is unchanged",
    "task.resize.rescanned": "the paths have the new size, but the map does not",
    "task.resize.map_resized": "`resize map` was sent to multipathd, but the size is not read back",
    "task.resize.path_added": "one path that was left out is added to the map, but the next one may not be",
    "task.resize.volume_resized": "`pvresize` has finished, but the result is not recorded",
    "task.retire.recorded": "the LUN's paths are recorded, and the host is unchanged",
    "task.retire.queueing_recorded": "the intent to end a dead LUN's queueing is recorded, but its map still queues",
    "task.retire.queueing_ended": "`disablequeueing` was sent to multipathd, but the result is not read back",
    "task.retire.path_dropped": "the stale devices of a dead LUN are deleted, and its map may queue again",
    "task.retire.revived": "a LUN whose path has returned queues again, but the task's failure is not recorded",
    "task.retire.disallowed": "one entry of the LUN is removed from the allow-list, but its map still exists",
    "task.retire.map_removed": "`del map` was sent to multipathd, but the LUN's devices still exist",
    "task.retire.devices_deleted": "the LUN's devices are deleted, but the result is not recorded",
}

_armed = os.environ.get("PATHMESH_FAILPOINT", "")


def failpoint(name: str) -> None:
    """Kill this process with SIGKILL, simulating a power cut, if `PATHMESH_FAILPOINT` is set to `name`."""
    if name not in FAILPOINTS:
        raise LookupError(f"failpoint {name!r} is not in the table store/failpoints.py")
    if _armed == name:
        os.kill(os.getpid(), signal.SIGKILL)

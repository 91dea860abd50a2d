"""Failpoints: named places where a test can kill the process, to verify crash recovery.

Each place that must survive a crash calls `failpoint` with its name. All names are listed in `FAILPOINTS`, so that tests can
enumerate them. In a normal run, a call costs one comparison.
"""

import os
import signal

FAILPOINTS: dict[str, str] = {
    "store.commit.before": "a transaction with edits is about to be committed",
    "store.commit.after": "a transaction with edits is committed, nobody has been told",
    "store.rebase.before": "a transaction with a new base is written, not committed",
    "store.rebase.after": "a transaction with a new base is committed, nobody has been told",
    "keys.prepared": "new keys are on the disk beside the old ones; no edit names them",
    "keys.registered": "the edit with the new keys is committed; the key files are the old ones",
    "keys.replaced": "one key file is the new one; the next one may not be",
    "keys.installed": "all key files are the new ones; database and guard name the old actor",
    "keys.adopted": "the database names the new actor; the guard the old one",
    "setup.keys": "init or join has written the keys, and no other node knows them yet",
    "setup.admitted": "the sponsor has registered the joining node, which has not stored the answer yet",
    "setup.stored": "the joining node has stored the answer, and its guard file is not written yet",
    "restore.prepared": "the database of a backup waits beside the node's own, without keys, and the restore is not committed",
    "restore.decided": "they are to take their place; none has",
    "restore.half": "the former files are kept; keys and guard are the backup's, the database is not",
    "restore.swapped": "all are in place; the folder in which they waited is still there",
    "apply.reconcile.journal.written": "the intent is journalled; the host is untouched",
    "apply.files.allow_list_file.owned": "ownership rows are written; the allow-list is untouched",
    "apply.files.allow_list_file.appended": "the allow-list has the new lines; the rows are not confirmed",
    "apply.install.temporary": "a drop-in's temporary file is written and synced, not renamed",
    "apply.install.renamed": "one drop-in is renamed into place; the next one may not be",
    "apply.installed": "all drop-ins are in place; multipathd has not been told",
    "apply.reconfigured": "multipathd was told; nothing is verified",
    "apply.verified": "the host was read back and is right; the journal is still open",
    "apply.pruned": "managed lines were taken from the allow-list; the rows are still there",
    "apply.rollback.restored": "the previous files are back after a failure; multipathd has not been told",
    "apply.done": "the outcome is recorded and the journal closed",
}

_armed = os.environ.get("PATHMESH_FAILPOINT", "")


def failpoint(name: str) -> None:
    """Kill this process with SIGKILL, simulating a power cut, if `PATHMESH_FAILPOINT` is set to `name`."""
    if name not in FAILPOINTS:
        raise LookupError(f"failpoint {name!r} is not in the table store/failpoints.py")
    if _armed == name:
        os.kill(os.getpid(), signal.SIGKILL)

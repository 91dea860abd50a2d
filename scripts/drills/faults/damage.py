"""Files of a node that are damaged, or are another's."""

import shutil
import signal
from collections.abc import Callable
from pathlib import Path

from scripts.cluster.sample import LUN_A, LUN_B
from scripts.drills.acknowledged_edits import PATIENCE
from scripts.drills.drill import drill
from scripts.drills.files import contents, cut, flip
from scripts.drills.harness import Rig
from scripts.drills.waits import has_maps, refused, tells


def _survives(rig: Rig, name: str, harm: Callable[[Path], object], ending: int = signal.SIGTERM) -> None:
    """The second node comes back after this was done to a file of its state."""
    n1, n2 = rig.holders
    n2.stop("agent", ending, PATIENCE)
    harm(n2.directory / "state" / name)
    rig.ledger.write(n1)
    rig.bring_back(n2)


@drill(19, "a damaged database is filled again by peers", long=True)
def database_damaged(rig: Rig) -> str:
    rig.start("editor")
    for harm in (cut, Path.unlink):
        _survives(rig, "pathmesh.db", harm)
    for harm in (flip, cut, Path.unlink):
        _survives(rig, "pathmesh.db-wal", harm, signal.SIGKILL)
    _survives(rig, "pathmesh.db-shm", lambda path: path.write_bytes(rig.chance.randbytes(32768)), signal.SIGKILL)
    return "whole and writing after: database cut, deleted; WAL flipped, cut, deleted; -shm random"


@drill(20, "one wrong bit in the database's header heals by itself")
def header_bit(rig: Rig) -> str:
    rig.start("editor")
    offsets = (18, 47, rig.chance.randrange(100))  # with these two SQLite says "read-only" and "unsupported", not "damaged"
    for offset in offsets:
        _survives(rig, "pathmesh.db", lambda path, offset=offset: flip(path, offset, 4))
    return f"whole and writing after a bit in each of the bytes {offsets}"


@drill(21, "one wrong bit in a stored edit is found and mended, and stops nobody else")
def edit_bit(rig: Rig) -> str:
    n1, n2 = rig.start("editor")
    n1.start_host()
    rig.ledger.write(n1, LUN_A, alias="storage-one")
    rig.settle()
    _survives(rig, "pathmesh.db", lambda path: path.write_bytes(path.read_bytes().replace(b"storage-one", b"stopage-one")))
    tells(n2, "edits-mended")
    rig.ledger.write(n2, LUN_B, alias="later")
    has_maps(n1, "storage-one", "later")
    return "edits-mended; the peer went on applying"


@drill(22, "a node goes on without a good guard file", long=True)
def guard_damaged(rig: Rig) -> str:
    _, n2 = rig.start("editor")
    for harm in (flip, cut, Path.unlink):
        _survives(rig, "guard", harm)

    def directory_for_a_start(path: Path) -> None:
        path.unlink()
        path.mkdir()
        refused(n2, "agent", naming="guard")
        path.rmdir()

    _survives(rig, "guard", directory_for_a_start)
    return "went on: flipped, cut, deleted; a directory in its place is refused by name"


@drill(23, "no start with a key file that is damaged or open to others", long=True)
def keys_damaged(rig: Rig) -> str:
    [node] = rig.start()
    node.stop(seconds=PATIENCE)
    keys = contents(node.directory / "keys")
    for path, whole in keys.items():
        for harm in (lambda path: flip(path, -20), lambda path: path.write_bytes(b""), lambda path: path.chmod(0o644)):
            harm(path)
            refused(node, "agent", naming=path.name)
            path.write_bytes(whole)
            path.chmod(0o600)
    rig.bring_back(node)
    return f"each of {len(keys)} files refused by name: a bit of the secret flipped, empty, mode 0644"


@drill(24, "no start with another member's keys")
def foreign_keys(rig: Rig) -> str:
    n1, n2 = rig.start("editor")
    n2.stop(seconds=PATIENCE)
    own = contents(n2.directory / "keys")
    for pattern in ("signing.key", "*.key"):
        for path in (n1.directory / "keys").glob(pattern):
            shutil.copy(path, n2.directory / "keys")
        refused(n2, "agent", naming=".key")
    for path, whole in own.items():
        path.write_bytes(whole)
    rig.bring_back(n2)
    return "refused with its signing key, and with all its keys; back with its own"

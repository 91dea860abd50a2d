"""Drills with node files that are corrupted or belong to another node."""

import shutil
import signal
from collections.abc import Callable
from pathlib import Path

from scripts.cluster.sample import LUN_A, LUN_B
from scripts.drills.acknowledged_edits import DRILL_WAIT_SECONDS
from scripts.drills.drill import drill
from scripts.drills.files import flip_bit, read_tree, truncate_half
from scripts.drills.harness import DrillHarness
from scripts.drills.waits import assert_refused, wait_for_finding, wait_for_maps


def _assert_recovers(rig: DrillHarness, name: str, damage: Callable[[Path], object], stop_signal: int = signal.SIGTERM) -> None:
    """Stop the second node, damage one file in its state directory, and check that the node recovers."""
    n1, n2 = rig.replicas
    n2.stop("agent", stop_signal, DRILL_WAIT_SECONDS)
    damage(n2.directory / "state" / name)
    rig.edits.write(n1)
    rig.recover(n2)


@drill(19, "a damaged database is rebuilt from peers", long=True)
def database_damaged(rig: DrillHarness) -> str:
    rig.start("editor")
    for damage in (truncate_half, Path.unlink):
        _assert_recovers(rig, "pathmesh.db", damage)
    for damage in (flip_bit, truncate_half, Path.unlink):
        _assert_recovers(rig, "pathmesh.db-wal", damage, signal.SIGKILL)
    _assert_recovers(rig, "pathmesh.db-shm", lambda path: path.write_bytes(rig.random.randbytes(32768)), signal.SIGKILL)
    return "recovered from: database truncated, deleted; WAL corrupted, truncated, deleted; -shm randomised"


@drill(20, "a node recovers automatically from a flipped bit in the database header")
def header_bit(rig: DrillHarness) -> str:
    rig.start("editor")
    offsets = (18, 47, rig.random.randrange(100))  # for the first two, SQLite reports "read-only" and "unsupported", not corruption
    for offset in offsets:
        _assert_recovers(rig, "pathmesh.db", lambda path, offset=offset: flip_bit(path, offset, 4))
    return f"recovered from a flipped bit in each of the bytes {offsets}"


@drill(21, "a flipped bit in a stored edit is detected and repaired, and affects no other node")
def edit_bit(rig: DrillHarness) -> str:
    n1, n2 = rig.start("editor")
    n1.start_host()
    rig.edits.write(n1, LUN_A, alias="storage-one")
    rig.wait_converged()
    _assert_recovers(rig, "pathmesh.db", lambda path: path.write_bytes(path.read_bytes().replace(b"storage-one", b"stopage-one")))
    wait_for_finding(n2, "edits-mended")
    rig.edits.write(n2, LUN_B, alias="later")
    wait_for_maps(n1, "storage-one", "later")
    return "edits-mended; the peer kept applying changes"


@drill(22, "a node recovers from a damaged guard file", long=True)
def guard_damaged(rig: DrillHarness) -> str:
    _, n2 = rig.start("editor")
    for damage in (flip_bit, truncate_half, Path.unlink):
        _assert_recovers(rig, "guard", damage)

    def directory_for_a_start(path: Path) -> None:
        path.unlink()
        path.mkdir()
        assert_refused(n2, "agent", naming="guard")
        path.rmdir()

    _assert_recovers(rig, "guard", directory_for_a_start)
    return "recovered from: corrupted, truncated, deleted; a directory in its place is rejected by name"


@drill(23, "the agent refuses to start if a key file is damaged or readable by others", long=True)
def keys_damaged(rig: DrillHarness) -> str:
    [node] = rig.start()
    node.stop(seconds=DRILL_WAIT_SECONDS)
    keys = read_tree(node.directory / "keys")
    for path, original in keys.items():
        for damage in (lambda path: flip_bit(path, -20), lambda path: path.write_bytes(b""), lambda path: path.chmod(0o644)):
            damage(path)
            assert_refused(node, "agent", naming=path.name)
            path.write_bytes(original)
            path.chmod(0o600)
    rig.recover(node)
    return f"each of {len(keys)} files refused by name: a bit of the secret flipped, empty, mode 0644"


@drill(24, "the agent refuses to start with another member's keys")
def foreign_keys(rig: DrillHarness) -> str:
    n1, n2 = rig.start("editor")
    n2.stop(seconds=DRILL_WAIT_SECONDS)
    own = read_tree(n2.directory / "keys")
    for pattern in ("signing.key", "*.key"):
        for path in (n1.directory / "keys").glob(pattern):
            shutil.copy(path, n2.directory / "keys")
        assert_refused(n2, "agent", naming=".key")
    for path, original in own.items():
        path.write_bytes(original)
    rig.recover(n2)
    return "refused with its signing key, and with all its keys; back with its own"

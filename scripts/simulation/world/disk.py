"""A simulated machine's persistent state: its database, its watermark file, and backups of both."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from agent.host.tasks.history import TaskHistory
from scripts.simulation.world.product_hooks import checkpoint_clock
from store.replica.clocks import Dot

UNSYNCED_HEALTH_BATCHES = 4
"""The number of health batches that a crash may lose. Edits and their metadata are always synced."""


def clock_includes(clock: Mapping[bytes, int], other: Mapping[bytes, int]) -> bool:
    """Return whether `clock` includes everything in `other`."""
    return all(clock.get(actor, 0) >= counter for actor, counter in other.items())


def clock_minimum(applied: Mapping[bytes, int], clock: Mapping[bytes, int]) -> dict[bytes, int]:
    """Return the pointwise minimum of two vector clocks."""
    return {actor: min(counter, clock[actor]) for actor, counter in applied.items() if actor in clock}


@dataclass(slots=True)
class SimulatedWatermark:
    """The watermark file, which records the database's epoch and the bounds of its own edit counter outside the database.

    `applied` is the clock of the last apply that removed something from the host.
    """

    epoch: int = 0
    least: int = 0
    ceiling: int = 0
    restored: bool = False
    applied: Mapping[bytes, int] = field(default_factory=dict)

    def copy(self) -> "SimulatedWatermark":
        return SimulatedWatermark(self.epoch, self.least, self.ceiling, self.restored, dict(self.applied))

    def fits(self, epoch: int, counter: int, clock: Mapping[bytes, int]) -> bool:
        """Return whether a database with these values can be the latest version, and not a rolled-back copy."""
        return epoch >= self.epoch and self.least <= counter <= self.ceiling and (self.restored or clock_includes(clock, self.applied))

    def lower(self, clock: Mapping[bytes, int], had: Mapping[bytes, int] | None = None) -> None:
        """Stop waiting for edits that `clock` lacks. If `had` is given, this only affects entries that the database itself had."""
        beyond = {} if had is None else {actor: n for actor, n in self.applied.items() if n > had.get(actor, 0)}
        self.applied = clock_minimum(self.applied, clock) | beyond

    def settle(self, clock: Mapping[bytes, int], counter: int) -> None:
        """Clear the restored state, because the database has recovered all missing edits or no node has them."""
        self.restored = False
        self.least, self.ceiling = counter, max(counter, self.ceiling)
        self.lower(clock)


@dataclass(frozen=True, slots=True)
class TaskRecord:
    """A node's journal record of one task."""

    created: float | None = None
    """The time of creation as far as the node knows, or None if the age is unknown."""
    seen: bool = False
    """Whether the node's configuration has ever contained the task."""
    result: str = ""
    """The final state of the node's part, or empty."""
    history: TaskHistory = field(default_factory=TaskHistory)


@dataclass(slots=True)
class SimulatedDisk:
    """A simulated database. `dots` indexes the edits in `rows`.

    `edit_set` is the observer's record of the edits in `rows` and `checkpoint`, and is copied with them. `pristine` means that the
    rows are exactly the founding log, so the prepared replica can be copied. `applied` is a second copy of the clock in
    `SimulatedWatermark`.
    """

    rows: list[bytes] = field(default_factory=list)
    dots: dict[Dot, bytes] = field(default_factory=dict)
    checkpoint: bytes | None = None
    epoch: int = 0
    edit_set: int = 0
    applied: Mapping[bytes, int] = field(default_factory=dict)
    health: list[dict[str, bytes]] = field(default_factory=list)
    pristine: bool = False
    damaged: tuple[Dot, ...] = ()
    tasks: Mapping[str, TaskRecord] = field(default_factory=dict)
    """The task journal, by ID. It is replaced as a whole, so copies can share it."""

    def copy(self) -> "SimulatedDisk":
        return replace(self, rows=list(self.rows), dots=dict(self.dots), applied=dict(self.applied), health=list(self.health))

    def damage(self, dot: Dot, part: bytes) -> None:
        """Flip a bit in the last byte of `part` within a stored edit."""
        self.dots[dot] = self.dots[dot].replace(part, part[:-1] + bytes([part[-1] ^ 1]), 1)
        self.rows, self.damaged, self.pristine = list(self.dots.values()), (*self.damaged, dot), False

    def append(self, raws: Mapping[Dot, bytes]) -> None:
        """Append edits in one transaction."""
        self.rows.extend(raws.values())
        self.dots.update(raws)
        self.pristine = False

    def contains(self, dot: Dot) -> bool:
        """Return whether the edit is in the log or covered by the checkpoint."""
        return dot in self.dots or (self.checkpoint is not None and checkpoint_clock(self.checkpoint).get(dot.actor, 0) >= dot.counter)

    def install_checkpoint(self, checkpoint: bytes, compacted: tuple[Dot, ...], log: Mapping[Dot, bytes] | None) -> None:
        """In one transaction, write the checkpoint and either drop the compacted edits or replace the log."""
        self.checkpoint = checkpoint
        if log is not None:
            self.damaged = tuple(dot for dot in self.damaged if log.get(dot) == self.dots.get(dot))
            self.dots = dict(log)
        else:
            for dot in compacted:
                self.dots.pop(dot, None)
        self.rows = list(self.dots.values())
        self.pristine = False

    def save_health(self, rows: dict[str, bytes]) -> None:
        """Write a batch of health rows without syncing it."""
        self.health.append(rows)
        del self.health[:-UNSYNCED_HEALTH_BATCHES]


@dataclass(frozen=True, slots=True)
class MachineImage:
    """A backup of a machine's storage: the database, the watermark file and the host's configuration files."""

    disk: SimulatedDisk
    watermark: SimulatedWatermark
    host: Mapping[str, Mapping[str, str]]

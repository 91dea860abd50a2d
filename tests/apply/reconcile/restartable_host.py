"""A simulated host whose reconciler can crash and restart."""

import copy
import json
import shutil
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

from apply.cells.apply_outcome import ApplyOutcome
from apply.config.model import Lun, Model
from apply.files.host_paths import HostPaths
from apply.files.render import Rendered, render_drop_ins
from apply.multipathd.control import DaemonControl, DaemonTiming
from apply.reconcile.desired import DesiredState
from apply.reconcile.journal import JournalState
from apply.reconcile.journal_store import JournalStore
from apply.reconcile.reconciler import Reconciler
from scripts.memory_records import MemoryRecords
from tests.apply.reconcile.hosts import SimulatedHost
from tests.support.stand_ins import make_reconcile_host

A, B, C, D, E, HAND = (f"3600000000000000{n}" for n in "abcdef")
TIMING = DaemonTiming(reconfigure=10.0, settle=5.0, poll=0.005)
IMPATIENT = DaemonTiming(reconfigure=10.0, settle=0.15, poll=0.005)
"""A short settle time for tests with a persistent error, which wait for all of it."""


class Crash(BaseException):
    """A simulated crash of the process."""


def lun_table(wwid: str, number: int, *, paths: int = 2, open_: bool = False) -> str:
    rows = "".join(
        f'[[lun.path]]\ndev = "sd{chr(97 + number)}{chr(97 + n)}"\nhcil = "{n}:0:0:{number}"\n'
        f'host_wwpn = "0x{n:02}"\ntarget_wwpn = "0x9{n}"\n'
        for n in range(paths)
    )
    return (
        f'[[lun]]\nwwid = "{wwid}"\nvendor = "LAB"\nproduct = "SAN"\nrev = "1"\nsize_bytes = 67108864\nopen = {json.dumps(open_)}\n{rows}'
    )


class RestartableHost(SimulatedHost):
    """A simulated host with the files and records that survive a restart of the agent."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self.etc.mkdir(parents=True)
        self.records = MemoryRecords()
        self.now = 1_000_000.0
        self.timing = TIMING
        self.attached: frozenset[str] = frozenset()
        self.visible()

    def set_root(self, root: Path) -> None:
        super().set_root(root)
        self.paths = HostPaths(self.etc, root / "state", root / "mapper", root / "sys")

    def visible(self, *wwids: str, opened: Iterable[str] = ()) -> None:
        chosen = wwids or (A, B, C, D, E, HAND)
        self.luns.write_text("".join(lun_table(w, n, open_=w in opened) for n, w in enumerate(chosen)))

    def copied(self, root: Path) -> "RestartableHost":
        """Return a new host with copies of the files and records. The daemon must not be running."""
        shutil.copytree(self.root, root, ignore=shutil.ignore_patterns("*.host"))  # the daemon builds its sysfs tree again
        other = copy.copy(self)
        other.set_root(root)
        other.records = copy.deepcopy(self.records)
        other.used = dict(self.used)
        return other

    async def read_files(self) -> None:
        """Reconfigure the daemon from outside Pathmesh."""
        daemon = DaemonControl(self.client, TIMING)
        await daemon.reconfigure()
        await daemon.wait_idle()

    def agent(self, reach: Callable[[str], None] | None = None, *, accept_renames: bool = False) -> Reconciler:
        return Reconciler(
            self.paths,
            DaemonControl(self, self.timing),
            self.records,
            lambda: self.now,
            failpoint=reach or self.points.append,
            accept_renames=accept_renames,
            host=make_reconcile_host(in_use=self, attached=lambda: self.attached),
        )

    async def converge(self, wanted: DesiredState, *, force: bool = False) -> ApplyOutcome:
        self.asked.clear()
        self.points.clear()
        return await self.agent().converge(wanted, force=force)

    async def remembered(self) -> JournalState:
        return await JournalStore(self.records).load()

    def files(self) -> dict[str, bytes]:
        return {path.name: path.read_bytes() for path in self.paths.conf_dir.iterdir()} if self.paths.conf_dir.is_dir() else {}

    async def state(self) -> Mapping[str, object]:
        """Return the state that must be the same after an apply, whether or not it was interrupted."""
        remembered = await self.remembered()
        outcome = remembered.outcome
        return {
            "files": self.files(),
            "allowed": self.active,
            "names": await self.names(),
            "owned": {wwid: row.confirmed for wwid, row in remembered.owned.items()},
            "journal": remembered.journal,
            "pruning": remembered.pruning,
            "committed": remembered.committed,
            "kept": {path.name: path.read_bytes() for path in self.paths.backup_dir.iterdir()},
            "outcome": (outcome.state, outcome.desired, outcome.applied, [e.code for e in outcome.errors]) if outcome else None,
        }


def desired(
    *luns: Lun, digest: str = "d1", overrides: str = "", may_remove: bool = True, blocked: Iterable[str] = (), **defaults: str
) -> DesiredState:
    model = Model(defaults=defaults, luns={lun.wwid: lun for lun in luns}, overrides=overrides, empty=not (luns or overrides or defaults))

    def rendering(kept: Mapping[str, str]) -> Rendered:
        return render_drop_ins(model, digest=digest, tools_version=(0, 9, 4), retained=kept)

    why = dict.fromkeys(blocked, "its configuration is in conflict")
    return DesiredState(digest, rendering({}), model.enabled_wwids, may_remove, why, model.empty, rendering=rendering)


def dying_at(point: str) -> Callable[[str], None]:
    def reach(name: str) -> None:
        if name == point:
            raise Crash(name)

    return reach

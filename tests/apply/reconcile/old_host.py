"""A host that ran multipath before Pathmesh was installed, with a simulated multipathd."""

import json
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from pathlib import Path

from apply.cells.apply_outcome import ApplyOutcome
from apply.config.model import Lun, Model
from apply.files.host_paths import HostPaths
from apply.files.render import render_drop_ins
from apply.multipathd.control import DaemonControl, DaemonTiming
from apply.reconcile.attempt import ApplyPreview
from apply.reconcile.desired import DesiredState
from apply.reconcile.reconciler import Reconciler
from apply.volumes.activation.guard import ActivationGuard
from apply.volumes.names.model import Blocker, RenameVerdict
from scripts.memory_records import MemoryRecords
from tests.apply.reconcile.hosts import SimulatedHost
from tests.support.stand_ins import make_reconcile_host

FRIENDLY_HOST = 'defaults {\n\tuser_friendly_names "yes"\n\tfind_multipaths "yes"\n}\n'


class OldHost(SimulatedHost):
    """A host with the files and records that survive a restart of the agent."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        (self.etc / "conf.d").mkdir(parents=True)
        self.paths = HostPaths(self.etc, root / "state", root / "mapper", root / "sys", root / "host", root / "machine-id")
        self.now = 1_000_000.0
        self.obstacles: dict[str, RenameVerdict] = {}
        self.filtered: dict[str, RenameVerdict] = {}
        """The verdicts that a quick check does not find."""
        self.opened: dict[str, Blocker] = {}
        self.activation = ActivationGuard()
        self.renamed: list[tuple[str, str]] = []
        self.records = MemoryRecords()
        self.paths.machine_id.write_text("7a0f\n")
        self.write("10-local.conf", FRIENDLY_HOST)

    def visible(self, *wwids: str, held: Iterable[str] = (), dead: Iterable[str] = ()) -> None:
        """Set the LUNs that the host sees. All paths of `dead` LUNs fail, and `held` maps are open."""
        rows = []
        for wwid in wwids:
            number = int(wwid[-2:], 16)
            state = "faulty" if wwid in dead else "ready"
            places = ((f"sd{letter}{chr(97 + number)}", f"{n}:0:0:{number}") for n, letter in enumerate("ab"))
            paths = "".join(f'[[lun.path]]\ndev = "{dev}"\nhcil = "{hcil}"\nstate = "{state}"\n' for dev, hcil in places)
            head = f'[[lun]]\nwwid = "{wwid}"\nvendor = "LAB"\nproduct = "SAN"\nrev = "1"\nsize_bytes = 67108864\n'
            rows.append(f"{head}open = {json.dumps(wwid in held)}\n{paths}")
        self.luns.write_text("".join(rows))

    async def users_of_paths(self, disks):
        return {wwid: self.obstacles[wwid].obstacle for wwid in disks if wwid in self.obstacles}

    async def open_paths(self, disks):
        return {wwid: self.opened[wwid] for wwid in disks if wwid in self.opened}

    async def verdicts(self, renames):
        """Return the `obstacles`. This makes the host its own check of renames."""
        filtered = {rename.wwid: self.filtered[rename.wwid] for rename in renames if rename.wwid in self.filtered and not rename.is_quick}
        return {rename.wwid: self.obstacles.get(rename.wwid, RenameVerdict()) for rename in renames} | filtered

    def write(self, name: str, text: str) -> None:
        (self.paths.conf_dir / name).write_text(text)

    def agent(self, reach: Callable[[str], None] | None = None, *, accept_renames: bool = False, settle: float = 5.0) -> Reconciler:
        return Reconciler(
            self.paths,
            DaemonControl(self, DaemonTiming(reconfigure=10.0, settle=settle, poll=0.005)),
            self.records,
            lambda: self.now,
            failpoint=reach or self.points.append,
            accept_renames=accept_renames,
            host=make_reconcile_host(
                in_use=self,
                renames=self,
                open_paths=self.open_paths,
                activation=self.activation,
                on_rename=lambda rename: self.renamed.append((rename.old, rename.new)),
            ),
        )

    async def converge(self, *luns: Lun, accept_renames: bool = False, **wanted: object) -> ApplyOutcome:
        self.points.clear()
        self.asked.clear()
        force = bool(wanted.pop("force", False))
        waits = bool(wanted.pop("waits", False))
        desired = self.desired(*luns, **wanted)
        desired = replace(desired, may_remove=False, waits=True) if waits else desired
        return await self.agent(accept_renames=accept_renames).converge(desired, force=force)

    async def preview(self, *luns: Lun) -> ApplyPreview:
        return await self.agent().preview(self.desired(*luns))

    def desired(self, *luns: Lun, digest: str = "d", may_remove: bool = True, **defaults: str) -> DesiredState:
        model = Model(defaults=defaults, luns={lun.wwid: lun for lun in luns}, empty=not (luns or defaults))

        def rendering(kept: Mapping[str, str]):  # type: ignore[no-untyped-def]
            return render_drop_ins(model, digest=digest, tools_version=(0, 9, 4), retained=kept)

        return DesiredState(digest, rendering({}), model.enabled_wwids, may_remove, empty=model.empty, rendering=rendering)

    def files(self) -> dict[str, str]:
        """Return the managed files by name."""
        return {path.name: path.read_text() for path in self.paths.conf_dir.iterdir() if "pathmesh" in path.name}

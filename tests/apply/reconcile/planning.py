"""Values and answers for tests that run the planner without a host."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from apply.cells.apply_outcome import ApplyOutcome, ApplyState
from apply.files.allow_list import AllowList
from apply.files.friendly_names import parse_bindings
from apply.files.render import hashes_of
from apply.multipathd.map_states import MapStates
from apply.multipathd.topology import DaemonSnapshot, LunPaths, Map, Topology
from apply.reconcile import probes
from apply.reconcile.desired import find_changes, wanted_names
from apply.reconcile.journal import CommittedFiles, JournalState, OwnedLine
from apply.reconcile.observation import FreeTimers, Observation
from apply.reconcile.plan import Action, Mode, Plan
from apply.reconcile.planner import plan_apply
from apply.syntax.reader import read_confs
from apply.volumes.names.model import RenameVerdict
from store.errors import PathmeshError

OWN_FILE = "/etc/multipath.conf"
BARE_HOST = Observation(
    node="n1",
    records=JournalState(),
    installed={},
    backups={},
    allowed=AllowList(b""),
    foreign={OWN_FILE: ""},
    bindings="",
    bindings_file=Path("/etc/multipath/bindings"),
    conf_dir=Path("/etc/multipath/conf.d"),
    accept_renames=False,
    mirror_error="",
    allow_list_file=Path("/etc/multipath/wwids"),
    fingerprint="verified",
    root_maps=frozenset(),
    rejected_maps=(),
    working_since={},
    former_queueing={},
    timers=FreeTimers(),
    now=1000.0,
)
_IDLE_ANSWERS = {
    probes.RENAME_VERDICTS: lambda renames: {rename.wwid: RenameVerdict() for rename in renames},
    probes.REGISTERED_KEYS: lambda _: [],
    probes.MAP_STATES: lambda _: MapStates({}, {}),
    probes.KERNEL_LUNS: lambda _: ((), ()),
}


def observed(**fields):
    """Return the observation of a host on which Pathmesh has written nothing, with these fields changed."""
    return replace(BARE_HOST, **fields)


def planned(target, host, **fields):
    """Return the plan for a target to which no rule has been applied."""
    return Plan(target, host, Mode.NORMAL, find_changes(target, host.contents, host.allowed, host.records), wanted_names(target), **fields)


def answered(planning, answers=()):
    """Return the result of a planning. `answers` has a function by probe, which may raise. The other probes find nothing."""
    readers = _IDLE_ANSWERS | dict(answers)
    proceed = partial(planning.send, None)
    while True:
        try:
            probe, subject = proceed()
        except StopIteration as end:
            return end.value
        try:
            proceed = partial(planning.send, readers[probe](subject) if probe in readers else {})
        except PathmeshError as error:
            proceed = partial(planning.throw, error)


MOUNTED = "mounted on /srv"
OPEN = "open 1 times"


@dataclass(frozen=True)
class ModelHost:
    """A host as a value. It sees the LUNs in `visible`, and has the `maps` with these names. `users` has MOUNTED or OPEN by WWID."""

    files: Observation = BARE_HOST
    visible: tuple[str, ...] = ()
    maps: Mapping[str, str] = field(default_factory=dict)
    users: Mapping[str, str] = field(default_factory=dict)

    def plan(self, desired, mode=Mode.NORMAL, answers=()):
        own = {
            probes.SNAPSHOT: self.snapshot,
            probes.BINDINGS: lambda _: parse_bindings(self.files.bindings),
            probes.MAP_USERS: lambda names: {wwid: (name, self.users[wwid]) for wwid, name in names.items() if wwid in self.users},
            probes.RENAME_VERDICTS: lambda renames: {rename.wwid: self._verdict(rename.wwid) for rename in renames},
        }
        return answered(plan_apply(desired, self.files, mode), own | dict(answers))

    def snapshot(self, _=None):
        maps = tuple(Map(uuid=wwid, name=name) for wwid, name in self.maps.items())
        paths = {wwid: LunPaths(wwid, {f"sd{wwid[-1]}": "0:0:0:1"}, wwid in self.maps, "", "", None) for wwid in self.visible}
        return DaemonSnapshot(7, read_confs(self.files.texts_with(self.files.installed).values()), Topology(maps), paths)

    def _verdict(self, wwid):
        user = self.users.get(wwid, "")
        return RenameVerdict(user, may_stop_user=True) if user == MOUNTED else RenameVerdict(opener=user)

    def after(self, plan):
        """Return the host after the plan's changes and a `reconfigure`, which spares no map that is in use."""
        if plan.decision.action is not Action.WRITE:
            return self
        changes = plan.changes
        installed = {name: file for name, file in {**self.files.installed, **changes.install}.items() if name not in changes.remove}
        allowed = self.files.allowed.active.union(changes.append, plan.unmanaged_wwids).difference(plan.pruning.ready)
        owned = {wwid: row for wwid, row in self.files.records.owned.items() if wwid not in plan.pruning.ready}
        owned |= dict.fromkeys(changes.append, OwnedLine(0.0, "", confirmed=True))
        outcome = ApplyOutcome(ApplyState.IN_SYNC, plan.target.digest, keeps_names=True, kept=plan.naming.kept)
        records = JournalState(outcome=outcome, committed=CommittedFiles(hashes_of(installed), "verified"), owned=owned)
        files = replace(self.files, installed=installed, backups=installed, allowed=allow_list(allowed), records=records)
        config = read_confs(files.texts_with(installed).values())
        is_friendly = config.merged("defaults").get("user_friendly_names") == "yes"
        bound = parse_bindings(files.bindings) if is_friendly else {}
        maps = {wwid: config.luns().get(wwid, {}).get("alias") or bound.get(wwid, wwid) for wwid in self.visible if wwid in allowed}
        return replace(self, files=files, maps=maps)


def allow_list(wwids):
    return AllowList("".join(f"/{wwid}/\n" for wwid in sorted(wwids)).encode())


def friendly_host(visible, mapped, *, accept_renames=False):
    """Return a host whose own file has given generated names to the `mapped` LUNs."""
    names = {wwid: f"mpath{wwid[-1]}" for wwid in visible}
    files = observed(
        foreign={OWN_FILE: "defaults {\nuser_friendly_names yes\nfind_multipaths strict\n}\n"},
        bindings="".join(f"{name} {wwid}\n" for wwid, name in names.items()),
        allowed=allow_list(mapped),
        accept_renames=accept_renames,
    )
    return ModelHost(files, visible, {wwid: names[wwid] for wwid in mapped})

"""The detach of namespaces, from the kernel's files through the scan of the users to the subsystem's cell."""

import shutil
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from agent.base.settings.schema import MultipathSettings
from agent.cluster.san.patterns import subsystem_patterns
from agent.host import loops
from agent.host.shared_state import HostState
from agent.host.storage.users import UserScanner
from apply.config.model import Lun
from apply.health.baseline import Acceptance, decode_baseline, encode_baseline
from apply.health.collect import BASELINES
from apply.health.maps.attachments import DETACH_SECONDS, REATTACH_SECONDS, USAGE_WAIT_SECONDS
from apply.health.maps.inputs import PollContext
from apply.host.kernel.nvme_records import Namespace, NvmeScan, Subsystem
from apply.host.kernel.system import MOUNT_TABLE, device_mounts
from apply.simulated.users import Users
from apply.volumes.inventory.model import Process
from apply.volumes.inventory.processes import Processes
from apply.volumes.unmounts import Unmounts, Watcher
from scripts.golden.host.attachments import LAST_PATHS, NAMESPACES
from store.codes.maps import CONTROLLER_LOST, DETACHING, NAMESPACE_LOST
from store.health.cells import NVME_SUBSYSTEM
from tests.agent.host.storage.namespace_host import WWID, NamespaceHost, guest
from tests.apply.health.nvme.collector_host import NQN, ONE, TWO, CollectorHost, NoDaemon
from tests.support.stand_ins import make_collector, make_storage_loop

pytestmark = pytest.mark.anyio

UNUSED, MOUNTED, OPEN, VOLUME = Users(), Users(mount="/srv"), guest(101, "raw"), guest(101)
IN_USE = pytest.mark.parametrize("user", [MOUNTED, OPEN, VOLUME], ids=["mount", "process", "volume"])


class Host(CollectorHost):
    """A host with one namespace. The test decides when the agent scans the users, and when it polls."""

    def __init__(self, root):
        self.files, self.boot, self.needed, self.omitted, self._mounts = NamespaceHost(root), "boot-1", frozenset(), 0, frozenset()
        super().__init__()

    def restart(self):
        self.unmounts = Unmounts()
        self.presumed = []
        self.scanner = UserScanner(self.files.root, None, None, 1.0, lambda: self.now, self.unmounts)
        self.collector = make_collector(
            NoDaemon(),
            self.records,
            self._context,
            nvme=lambda: NvmeScan(self.subsystems, self.omitted),
            on_presumed_detach=self.presumed.append,
            monotonic=lambda: self.now,
            wall=lambda: self.now,
        )

    def _context(self):
        usage = self.scanner.releases.usage
        return PollContext("n1", self.model, acceptances=self.acceptances, namespace_usage=usage, needed=self.needed, boot=self.boot)

    def show(self, user, *, exists=True, controllers=(ONE, TWO), ana=("optimized", "optimized"), is_read=True):
        """Change the kernel's state. By default, the watcher of the mount table sees that immediately."""
        self.files.write(1 if exists else None, {1: user})
        (self.files.root / MOUNT_TABLE).write_text(f"70 1 259:1 / {user.mount} rw - ext4 /dev/nvme0n1 rw" if user.mount else "")
        if not exists:
            (self.files.root / "dev/nvme0n1").unlink(missing_ok=True)
        elif not (node := self.files.root / "dev/nvme0n1").exists():
            node.touch()
        heads = [Namespace(1, WWID, 512, dict(zip((item.name for item in controllers), ana, strict=False)))] if exists else []
        self.subsystems = (Subsystem(NQN, "M", "S", "1", "numa", controllers, tuple(heads)),) if controllers else ()
        if is_read:
            self.read_mounts()

    def read_mounts(self):
        before, self._mounts = self._mounts, device_mounts(self.files.root)
        self.unmounts.update(self.files.root, before, self._mounts, self.now)

    async def poll(self, seconds=1.0):
        """Return the state and the reasons of the subsystem, or None if it has no cell."""
        self.now += seconds
        return next(((cell.state, *cell.reasons) for cell in await self.collector.poll() if cell.kind == NVME_SUBSYSTEM), None)

    async def settle(self):
        await self.scanner.scan_devices()
        await self.poll()
        return await self.poll()

    async def attach(self, user, **state):
        self.show(user, **state)
        await self.settle()

    async def is_lost(self):
        return NAMESPACE_LOST in (await self.settle() or ())


@pytest.fixture
def host(tmp_path):
    return Host(tmp_path)


@IN_USE
@pytest.mark.parametrize("controllers", [(ONE, TWO), ()], ids=["unmapped", "disconnected"])
async def test_a_namespace_that_was_released_leaves_without_a_problem(host, user, controllers):
    await host.attach(user)
    await host.attach(UNUSED)
    host.show(UNUSED, exists=False, controllers=controllers)
    expected = ("healthy",) if controllers else None
    assert await host.poll() == expected and host.collector.awaits_usage
    assert await host.settle() == expected and not host.collector.awaits_usage
    host.show(UNUSED, exists=False, controllers=())
    host.restart()
    assert await host.settle() is None and await host.collector.baselines() == {}


async def test_a_disconnect_right_after_the_unmount_is_clean(host):
    await host.attach(MOUNTED)
    host.show(UNUSED)
    host.show(UNUSED, exists=False, controllers=())
    assert await host.poll() is None and await host.settle() is None
    assert not host.presumed


@pytest.mark.parametrize("pause_has_ended", [False, True])
@pytest.mark.parametrize("controllers", [(ONE, TWO), ()], ids=["unmapped", "disconnected"])
async def test_a_detach_during_the_pause_of_the_watcher_is_only_an_event(host, controllers, pause_has_ended):
    await host.attach(MOUNTED)
    host.unmounts.note_watcher(Watcher.DELAYED)
    host.show(UNUSED, exists=False, controllers=controllers, is_read=pause_has_ended)
    host.unmounts.note_watcher(Watcher.PROMPT if pause_has_ended else Watcher.DELAYED)
    assert not await host.is_lost() and not await host.is_lost()
    assert host.presumed == [WWID]


@pytest.mark.parametrize("is_read", [False, True])
@pytest.mark.parametrize("objection", ["no pause", "process", "scan saw the mount", "no live controller", "needed"])
async def test_the_pause_of_the_watcher_excuses_nothing_else(host, objection, is_read):
    user = replace(OPEN, mount="/srv") if objection == "process" else MOUNTED
    host.needed = frozenset([WWID] if objection == "needed" else [])
    await host.attach(user)
    host.unmounts.note_watcher(Watcher.PROMPT if objection == "no pause" else Watcher.DELAYED)
    if objection == "no live controller":
        await host.attach(user, controllers=CONNECTING)
    if objection == "scan saw the mount":
        host.show(user, exists=False, is_read=False)
        await host.scanner.scan_devices()
    host.show(UNUSED, exists=False, is_read=is_read)
    assert await host.is_lost() and not host.presumed


@IN_USE
async def test_a_user_that_ends_just_after_the_removal_does_not_make_it_clean(host, user):
    await host.attach(MOUNTED)
    await host.attach(UNUSED)
    await host.attach(user)
    await host.scanner.poll(full=True)
    await host.settle()
    host.show(user, exists=False)
    host.show(UNUSED, exists=False)
    assert await host.is_lost()
    host.now += 2 * DETACH_SECONDS
    host.restart()
    assert await host.is_lost()


@pytest.mark.parametrize("user", [MOUNTED, OPEN], ids=["mount", "process"])
async def test_a_user_that_began_after_the_last_scan_is_found_on_the_removed_device(host, user, monkeypatch):
    await host.attach(UNUSED)
    host.show(user, exists=False)
    if user is OPEN:  # The descriptors of a simulated host have no device number.
        monkeypatch.setattr(Processes, "open_devices", property(lambda _: ["259:1"]))
        monkeypatch.setattr(Processes, "openers", lambda *_: [Process(7, "dd")])
    assert await host.is_lost()
    host.show(UNUSED, exists=False)
    host.restart()
    host.boot = "boot-2"
    assert await host.is_lost()


@pytest.mark.parametrize("holder", ["container", "lazy unmount"])
async def test_an_unmount_is_no_release_while_the_file_system_stays_mounted(host, holder, monkeypatch):
    await host.attach(MOUNTED)
    read = host.scanner.open_files.read
    with monkeypatch.context() as patch:
        host.show(UNUSED)
        if holder == "container":
            patch.setattr(host.scanner.open_files, "read", lambda fresh: read(fresh=fresh)._replace(mounted=frozenset({"259:1"})))
        else:
            (host.files.root / "sys/fs/ext4/nvme0n1").mkdir(parents=True)
            host.now += 2 * DETACH_SECONDS
        await host.settle()
    shutil.rmtree(host.files.root / "sys/fs", ignore_errors=True)
    host.show(UNUSED, exists=False)
    assert await host.is_lost()


async def test_only_the_last_mount_of_a_device_releases_it(host):
    await host.attach(MOUNTED)
    [mount] = device_mounts(host.files.root)
    host.unmounts.update(host.files.root, [mount, mount._replace(where="/mnt/bound")], [mount], host.now)
    host.show(UNUSED, exists=False)
    assert await host.is_lost()


async def test_a_removal_during_the_scan_is_no_release(host, monkeypatch):
    await host.attach(OPEN)
    read = host.scanner.open_files.read
    monkeypatch.setattr(host.scanner.open_files, "read", lambda fresh: host.show(UNUSED, exists=False) or read(fresh=fresh))
    await host.scanner.scan_devices()
    assert await host.is_lost()


async def test_a_process_that_takes_over_from_a_mount_is_a_user(host):
    await host.attach(MOUNTED)
    host.show(OPEN)
    await host.scanner.poll()
    host.show(UNUSED, exists=False)
    assert await host.is_lost()


async def test_a_namespace_whose_users_cannot_be_read_is_lost(host, monkeypatch):
    read = host.scanner.open_files.read
    monkeypatch.setattr(host.scanner.open_files, "read", lambda fresh: read(fresh=fresh)._replace(unread=("/proc/7/fd",)))
    await host.attach(UNUSED)
    host.show(UNUSED, exists=False)
    assert await host.is_lost()


async def test_a_namespace_is_lost_if_no_scan_confirms_its_detach(host):
    await host.attach(UNUSED)
    host.show(UNUSED, exists=False)
    assert await host.poll() == ("healthy",)
    assert NAMESPACE_LOST in await host.poll(USAGE_WAIT_SECONDS)


CONNECTING = tuple(replace(item, state="connecting") for item in (ONE, TWO))


@pytest.mark.parametrize("fault", [{"controllers": CONNECTING}, {"ana": ("inaccessible", "persistent-loss")}])
async def test_an_unused_namespace_whose_paths_have_failed_is_lost(host, fault):
    await host.attach(UNUSED)
    await host.attach(UNUSED, **fault)
    host.show(UNUSED, exists=False, controllers=())
    assert {CONTROLLER_LOST, NAMESPACE_LOST} <= set(await host.settle())


async def test_a_subsystem_without_namespaces_is_lost_if_its_controllers_have_failed(host):
    await host.attach(UNUSED, exists=False)
    await host.attach(UNUSED, exists=False, controllers=CONNECTING)
    host.show(UNUSED, exists=False, controllers=())
    assert CONTROLLER_LOST in await host.settle()


async def test_a_standby_path_and_a_path_that_has_recovered_are_no_faults(host):
    await host.attach(UNUSED, controllers=CONNECTING)
    await host.attach(UNUSED, ana=("optimized", "inaccessible"))
    host.show(UNUSED, exists=False)
    assert not await host.is_lost()


@pytest.mark.parametrize("cause", ["storage", "configuration", "earlier version", "unreadable subsystem"])
async def test_a_released_namespace_can_still_be_lost(host, cause):
    host.needed = frozenset([WWID] if cause == "storage" else [])
    if cause == "configuration":
        host.model = replace(host.model, luns={WWID: Lun(WWID)})
    await host.attach(UNUSED)
    host.show(UNUSED, exists=False, controllers=())
    host.omitted = int(cause == "unreadable subsystem")
    if cause == "earlier version":
        baselines = await host.collector.baselines()
        older = {name: encode_baseline(msgspec.structs.replace(item, attachments=msgspec.UNSET)) for name, item in baselines.items()}
        await host.records.change(BASELINES, older)
        host.restart()
    assert {CONTROLLER_LOST, NAMESPACE_LOST} <= set(await host.settle())


@pytest.mark.parametrize("boot", ["boot-1", "boot-2"])
@pytest.mark.parametrize("user", [UNUSED, MOUNTED], ids=["released", "mounted"])
async def test_a_removal_while_no_agent_runs_is_judged_by_the_last_use(host, boot, user):
    await host.attach(user)
    host.show(UNUSED, exists=False, controllers=())
    host.boot = boot
    host.restart()
    assert (await host.poll() is None) == (user is UNUSED)
    assert await host.is_lost() == (user is MOUNTED)
    await host.poll(REATTACH_SECONDS)
    assert bool(await host.collector.baselines()) == (user is MOUNTED)


@pytest.mark.parametrize("controllers", [(ONE,), (ONE, replace(TWO, state="deleting"))])
async def test_the_controllers_of_an_unused_subsystem_may_go_one_by_one_for_a_while(host, controllers):
    await host.attach(UNUSED)
    host.show(UNUSED, controllers=controllers)
    assert await host.settle() == ("unexpected", DETACHING)
    [cell] = (cell for cell in await host.collector.poll() if cell.kind == NVME_SUBSYSTEM)
    assert subsystem_patterns(cell)[0][WWID].detaching
    assert await host.poll(DETACH_SECONDS) == ("degraded", CONTROLLER_LOST)


@pytest.mark.parametrize("state", ["connecting", "dead"])
async def test_a_controller_that_one_poll_has_seen_failing_is_not_detaching(host, state):
    await host.attach(UNUSED)
    host.show(UNUSED, controllers=(ONE, replace(TWO, state=state)))
    await host.poll()
    host.show(UNUSED, controllers=(ONE,))
    assert await host.settle() == ("degraded", CONTROLLER_LOST)
    host.show(UNUSED, exists=False, controllers=())
    assert await host.settle() is None, "the last working controller was removed"


ONE_DOWN = (CONNECTING[0], TWO)
ONLY_FIRST = ("optimized",)


async def with_one_controller_down(host, user):
    """Return the state of the subsystem."""
    await host.attach(user)
    await host.attach(user, controllers=ONE_DOWN)
    return await host.poll(DETACH_SECONDS)


@pytest.mark.parametrize("device_stays", [False, True])
async def test_a_detach_is_clean_while_a_controller_is_down(host, device_stays):
    degraded = await with_one_controller_down(host, UNUSED)
    host.show(UNUSED, exists=device_stays, controllers=ONE_DOWN, ana=ONLY_FIRST)
    assert await host.poll() == await host.settle() == await host.poll(2 * DETACH_SECONDS) == degraded
    host.restart()
    assert "failed" not in await host.poll()
    await host.attach(UNUSED, exists=False)
    assert await host.settle() == ("healthy",)


@pytest.mark.parametrize("cause", ["in use", "needed", "failed first"])
async def test_a_namespace_that_the_live_controller_withdraws_can_be_lost(host, cause):
    user = MOUNTED if cause == "in use" else UNUSED
    host.needed = frozenset([WWID] if cause == "needed" else [])
    await with_one_controller_down(host, user)
    if cause == "failed first":
        await host.attach(user, controllers=ONE_DOWN, ana=("optimized", "inaccessible"))
    host.show(user, controllers=ONE_DOWN, ana=ONLY_FIRST)
    assert "failed" in await host.poll() and "failed" in await host.poll()
    assert "failed" in await host.settle()
    await host.attach(UNUSED, controllers=ONE_DOWN, ana=ONLY_FIRST)
    host.show(UNUSED, exists=False)
    assert await host.is_lost()


async def test_the_live_controller_may_be_disconnected_before_the_failed_one(host):
    await with_one_controller_down(host, UNUSED)
    host.show(UNUSED, controllers=CONNECTING[:1])
    assert await host.settle() == ("unexpected", DETACHING)
    assert "failed" in await host.poll(DETACH_SECONDS)
    host.show(UNUSED, exists=False, controllers=())
    assert await host.settle() is None


@pytest.mark.parametrize(("user", "ana"), [(MOUNTED, "optimized"), (UNUSED, "inaccessible")])
async def test_a_removed_controller_hides_no_problem(host, user, ana):
    await host.attach(user, ana=("optimized", ana))
    host.show(user, controllers=(ONE,))
    await host.poll()
    host.now += 1
    assert await host.settle() == ("degraded", CONTROLLER_LOST)


async def test_an_old_acceptance_does_not_bring_a_detached_subsystem_back(host):
    await host.attach(UNUSED)
    host.acceptances[NQN] = Acceptance("n1/1", (ONE.id, TWO.id))
    await host.settle()
    host.show(UNUSED, exists=False, controllers=())
    assert await host.settle() is None and await host.settle() is None


@pytest.mark.parametrize(("name", "record"), [("namespace_attachments-1", NAMESPACES), ("last_paths-1", LAST_PATHS)])
def test_the_golden_record_is_read(name, record):
    file = Path(__file__).parents[3] / "data/golden" / name / "baseline.record"
    assert decode_baseline(file.read_bytes()) == record


def publish_edit(host, key):
    """Pass a changed key to a storage loop that has the host's scanner."""
    state = HostState("n1", MultipathSettings())
    loop = make_storage_loop(state, None, None, root=host.files.root)
    loop.users = host.scanner
    debouncer = SimpleNamespace(trigger=lambda: None)
    agent = SimpleNamespace(_state=state, _storage_loop=loop, _poll_soon=debouncer, _storages_soon=debouncer)
    loops.Host._wake_for_edit(agent, SimpleNamespace(keys=(key,), settled=False))


@pytest.mark.parametrize(("key", "user", "is_lost"), [("storage/db", UNUSED, False), ("storage/db", OPEN, True), ("wwid/a", UNUSED, True)])
async def test_the_removal_of_a_storage_reveals_a_release_without_an_event(host, key, user, is_lost):
    await host.attach(OPEN)
    host.show(user)
    publish_edit(host, key)
    await host.scanner.poll()
    await host.poll()
    host.show(UNUSED, exists=False, controllers=())
    assert bool(await host.settle()) == is_lost


async def test_an_edit_of_a_storage_costs_no_scan_of_the_processes_without_namespaces(host):
    cached = host.scanner.open_files.read(fresh=True)
    publish_edit(host, "storage/db")
    assert host.scanner.open_files.read(fresh=False) is cached

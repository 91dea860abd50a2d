"""Repair of the map properties that a reconfigure loses, on simulated hosts that behave like specific releases."""

import asyncio
import json
from collections.abc import AsyncIterator, Collection
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from apply.cells.apply_outcome import ApplyOutcome, ApplyState
from apply.config.model import Lun, Model
from apply.files.host_paths import HostPaths
from apply.files.render import render_drop_ins
from apply.multipathd.client import MultipathdClient
from apply.multipathd.control import DaemonControl, DaemonTiming
from apply.reconcile.desired import DesiredState
from apply.reconcile.reconciler import Reconciler
from apply.simulated.server import serve_simulated_host
from apply.volumes.activation.guard import ActivationGuard
from scripts.cluster.patience import patient
from scripts.memory_records import MemoryRecords
from store.errors import UnavailableError
from tests.apply.volumes.activation.peers import DANGER, guard_for
from tests.support.stand_ins import make_reconcile_host

pytestmark = pytest.mark.anyio

MANAGED, BOOT = "3600000000000000a", "3600000000000000b"
DEVICES = {MANAGED: ("sdaa", "sdab"), BOOT: ("sdba", "sdbb")}
GROUPED = 'defaults {\n\tpath_grouping_policy "group_by_prio"\n\tdetect_pgpolicy "no"\n}\n'


class Host:
    """A host with a managed LUN and a boot disk. Each `converge` call starts a new agent."""

    def __init__(self, root: Path, release: str) -> None:
        self.root, self.release = root, release
        self.paths = HostPaths(root / "multipath", root / "state", root / "mapper", root / "sys", root / "host")
        (root / "multipath" / "conf.d").mkdir(parents=True)
        (root / "multipath" / "conf.d" / "10-local.conf").write_text(GROUPED)
        (root / "multipath" / "wwids").write_text(f"/{BOOT}/\n")
        self.records = MemoryRecords()
        self.client = MultipathdClient(str(root / "sock"), root / "multipathd", patient(2))
        self.asked: list[str] = []
        self.refuses = ""
        self.used = False
        self.activation = ActivationGuard()
        self.sees()

    def sees(self, failed: Collection[str] = (), absent: Collection[str] = (), standby: Collection[str] = ()) -> None:
        text = f'release = "{self.release}"\n'
        for number, (wwid, devices) in enumerate(DEVICES.items()):
            text += f'[[lun]]\nwwid = "{wwid}"\nvendor = "LAB"\nproduct = "SAN"\nsize_bytes = 67108864\nhwhandler = "1 alua"\n'
            for n, dev in enumerate(devices):
                if dev not in absent:
                    state = "faulty" if dev in failed else "ghost" if dev in standby else "ready"
                    text += f'[[lun.path]]\ndev = "{dev}"\nhcil = "{n}:0:0:{number}"\nprio = 50\nstate = "{state}"\n'
        (self.root / "luns.toml").write_text(text)

    async def ask(self, command: str) -> str:
        self.asked.append(command)
        return "fail" if self.refuses and command.startswith(self.refuses) else await self.client.ask(command)

    async def converge(self, *luns: Lun, force: bool = False, **defaults: str) -> ApplyOutcome:
        self.asked.clear()
        model = Model(defaults=defaults, luns={lun.wwid: lun for lun in luns}, empty=not (luns or defaults))
        rendered = render_drop_ins(model, digest=str((luns, defaults)), tools_version=(0, 9, 4))
        self.agent = Reconciler(
            self.paths,
            DaemonControl(self, DaemonTiming(5.0, 0.3, 0.005)),
            self.records,
            lambda: 1e6,
            host=make_reconcile_host(in_use=self, activation=self.activation),
        )
        return await self.agent.converge(
            DesiredState(str((luns, defaults)), rendered, model.enabled_wwids, True, empty=model.empty), force=force
        )

    async def reason(self, wwid: str, name: str = "") -> str:
        """Return the reason that a map is in use."""
        return "open" if self.used else ""

    async def reconfigure(self) -> None:
        """Reconfigure the daemon from outside Pathmesh."""
        await self.client.ask("reconfigure")
        while "idle" not in await self.client.ask("show daemon"):
            await asyncio.sleep(0.005)

    async def groups(self, wwid: str) -> list[list[str]]:
        """Return the devices of each path group."""
        found = next(m for m in json.loads(await self.client.ask("show maps json"))["maps"] if m["uuid"] == wwid)
        return sorted(sorted(path["dev"] for path in group["paths"]) for group in found["path_groups"])

    async def features(self, wwid: str) -> str:
        return next(str(m["features"]) for m in json.loads(await self.client.ask("show maps json"))["maps"] if m["uuid"] == wwid)

    async def handler(self, wwid: str) -> str:
        return next(str(m["hwhandler"]) for m in json.loads(await self.client.ask("show maps json"))["maps"] if m["uuid"] == wwid)

    @property
    def commands(self) -> list[str]:
        """Return the commands sent to the daemon, except queries."""
        return [command for command in self.asked if not command.startswith("show ")]


@pytest.fixture(params=["0.9.4", "0.11.1"])
async def host(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Host]:
    async with running(Host(tmp_path, request.param)) as found:
        yield found


@asynccontextmanager
async def running(host: Host) -> AsyncIterator[Host]:
    ready, root = asyncio.Event(), host.root
    task = asyncio.create_task(
        serve_simulated_host(str(root / "sock"), root / "multipath", root / "luns.toml", root / "multipathd", ready=ready.set)
    )
    await asyncio.wait_for(ready.wait(), patient(10))
    try:
        yield host
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


async def test_a_reload_waits_while_it_would_activate_a_pool(host: Host) -> None:
    await host.converge(Lun(MANAGED))
    host.sees(failed=["sdaa", "sdba"])
    await host.converge(Lun(MANAGED), polling_interval="7")
    host.sees()
    host.activation = guard_for(MANAGED, DANGER)
    await host.converge(Lun(MANAGED), polling_interval="7")
    assert host.commands == [f'reload map "{BOOT}"']
    host.activation = ActivationGuard()
    await host.converge(Lun(MANAGED), polling_interval="7")
    assert host.commands == [f'reload map "{MANAGED}"']


async def test_any_map_degraded_by_an_edit_is_repaired_after_recovery(host: Host) -> None:
    await host.converge(Lun(MANAGED))
    assert await host.groups(MANAGED) == [["sdaa", "sdab"]]
    host.sees(failed=["sdaa", "sdba"])
    await host.converge(Lun(MANAGED), polling_interval="7")
    assert (await host.groups(MANAGED), await host.groups(BOOT)) == ([["sdaa"], ["sdab"]], [["sdba"], ["sdbb"]])
    await host.converge(Lun(MANAGED), polling_interval="7")
    assert host.commands == [], "nothing while a path is away"
    host.sees(failed=["sdba"])
    await host.converge(Lun(MANAGED), polling_interval="7")
    assert (host.commands, await host.groups(MANAGED)) == ([f'reload map "{MANAGED}"'], [["sdaa", "sdab"]])
    host.sees()
    outcome = await host.converge(Lun(MANAGED), polling_interval="7")
    assert (host.commands, await host.groups(BOOT)) == ([f'reload map "{BOOT}"'], [["sdba", "sdbb"]])
    assert (outcome.state, outcome.differing) == (ApplyState.IN_SYNC, frozenset())
    await host.converge(Lun(MANAGED), polling_interval="7")
    assert host.commands == []
    assert await host.records.load("apply.maps") == {}


async def test_after_a_full_outage_the_array_s_handler_comes_back_too(host: Host) -> None:
    await host.converge(Lun(MANAGED))
    host.sees(failed=["sdba", "sdbb"])
    await host.converge(Lun(MANAGED), polling_interval="7")
    assert await host.handler(BOOT) == ("1 alua" if host.release == "0.9.4" else "0")
    host.sees(failed=["sdbb"])
    await host.converge(Lun(MANAGED), polling_interval="7")
    assert host.commands == []
    host.sees()
    await host.converge(Lun(MANAGED), polling_interval="7")
    assert (await host.handler(BOOT), await host.groups(BOOT)) == ("1 alua", [["sdba", "sdbb"]])


async def test_a_second_edit_during_the_outage_keeps_the_original_repair_target(host: Host) -> None:
    await host.converge(Lun(MANAGED))
    host.sees(failed=["sdaa"])
    await host.converge(Lun(MANAGED), polling_interval="7")
    await host.converge(Lun(MANAGED), polling_interval="8")
    host.sees()
    await host.converge(Lun(MANAGED), polling_interval="8")
    assert await host.groups(MANAGED) == [["sdaa", "sdab"]]


async def test_a_map_changed_outside_pathmesh_is_left_alone(host: Host) -> None:
    await host.converge(Lun(MANAGED))
    host.sees(failed=["sdba"])
    await host.converge(Lun(MANAGED), polling_interval="7")
    host.sees()
    (host.paths.conf_dir / "10-local.conf").write_text(GROUPED.replace("group_by_prio", "multibus"))
    await host.reconfigure()
    await host.converge(Lun(MANAGED), polling_interval="7")
    assert host.commands == []
    (host.paths.conf_dir / "10-local.conf").write_text(GROUPED.replace("group_by_prio", "failover"))
    await host.reconfigure()
    await host.converge(Lun(MANAGED), polling_interval="7")
    assert (host.commands, await host.groups(BOOT)) == ([], [["sdba"], ["sdbb"]])


async def test_a_repair_does_not_enable_queueing_that_an_admin_disabled(host: Host) -> None:
    await host.converge(Lun(MANAGED, options={"no_path_retry": "queue"}))
    host.sees(failed=["sdaa"])
    await host.converge(Lun(MANAGED, options={"no_path_retry": "queue"}), polling_interval="7")
    host.sees()
    await host.client.ask(f"disablequeueing map {MANAGED}")
    outcome = await host.converge(Lun(MANAGED, options={"no_path_retry": "queue"}), polling_interval="7")
    assert (host.commands, await host.features(MANAGED)) == ([], "0")
    assert (outcome.state, outcome.differing) == (ApplyState.IN_SYNC, {MANAGED})
    (note,) = outcome.notes
    assert (note.code, note.wwid) == ("map-differs", MANAGED)
    assert "fails I/O when no path is usable, although no_path_retry is 'queue'" in note.message


async def test_queueing_ends_with_its_option_and_comes_back_with_it(host: Host) -> None:
    queue = Lun(MANAGED, options={"no_path_retry": "queue"})
    await host.converge(queue)
    assert await host.features(MANAGED) == "1 queue_if_no_path"
    outcome = await host.converge(Lun(MANAGED))
    assert (await host.features(MANAGED), outcome.differing) == ("0", frozenset())
    assert host.commands == ["reconfigure", f'disablequeueing map "{MANAGED}"', f'restorequeueing map "{MANAGED}"']
    await host.converge(queue)
    assert await host.features(MANAGED) == "1 queue_if_no_path"


async def test_io_queued_for_a_path_is_never_failed(host: Host) -> None:
    await host.converge(Lun(MANAGED, options={"no_path_retry": "queue"}))
    host.sees(failed=["sdaa", "sdab"])
    host.used = True
    for defaults in ({}, {"polling_interval": "7"}):
        outcome = await host.converge(Lun(MANAGED), **defaults)
        assert (await host.features(MANAGED), host.commands, outcome.state) == ("1 queue_if_no_path", ["reconfigure"], ApplyState.IN_SYNC)
    host.sees(failed=["sdaa"])
    host.used = False
    await host.converge(Lun(MANAGED), polling_interval="9")
    assert await host.features(MANAGED) == "0"


async def test_a_foreign_map_that_queues_without_a_setting_goes_on_queueing(host: Host) -> None:
    local = host.paths.conf_dir / "10-local.conf"
    local.write_text(GROUPED.replace("}", '\tno_path_retry "queue"\n}'))
    await host.reconfigure()
    local.write_text(GROUPED)
    await host.reconfigure()
    host.sees(failed=["sdba", "sdbb"])
    host.used = True
    outcome = await host.converge(Lun(MANAGED))
    assert (outcome.state, outcome.kept_queueing[BOOT].retries) == (ApplyState.IN_SYNC, "queue")
    assert await host.features(BOOT) == "1 queue_if_no_path"


async def test_removal_of_a_hanging_lun_waits_only_while_it_is_in_use(host: Host) -> None:
    await host.converge(Lun(MANAGED, options={"no_path_retry": "queue"}))
    host.sees(failed=["sdaa", "sdab"])
    host.used = True
    for _ in range(2):
        outcome = await host.converge(Lun(BOOT))
        assert await host.features(MANAGED) == "1 queue_if_no_path", outcome
    host.used = False
    outcome = await host.converge(Lun(BOOT))
    assert outcome.state is ApplyState.IN_SYNC
    assert MANAGED not in (host.paths.conf_dir / "90-pathmesh.conf").read_text()


class Killed(BaseException):
    """A simulated crash of the process."""


async def kill(*_: object) -> None:
    raise Killed


async def test_a_renamed_map_on_standby_paths_alone_keeps_the_io_that_waits(host: Host) -> None:
    await host.converge(Lun(MANAGED, options={"no_path_retry": "queue"}))
    host.sees(standby=["sdaa", "sdab"])
    await host.converge(Lun(MANAGED, "data"))
    assert (await host.features(MANAGED), host.commands) == ("1 queue_if_no_path", ["reconfigure"])


async def unwritable(kind: str, *_: object) -> None:
    if kind == "apply.maps":
        raise UnavailableError("the disk is full", code="write-failed")


async def test_the_maps_are_read_once_more_only_if_one_is_not_in_order(host: Host) -> None:
    await host.converge(Lun(MANAGED))
    await host.converge(Lun(MANAGED, options={"no_path_retry": "5"}))
    assert host.commands == ["reconfigure"] and host.asked.count("show maps json") == 3  # the plan, the last look, the verification
    await host.converge(Lun(MANAGED, alias="other", options={"no_path_retry": "5"}))
    assert host.asked.count("show maps json") > 3


async def test_a_snapshot_from_before_the_reconfigure_is_not_used_for_repairs(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    """The read-back does not notice a removed option, and the daemon may be idle only because it has not started yet."""
    await host.converge(Lun(MANAGED, options={"no_path_retry": "queue"}))
    ask = host.ask

    async def late(command: str) -> str:
        if command == "reconfigure" and not host.commands:
            host.asked.append("put off")
            return "ok"
        if command == "show daemon" and host.asked.count("show maps json") == 3 and host.commands == ["put off"]:
            await host.reconfigure()
        return await ask(command)

    monkeypatch.setattr(host, "ask", late)
    await host.converge(Lun(MANAGED))
    assert host.asked.count("show maps json") > 3 and "queue_if_no_path" not in await host.features(MANAGED)

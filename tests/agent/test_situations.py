"""Each situation of `docs/reference/situations.md` on running agents: every interface must match the table.

Two agents have simulated hosts, where the faults are injected. Two more nodes in this process report prepared cells for the situations
that need LVM, NVMe or a minute of waiting.
"""

import asyncio
import contextlib
import json
import signal
import threading
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

import pytest
from click.testing import CliRunner

from agent.base.statedir.bootstrap import join_cluster
from agent.cli.root import root
from agent.edits.writer import ExpectedDigests
from scripts.cluster.nodes import Cluster, Node, running, wait_for
from scripts.cluster.patience import patient
from scripts.reference.situations import GROUP, SITUATIONS, SUBSYSTEM, Situation
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, NVME_SUBSYSTEM, STORAGE, Cell
from tests.agent.pasting import check_syntax, commands_in
from tests.support.nodes import LiveNode, make_settings

pytestmark = pytest.mark.slow

POOL, WAITS = "3600140500000000a0000000000000001", "3600140500000000b0000000000000002"
"""A LUN whose I/O fails when all paths are down, and a LUN whose I/O is queued."""
GIB = 2**30


@dataclass(frozen=True)
class Disk:
    """The disks that a host sees behind one WWID: one for each distinct serial number. `state` applies to both paths."""

    serials: tuple[str, str] = ("A1", "A1")
    size: int = 128 * GIB
    state: str = "ready"
    used: bool = False


@dataclass
class World:
    """The cluster. `nodes` are n1 and n2 with their simulated hosts, and `reporters` are n3 and n4."""

    nodes: list[Node]
    reporters: list["CellReporter"]
    cli: CliRunner = field(default_factory=CliRunner)

    def present_disks(self, number: int, **disks: Disk | None) -> None:
        """Present these disks to a node's host. The keywords are `pool` and `waits`, and None removes the disk."""
        node, lines = self.nodes[number - 1], []
        both = ((POOL, "ab", disks.get("pool", Disk())), (WAITS, "cd", disks.get("waits", Disk())))
        for lun, (wwid, devices, disk) in enumerate(both):
            if disk is None:
                continue
            paths = list(zip(devices, disk.serials, (1, 2), strict=True))
            for serial in dict.fromkeys(disk.serials):
                lines += ["[[lun]]", f'wwid = "{wwid}"', 'vendor = "PURE"', 'product = "FlashArray"', f'serial = "{serial}"']
                lines += [f"size_bytes = {disk.size}", f"open = {json.dumps(disk.used)}"]
                for letter, _, port in (path for path in paths if path[1] == serial):
                    lines += ["[[lun.path]]", f'dev = "sd{letter}"', f'state = "{disk.state}"', f'hcil = "{port}:0:0:{lun}"', "prio = 50"]
                    lines += [f'{end}_wwpn = "0x21000000000{number}0{port}"' for end in ("host", "target")]
        node.luns.write_text("\n".join(lines) + "\n")

    def ask(self, number: int, *commands: str) -> None:
        for command in commands:
            self.nodes[number - 1].ask_host(command)

    def report_cells(self, situation: Situation) -> None:
        """Make n3 and n4 report the cells of a situation."""
        for node, cell in zip(self.reporters, (situation.n1, situation.n2), strict=True):
            node.cells[:] = [cell] if cell.state != "absent" else []

    def run(self, *words: str, status: int = 0) -> str:
        """Run a `pathmesh` command in this process against n1, check its exit status, and return its output."""
        result = self.cli.invoke(root, ["--socket", str(self.nodes[0].socket), *words], prog_name="pathmesh")
        assert result.exception is None or isinstance(result.exception, SystemExit), result.exception
        assert result.exit_code == status, (words, result.output)
        return result.output


class CellReporter:
    """A node without a host that reports `cells` periodically, as a poll loop does."""

    def __init__(self, live: Any) -> None:
        self.live = live
        self.cells: list[Cell] = []
        self._task = live.call(lambda: asyncio.create_task(self._report()))

    async def _report(self) -> None:
        while True:
            self.live.node.runner.observe(list(self.cells))
            await asyncio.sleep(0.2)

    def stop(self) -> None:
        self.live.call(self._task.cancel)


@pytest.fixture(scope="module")
def world(tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    directory = tmp_path_factory.mktemp("situations")
    cluster = Cluster(directory, 2, settings={"multipath": {"poll_interval_ms": 200, "debounce_ms": 0, "flap_failures": 100}})
    made = World(cluster.nodes, [])
    made.present_disks(1)
    made.present_disks(2)
    with running(cluster), contextlib.ExitStack() as stack:
        token = json.loads(made.run("token", "create", "--uses", "2", "--role", "admin", "--json"))["token"]
        for name in ("n3", "n4"):
            settings = make_settings(directory / name, node={"name": name})
            join_cluster(settings, token, name)
            made.reporters.append(CellReporter(stack.enter_context(LiveNode(settings))))
            stack.callback(made.reporters[-1].stop)
        made.run("defaults", "set", "learn-window=0", "no-path-retry=fail")
        made.run("storage", "add", "lvm", GROUP, "vgname=data", "nodes=n3,n4")
        for wwid, alias, retry in ((POOL, "pool", "fail"), (WAITS, "waits", "queue")):
            made.run("lun", "add", wwid, "--alias", alias, f"no-path-retry={retry}", "nodes=n1,n2")
        yield made


# -- causes of the situations ------------------------------------------------------------------------------------------

Cause = Callable[[World], contextlib.AbstractContextManager[object]]


def hosts(resource: str = POOL, **seen: Mapping[str, Disk | None]) -> Cause:
    """Return a cause that changes the disks of hosts, for example `n1={"pool": Disk(...)}`."""

    @contextlib.contextmanager
    def cause(world: World) -> Iterator[None]:
        for name, disks in seen.items():
            world.present_disks(int(name[1:]), **disks)
        try:
            yield
        finally:
            for name in seen:
                world.present_disks(int(name[1:]))

    return cause


def commands(*made: str, undo: tuple[str, ...], on: tuple[int, ...] = (1,)) -> Cause:
    """Return a cause that sends commands to multipathd, and the commands in `undo` afterwards."""

    @contextlib.contextmanager
    def cause(world: World) -> Iterator[None]:
        for number in on:
            world.ask(number, *made)
        try:
            yield
        finally:
            for number in on:
                world.ask(number, *undo)

    return cause


@contextlib.contextmanager
def grown(world: World) -> Iterator[None]:
    world.present_disks(1, pool=Disk(size=192 * GIB))
    world.ask(1, "resize map pool")
    try:
        yield
    finally:
        world.present_disks(2, pool=Disk(size=192 * GIB))
        world.ask(2, "resize map pool")
        wait_for("it has one size", lambda: state_of(world.nodes[0], MULTIPATH_MAP, POOL) == "healthy")
        for number in (1, 2):
            world.present_disks(number)
            world.ask(number, "resize map pool")
        wait_for("the smaller size is seen", lambda: "lun-shrunk" in reported_state(world.nodes[0], MULTIPATH_MAP, POOL)[2])
        world.run("lun", "accept-size", "pool")


@contextlib.contextmanager
def shrunk(world: World) -> Iterator[None]:
    """Shrink the LUN on both hosts. A reconfigure during the test shrinks the maps too, so resize them afterwards."""
    for number in (1, 2):
        world.present_disks(number, pool=Disk(size=64 * GIB))
    cells = ("n1", "n2")
    wait_for(
        "both nodes see it", lambda: all(row_of(world.nodes[0], MULTIPATH_MAP, POOL)["nodes"][on]["state"] == "failed" for on in cells)
    )
    try:
        yield
    finally:
        for number in (1, 2):
            world.present_disks(number)
            world.ask(number, "resize map pool")


@contextlib.contextmanager
def removed_hanging(world: World) -> Iterator[None]:
    dead = Disk(state="faulty", used=True)
    world.present_disks(1, waits=dead)
    wait_for("its I/O hangs", lambda: state_of(world.nodes[0], MULTIPATH_MAP, WAITS) in ("partial", "failed"))
    world.run("lun", "rm", WAITS)
    try:
        yield
    finally:
        world.present_disks(1)
        world.run("lun", "add", WAITS, "--alias", "waits", "no-path-retry=queue", "nodes=n1,n2")


@contextlib.contextmanager
def offline(world: World, *, in_maintenance: bool = False) -> Iterator[None]:
    node = world.nodes[1]
    if in_maintenance:
        world.run("node", "maintenance", "n2", "on")
    node.stop()
    wait_for("n2 is offline", lambda: world.nodes[0].get("/v1/nodes/n2")["state"] == "offline")
    try:
        yield
    finally:
        node.start_agent()
        if in_maintenance:
            world.run("node", "maintenance", "n2", "off")


@contextlib.contextmanager
def daemon_down(world: World) -> Iterator[None]:
    world.nodes[0].stop("host", signal.SIGKILL)
    try:
        yield
    finally:
        world.nodes[0].start_host()


def in_effect(node: Node) -> bool:
    """Return whether the node has applied the current configuration."""
    return any(each["node"] == node.name and each["state"] == "applied" for each in node.get("/v1/rollout")["nodes"])


@contextlib.contextmanager
def apply_failed(world: World) -> Iterator[None]:
    wait_for("nothing is being written", lambda: in_effect(world.nodes[0]))
    file = world.nodes[0].etc / "conf.d" / "90-pathmesh.conf"
    before = file.read_bytes()
    file.write_bytes(before + b"# by hand\n")
    world.run("defaults", "set", "polling-interval=7")
    try:
        yield
    finally:
        file.write_bytes(before)
        world.run("apply", "--now")


@contextlib.contextmanager
def conflict(world: World) -> Iterator[None]:
    """Create a conflict: block the event loop of n3 while n1 writes, then write on n3."""
    go, node = threading.Event(), world.reporters[0]

    async def late() -> None:
        go.wait(patient(20))
        await node.live.node.writer.change({"defaults": {"learn-window": "0", "polling-interval": "9"}}, ExpectedDigests())

    wrote = asyncio.run_coroutine_threadsafe(late(), node.live._loop)
    world.run("defaults", "set", "polling-interval=8")
    go.set()
    wrote.result(patient(20))
    try:
        yield
    finally:
        world.run("resolve", "defaults", "--take", "1")


def planted(name: str) -> Cause:
    """Return a cause that makes n3 and n4 report the cells from the table."""

    @contextlib.contextmanager
    def cause(world: World) -> Iterator[None]:
        world.report_cells(SITUATIONS[name])
        try:
            yield
        finally:
            for node in world.reporters:
                node.cells.clear()

    return cause


PLANTED = (
    "used-unconfigured",
    "apply-behind",
    "group-missing",
    "group-copied",
    "group-at-boot",
    "host-starting",
    "no-session",
    "proxmox-degraded",
    "subsystem-gone",
)
CAUSES: Mapping[str, Cause] = {
    "well": hosts(),
    "path-failed": commands("fail path sda", undo=("reinstate path sda",)),
    "path-lost": commands("del path sda", undo=("add path sda",)),
    "standby-only": hosts(n1={"pool": Disk(state="ghost")}),
    "failed-on-one": hosts(n1={"pool": Disk(state="faulty")}),
    "hangs": hosts(n1={"waits": Disk(state="faulty")}, n2={"waits": Disk(state="faulty")}),
    "merged": hosts(n2={"pool": Disk(("A1", "B7"))}),
    "two-disks": hosts(n2={"pool": Disk(("B7", "B7"))}),
    "grown": grown,
    "shrunk": shrunk,
    "conflict": conflict,
    "apply-failed": apply_failed,
    "removed-hanging": removed_hanging,
    "daemon-down": daemon_down,
    **{name: planted(name) for name in PLANTED},
    "node-offline": offline,
    "node-rests": lambda world: offline(world, in_maintenance=True),
    "not-visible": hosts(n1={"pool": None}),  # last, because a LUN may take a minute from entering the allow-list to having a map
}
RESOURCES = {MULTIPATH_MAP: POOL, STORAGE: GROUP, NVME_SUBSYSTEM: SUBSYSTEM, MULTIPATH_APPLY: "config"}
OTHERS = {
    "hangs": WAITS,
    "removed-hanging": WAITS,
    **{name: SITUATIONS[name].n1.id for name in ("used-unconfigured", "proxmox-degraded")},
}


# -- checks of the interfaces ------------------------------------------------------------------------------------------


IGNORED_CODES = {"module-missing", "disabled-cmdline", "waiting-io"}
"""Codes to ignore: the first two describe the machine that runs this test, and an apply may wait while I/O is queued."""


def row_of(node: Node, kind: str, name: str, flags: str = "") -> dict[str, Any]:
    found: list[dict[str, Any]] = node.get(f"/v1/matrix?kind={kind}&resource={name}{flags}")["resources"]
    return found[0] if found else {}


def state_of(node: Node, kind: str, name: str) -> str:
    return str(row_of(node, kind, name).get("state"))


def reported_state(node: Node, kind: str, name: str) -> tuple[str, str, set[str]]:
    """Return the resource's state, the cluster's state, and the codes of the problems that need action."""
    status = node.get("/v1/status")
    codes = {found["code"] for found in status["findings"]} - IGNORED_CODES
    codes.discard("common-cause")  # the table lists symptoms, and `check_interfaces` looks for their cause
    return state_of(node, kind, name), status["cluster_state"], codes


def check_interfaces(world: World, kind: str, name: str) -> None:
    """Assert that all interfaces of n1 agree with its status document."""
    node = world.nodes[0]
    status, row = node.get("/v1/status"), row_of(node, kind, name)
    cells = {on: cell["state"] for on, cell in row["nodes"].items()}
    brief = row_of(node, kind, name, "&brief=true")
    assert (brief["state"], {on: cell[0] for on, cell in brief["cells"].items()}) == (row["state"], cells)
    screen = world.run("status")
    has_lost_disks = any(problem["guests_without_disk"] for problem in status["problems"])
    verdict = "no disk" if has_lost_disks else status["cluster_state"].replace("partial", "partly down")
    if status["config"]["conflicts"] and status["cluster_state"] in ("healthy", "unused"):
        verdict = "1 open conflict"
    elif verdict == "healthy" and any(problem["severity"] == "error" for problem in status["problems"]):
        verdict = "1 error"
    elif verdict == "healthy" and any(problem["severity"] == "warning" for problem in status["problems"]):
        verdict = "healthy, but with 1 warning"
    headline, _, last_paths = screen.splitlines()[0].partition("; ")
    assert headline.endswith(verdict) and last_paths in ("", "1 LUN with one path left")
    problems = [node.get(f"/v1/problems/{problem['id']}") for problem in status["problems"]]
    assert all(problem["message"] in screen for problem in problems if problem["code"] != "conflicts")
    codes = {found["code"] for problem in problems for found in (problem, *problem["symptoms"])}
    assert {found["code"] for found in status["findings"]} - {"common-cause"} <= codes
    for command in (
        command for found in status["findings"] for command in commands_in(found["hint"].replace("--reason TEXT", "--reason intended"))
    ):
        check_syntax(command)
    if kind == MULTIPATH_MAP:
        [lun] = [lun for lun in status["luns"] if lun["wwid"] == name]
        shown = node.get(f"/v1/luns/{name}")
        for each in (lun, shown):
            assert (each["state"], {on: cell["state"] for on, cell in each["nodes"].items()}) == (row["state"], cells)
        for on in cells:
            maps = {found["wwid"]: found["state"] for found in node.get(f"/v1/nodes/{on}/maps")["maps"]}
            assert maps.get(name, cells[on]) == cells[on]
        listed = dict(line.split("\t")[::2][:2] for line in world.run("-o", "tsv", "lun", "ls").splitlines()[1:])
        assert listed.get(name, row["state"]) == row["state"]
    here = {found["code"] for found in status["findings"] if "n1" in found["nodes"] or not found["nodes"]}
    diagnosed = {found["code"] for found in node.get("/v1/doctor")["findings"]}
    doctor = json.loads(world.run("-o", "json", "doctor", status=1 if diagnosed else 0))
    assert here <= {found["code"] for found in doctor["findings"]} == diagnosed


def retry_on_matrix_change(node: Node, check: Callable[[], None]) -> None:
    """Run the check, and retry if the matrix or the problems changed during it. The interfaces are not queried atomically."""

    def state() -> object:
        problems = [(problem["id"], problem["message"]) for problem in node.get("/v1/status")["problems"]]
        return node.get("/v1/matrix?limit=1")["version"], problems

    for _ in range(20):
        before = state()
        try:
            return check()
        except (AssertionError, KeyError):  # the details of a problem that has just ended are an error document
            if state() == before:
                raise
    return check()


def check_events(world: World, kind: str, name: str, state: str) -> None:
    """Wait until a LUN's last event has this state, or until the quick series of situations is reported as flapping."""

    def logged() -> bool:
        events = world.nodes[0].get("/v1/events?since=0&limit=1000")["events"]
        moves = [event["after"] for event in events if event["kind"] == "lun" and event["wwid"] == name]
        return not moves or moves[-1] == state or any(event["kind"] == "flapping" and name in event["ids"] for event in events)

    if kind == MULTIPATH_MAP:
        wait_for("the state is logged", logged)


def test_each_situation_has_its_cause() -> None:
    assert CAUSES.keys() == SITUATIONS.keys()


@pytest.mark.parametrize("name", CAUSES)
def test_every_interface_matches_the_table(world: World, name: str) -> None:
    situation = SITUATIONS[name]
    kind = situation.n1.kind
    resource = OTHERS.get(name, RESOURCES[kind])
    judged = situation.diagnosis()
    wanted = situation.row().state.value, judged.state.value, {found.code for found in judged.findings}
    asked = world.nodes[:1] if situation.offline else world.nodes
    with CAUSES[name](world):
        for node in asked:
            wait_for(
                f"{node.name} reports {wanted}",
                lambda node=node: (found := reported_state(node, kind, resource)) == wanted or _Mismatch(found),
                90 if name in REPORTED_AFTER_A_MINUTE else 30,
            )
        retry_on_matrix_change(world.nodes[0], lambda: check_interfaces(world, kind, resource))
        check_events(world, kind, resource, wanted[0])
    for node in world.nodes:
        wait_for(
            f"{node.name} reports healthy again",
            lambda node=node: (f := reported_state(node, MULTIPATH_MAP, POOL)) == HEALTHY or _Mismatch(f),
            40,
        )


REPORTED_AFTER_A_MINUTE = ("grown", "not-visible")
HEALTHY = ("healthy", "healthy", set[str]())


class _Mismatch:
    """A falsy value whose repr shows the observed value in a timeout message."""

    def __init__(self, seen: object) -> None:
        self.seen = seen

    def __bool__(self) -> bool:
        return False

    def __repr__(self) -> str:
        return f"{self.seen!r}"

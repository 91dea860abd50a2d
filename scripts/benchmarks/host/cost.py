"""Host benchmark: what an idle agent costs on a large host with the real kernel, multipathd and LVM.

Five equal guests run at the same time: the two versions in each mode, and node_exporter. The guest of node_exporter also shows the time
that multipathd needs without an agent, so the rest of multipathd's time in the other guests is spent on their agents' queries.
"""

import contextlib
import http.client
import shutil
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from functools import partial
from statistics import median
from typing import NamedTuple

from scripts.benchmarks.host.large_guest import LUNS, OPEN_FILES, SETUP_SECONDS, VOLUMES, LargeGuest, LargeLab, Usage
from scripts.benchmarks.support.baseline import Baseline, with_baseline
from scripts.benchmarks.support.debian_programs import debian_program
from scripts.benchmarks.support.harness import WAIT_SECONDS, log_progress, scratch_directory
from scripts.benchmarks.support.table import ResultRow, Statistic, Target
from scripts.hostlab.cache import TREE
from scripts.hostlab.lab import populate_share, running
from scripts.hostlab.network import Net
from scripts.hostlab.node import LOG, Node
from scripts.hostlab.san import lun

WINDOW_SECONDS = 300
"""The longest interval of the agent's periodic readers. Each window must contain one reading of each, or the median would omit it."""
OPEN_FILE_PAUSE_SECONDS = 140
"""The pause that an agent makes if a scan of all open files takes 70 ms, as it does for a host of this size without emulation."""
SETTLE_SECONDS = 30
SCRAPE_SECONDS = 15
MODES = ("manage", "monitor")
EXPORTER = "prometheus-node-exporter"
EXPORTER_PORT = 9100
NO_TARGET = Target()
COST_TARGET = Target(Statistic.BASELINE, 1.1)
NAMES_SHOWN = 3
CONFINER, UNIT = "scripts/cluster/confined.py", "packaging/pathmesh.service"
WRITABLE = ("/var/lib/pathmesh", "/etc/pathmesh/keys", "/etc/multipath", "/etc/lvm")


class Subject(NamedTuple):
    """The program in one guest: an agent in this mode, or node_exporter if the mode is empty."""

    mode: str = ""
    is_baseline: bool = False

    @property
    def title(self) -> str:
        return f"host, {self.mode or 'node_exporter'}"


class Measured(NamedTuple):
    """The figures of one guest: the rates of each window, and the memory and the most frequent paths at the end."""

    windows: Sequence[Usage]
    resident_mb: float
    notes: Mapping[str, str]


def measure(quick: bool, baseline: Baseline) -> list[ResultRow]:
    """Measure three windows, or one with `quick`."""
    subjects = [Subject(), *(Subject(mode, is_baseline) for is_baseline in (False, True) for mode in MODES)]
    with _idle_guests(subjects, baseline) as guests:
        return rows(_measure(guests, 1 if quick else 3))


def rows(measured: Mapping[Subject, Measured]) -> list[ResultRow]:
    """Return the rows of the current agents, compared with the baseline's, and then those of node_exporter."""
    exporter = measured[Subject()]
    result = []
    for subject, figures in measured.items():
        if subject.mode and not subject.is_baseline:
            earlier = _rows_of(subject, measured[subject._replace(is_baseline=True)], exporter)
            result += with_baseline(_rows_of(subject, figures, exporter), earlier)
    return [*result, *_rows_of(Subject(), exporter, exporter)]


def _rows_of(subject: Subject, measured: Measured, exporter: Measured) -> list[ResultRow]:
    opened, links, started, san_bytes, written_bytes, own, children, multipathd = zip(*measured.windows, strict=True)
    answers = [seconds - alone.multipathd_seconds for seconds, alone in zip(multipathd, exporter.windows, strict=True)]
    user_time = [sum(window) for window in zip(own, children, answers, strict=True)]
    exporter_time = median(usage.program_seconds + usage.children_seconds for usage in exporter.windows)

    def row(
        name: str, unit: str, values: Sequence[float], target: Target = NO_TARGET, goal: Target = NO_TARGET, kind: str = ""
    ) -> ResultRow:
        if not subject.mode:
            target = goal = NO_TARGET
        return ResultRow(f"{subject.title}: {name}", unit, tuple(values), target, goal=goal, note=measured.notes.get(kind, ""))

    parts = {"the agent itself": own, "its programs": children, "multipathd's answers": answers}
    agent_parts = [row(f"  of it {name}", "s/min", values) for name, values in parts.items()]
    return [
        row("files opened", "/min", opened, COST_TARGET, kind="opened"),
        row("links read", "/min", links, kind="links"),
        row("programs started", "/min", started, COST_TARGET, kind="started"),
        row("read from the SAN", "MB/min", [count / 1e6 for count in san_bytes], COST_TARGET),
        row("written to disk", "kB/min", [count / 1e3 for count in written_bytes]),
        row("user time, with what it causes", "s/min", user_time, COST_TARGET, Target(Statistic.MEDIAN, exporter_time / 2)),
        *(agent_parts if subject.mode else [row("user time of multipathd alone", "s/min", multipathd)]),
        row("resident memory", "MB", [measured.resident_mb]),
    ]


@contextlib.contextmanager
def _idle_guests(subjects: Sequence[Subject], baseline: Baseline) -> Iterator[dict[Subject, LargeGuest]]:
    """Yield one guest per subject, with its program running. Each agent is a cluster of one node."""
    guests: dict[Subject, LargeGuest] = {}
    with scratch_directory() as directory, ThreadPoolExecutor(len(subjects)) as pool, contextlib.ExitStack() as stack:
        for is_baseline, tree in ((False, TREE), (True, baseline.extracted())):
            share, disks = directory / f"share-{is_baseline:d}", directory / f"lab-{is_baseline:d}"
            populate_share(share, tree)
            shutil.copy(debian_program(EXPORTER, EXPORTER), share)
            of_version = [subject for subject in subjects if subject.is_baseline == is_baseline]
            names = [subject.mode or "exporter" for subject in of_version]
            lab = stack.enter_context(running(disks, names, multipathd=False, kind=LargeLab, share=share))
            guests |= zip(of_version, map(LargeGuest, lab.guests), strict=True)
        for preparation in as_completed(pool.submit(_prepare, guest, subject) for subject, guest in guests.items()):
            preparation.result()
        yield guests


def _prepare(guest: LargeGuest, subject: Subject) -> None:
    guest.build()
    node = guest.node
    if not subject.mode:
        guest.start_measured([f"/lab/{EXPORTER}"], "/var/log/exporter.log", partial(_scrape, node))
        return
    node.configure(mode=subject.mode)
    node.run("init", "--cluster", "lab", seconds=SETUP_SECONDS)
    agent = ["python3", "/lab/guest/paced_agent.py", str(OPEN_FILE_PAUSE_SECONDS)]
    guest.start_measured([*_install_confiner(node), *agent], LOG, lambda: node.get("/readyz"))
    answer = node.ask("PUT", "/v1/config", {"sections": sections()}, if_match=node.ask("GET", "/v1/config").digest)
    if answer.status != 200:
        raise AssertionError(f"the configuration was refused: {answer.status} {answer.body[:300]!r}")
    guest.wait_until(f"{subject.title}: the agent sees the whole host", partial(_sees_whole_host, node))
    node.hang_up()
    log_progress(f"{subject.title}: the {'baseline' if subject.is_baseline else 'agent'} sees the whole host")


def _install_confiner(node: Node) -> list[str]:
    """Return the arguments that run a command in the guest with the restrictions of the agent's unit.

    An unrestricted agent confines each program of the audit itself, which an installed agent does not need to do. The guests run no
    systemd, because the time of its processes would be charged to the agent.
    """
    for name in (CONFINER, UNIT):
        node.guest.write(f"/opt/confiner/{name}", (TREE / name).read_text())
    node.guest.run(["mkdir", "-p", *WRITABLE])
    return ["python3", f"/opt/confiner/{CONFINER}", *WRITABLE, "--"]


def sections() -> list[dict[str, object]]:
    """Return the configuration: all LUNs, and a storage for each volume group."""
    result: list[dict[str, object]] = [
        {"type": "defaults", "id": "global", "options": {"learn-window": "0"}},
        {"type": "multipath", "id": "san", "options": {}},
    ]
    for number in range(1, LUNS + 1):
        result.append({"type": "wwid", "id": lun(number), "options": {}})
        result.append({"type": "lvm", "id": f"vg{number}", "options": {"vgname": f"vg{number}", "base": f"san:{lun(number)}"}})
    return result


def _sees_whole_host(node: Node) -> bool:
    """Return whether all LUNs and volume groups are healthy, and all guests are known. An agent that skips work would seem cheap."""
    states = [row["state"] for row in node.get("/v1/matrix")["resources"] if row["kind"] in ("multipath.map", "storage")]
    return states.count("healthy") >= 2 * LUNS and len(node.get("/v1/guests")["guests"]) == VOLUMES


def _scrape(node: Node) -> bool:
    """Request the metrics as Prometheus does, and return whether node_exporter has sent them."""
    with contextlib.closing(http.client.HTTPConnection("localhost")) as connection:
        connection.sock = node.guest.network.connect(Net.MANAGEMENT.address(node.guest.number), EXPORTER_PORT, WAIT_SECONDS)
        connection.request("GET", "/metrics", headers={"accept-encoding": "gzip"})
        response = connection.getresponse()
        return bool(response.read()) and response.status == 200


def _measure(guests: Mapping[Subject, LargeGuest], window_count: int) -> dict[Subject, Measured]:
    windows: dict[Subject, list[Usage]] = {subject: [] for subject in guests}
    time.sleep(SETTLE_SECONDS)
    readings = {subject: guest.read() for subject, guest in guests.items()}
    due = time.monotonic()
    for number in range(window_count):
        for _ in range(WINDOW_SECONDS // SCRAPE_SECONDS):
            if not _scrape(guests[Subject()].node):
                raise AssertionError("node_exporter has refused a scrape")
            due += SCRAPE_SECONDS
            time.sleep(max(0.0, due - time.monotonic()))
        for subject, guest in guests.items():
            before, readings[subject] = readings[subject], guest.read()
            windows[subject].append(readings[subject].per_minute_since(before, WINDOW_SECONDS))
        log_progress(f"host: {number + 1} of {window_count} windows of {WINDOW_SECONDS} s")
    for subject, guest in guests.items():
        if subject.mode and not _sees_whole_host(guest.node):
            raise AssertionError(f"{subject.title}: the host is no longer healthy: {guest.node.log()[-1500:]}")
        fewest_links = min(usage.links for usage in windows[subject]) * WINDOW_SECONDS / 60
        if subject.mode and fewest_links < OPEN_FILES:
            raise AssertionError(f"{subject.title}: a window has no scan of all open files, so its figures would be too low")
    return {subject: Measured(windows[subject], guest.resident_mb(), _most_frequent(guest)) for subject, guest in guests.items()}


def _most_frequent(guest: LargeGuest) -> dict[str, str]:
    """Return the most frequent paths of the last window with their rates, by kind of call."""
    return {
        kind: ", ".join(f"{count * 60 / WINDOW_SECONDS:.1f} {name}" for name, count in names.most_common(NAMES_SHOWN))
        for kind, names in guest.names.items()
    }

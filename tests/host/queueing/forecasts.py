"""The comparison of the forecast for each map with what the real multipathd then does. No agent takes part.

The truth is the daemon's own report: the maps' queueing and paths, its polling interval, and the `flush_on_last_del` that it logs.
"""

import asyncio
import itertools
import math
import re
import shlex
from collections import Counter
from typing import NamedTuple

from apply.multipathd.control import DaemonControl, DaemonTiming
from apply.reconcile.harms.built_in import confirmed, learned
from apply.reconcile.harms.forecast import forecast
from apply.syntax.effective_value import array_settings
from scripts.cluster.nodes import wait_for
from scripts.cluster.patience import patient
from scripts.hostlab.node import CONF_DIR, WWIDS
from tests.host.queueing.host_files import BUILT_IN_PATTERNS, FILES, generate

EXACT, UNKNOWN, WRONG = "exact", "unknown", "wrong"

_LOG = "/run/multipathd.log"
_RESET = f"""
pid=$(cat /run/multipathd.pid) && kill -KILL $pid && while [ -e /proc/$pid ]; do sleep 0.1; done
until dmsetup remove_all && set -- /sys/block/dm-* && [ ! -e $1 ]; do udevadm settle; done
rm -rf /etc/multipath /etc/multipath.conf /run/multipathd.pid
mkdir -p {CONF_DIR}
"""
_WAIT = "until multipathd show daemon | grep -v pending | grep -q idle; do sleep 0.1; done"


class Actual(NamedTuple):
    """One map that has paths, as multipathd has configured it."""

    retries: float
    interval: int
    flushes: bool


class GuestDaemon:
    """A client of the guest's multipathd for `DaemonControl`."""

    def __init__(self, guest):
        self._guest = guest

    async def ask(self, command):
        return self._guest.run(["multipathd", f"-k{command}"]).out


class Forecasts:
    """A guest whose `disks` have maps in use. It replaces the guest's multipathd and its files, so stop the agent first."""

    def __init__(self, node, disks):
        self._guest = node.guest
        self._disks = disks
        self._devices = {disk.wwid: [path.device for path in node.san.paths(disk.wwid)] for disk in disks}
        self._daemon = DaemonControl(GuestDaemon(node.guest), DaemonTiming())
        self._guest.run(["sh", "-ec", _RESET], seconds=patient(60))
        self._guest.write(WWIDS, "".join(f"/{disk.wwid}/\n" for disk in disks))
        self._guest.start(["sh", "-c", f"exec multipathd -d -s -v3 >> {_LOG} 2>&1"], "/dev/null")
        self._guest.run(f"{_WAIT}; udevadm settle", seconds=patient(60))
        inputs = " ".join(f"{number}< /dev/mapper/{disk.wwid}" for number, disk in enumerate(disks, start=3))
        self._guest.start(["sh", "-c", f"exec sleep 3600 {inputs}"], "/var/log/user.log")

    def compare(self, seed, count):
        """Load `count` configurations in turn, and fail if a forecast was wrong. Return the number of each verdict, by subject.

        Each forecast is made twice: by a node that has learned built-in values from each `reconfigure`, and by a new one.
        """
        live = asyncio.run(self._daemon.read())
        self._check_patterns(live)
        loaded = dict.fromkeys(FILES, "")
        known = learned((), live, live.config, ())
        verdicts = Counter()
        mistakes = []
        for number, texts in enumerate(itertools.islice(generate(seed, self._disks, self._devices), count), start=1):
            fates = {"learned": forecast(live, texts, confirmed(known, live.config)), "new node": forecast(live, texts, {})}
            before, (live, actual) = live, self._load(texts)
            for (memory, by_wwid), disk in itertools.product(fates.items(), self._disks):
                fate = by_wwid[disk.wwid]
                for subject, verdict in _judge(fate, before, live, disk.wwid, actual.get(disk.wwid)).items():
                    verdicts[memory, subject, verdict] += 1
                    if verdict == WRONG:
                        mistakes.append(f"configuration {number}, {memory}, {subject} of {disk}: {fate}, but {actual.get(disk.wwid)}")
                        print(f"==== {mistakes[-1]}\n-- before\n{_listing(loaded)}-- after\n{_listing(texts)}", flush=True)
            known = learned(known, before, live.config, [*loaded.values(), *texts.values()])
            loaded = texts
        assert not mistakes, f"seed {seed}: " + "\n".join(mistakes)
        return verdicts

    def _check_patterns(self, live):
        entries = {(entry.values()["vendor"], entry.values()["product"]) for entry in live.config.devices()}
        assert {BUILT_IN_PATTERNS[disk.vendor] for disk in self._disks if disk.vendor in BUILT_IN_PATTERNS} <= entries

    def _load(self, texts):
        """Let multipathd read the files. Return the new snapshot, and the state of each map that has paths."""
        writes = "".join(f"printf %s {shlex.quote(text)} > {path}\n" for path, text in texts.items())
        self._guest.run(["sh", "-ec", f"{writes}: > {_LOG}; multipathd reconfigure; {_WAIT}"], seconds=patient(60))

        def with_checked_paths():
            live = asyncio.run(self._daemon.read())
            return all(path.chk_st == "ready" for mpath in live.maps.values() for _, path in mpath.paths()) and live

        live = wait_for("multipathd has checked all paths", with_checked_paths, 30, 0.2)
        log = self._guest.run(["grep", "flush_on_last_del = ", _LOG], check=False).out
        flush = dict(re.findall(r"(\w+): flush_on_last_del = \"?(\w+)", log))
        interval = int(live.config.merged("defaults")["polling_interval"])
        actual = {}
        for wwid, mpath in live.maps.items():
            if _paths(live, wwid):
                words = {"on": math.inf, "off": 0, "-": 0}
                retries = words[mpath.queueing] if mpath.queueing in words else int(mpath.queueing.removesuffix(" chk"))
                actual[wwid] = Actual(retries, interval, flush[wwid] in ("yes", "always"))
        return live, actual


def summary(verdicts):
    """Return a line for each memory and subject, with the share of unknown forecasts."""
    lines = []
    for memory, subject in sorted({key[:2] for key in verdicts}):
        unknown = verdicts[memory, subject, UNKNOWN]
        total = unknown + verdicts[memory, subject, EXACT]
        lines.append(f"{memory}, {subject}: {unknown} of {total} forecasts are unknown ({unknown / total:.0%})")
    return "\n".join(lines)


def _judge(fate, before, after, wwid, actual):
    """Return the verdicts on the forecast for one map, by subject."""
    lost = _paths(before, wwid) - _paths(after, wwid)
    verdicts = {"lost paths" if lost else "kept paths": EXACT if fate.lost_paths.keys() == lost else WRONG}
    if actual is None:
        return verdicts
    expected = fate.queueing
    has_array = bool(_paths(before, wwid))  # multipathd does not report the array of a map without paths
    suffix = "" if has_array else " of a map that had no path"
    if not expected.is_known:
        verdicts[f"time{suffix}"] = UNKNOWN
    else:
        verdicts[f"time{suffix}"] = EXACT if (expected.retries, expected.interval) == (actual.retries, actual.interval) else WRONG
    # The forecast has no word for an unknown `flush_on_last_del`. It assumes the worse value if an array's entry may have it.
    may_be_built_in = not has_array or "flush_on_last_del" in array_settings(before.config, *before.array_of(wwid))
    if expected.flushes == actual.flushes:
        verdicts[f"flush{suffix}"] = EXACT
    else:
        verdicts[f"flush{suffix}"] = UNKNOWN if expected.flushes and may_be_built_in else WRONG
    return verdicts


def _paths(live, wwid):
    return {path.dev for _, path in live.maps[wwid].paths()}


def _listing(texts):
    return "".join(f"{path}: {' '.join(text.split())}\n" for path, text in texts.items())

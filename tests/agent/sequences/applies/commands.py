"""A generator for each write command, or the reason why it has none."""

from collections.abc import Callable
from random import Random
from typing import NamedTuple

from tests.agent.sequences.applies.hosts import ARRAYS, LUNS, MISSING_SELECTOR, REJECTED_CHECKER, ROOT_LUN, device, wwid

RETRIES = ("fail", "fail", "2", "12", "30", "60", "queue", "queue")
INTERVALS = ("1", "2", "7", "10")
FEATURES = ("0", "1 queue_if_no_path")
FAILING_OPTIONS = (f"path-checker={REJECTED_CHECKER}", f"path-selector={MISSING_SELECTOR}")


class Call(NamedTuple):
    """The arguments of a command, and its input in the notation of `conf_text`.

    These words are replaced when the command runs: `@N` by the WWID of LUN N, `@edit-N` by the Nth latest change,
    `@conflict` by a section in conflict, and `@task` by the latest task.
    """

    arguments: str = ""
    lines: tuple[str, ...] = ()


def _lun(random: Random) -> int:
    return random.choice((1, 1, 2, 2, *LUNS, ROOT_LUN))


def _configured_lun(random: Random) -> int:
    return random.choice((1, 2)) if random.random() < 0.85 else _lun(random)


def _lun_option(random: Random) -> str:
    rare = (f"path-selector={MISSING_SELECTOR}", "disable=1", f"alias=disk{random.randrange(3)}", f"'features={FEATURES[1]}'")
    return f"no-path-retry={random.choice(RETRIES)}" if random.random() < 0.75 else random.choice(rare)


def _default_options(random: Random) -> str:
    retry, interval = f"no-path-retry={random.choice(RETRIES)}", f"polling-interval={random.choice(INTERVALS)}"
    failing = random.choice(FAILING_OPTIONS)
    rare = random.choice((f"'features={random.choice(FEATURES)}'", "max-polling-interval=8", "failback=manual"))
    return random.choice((retry, retry, retry, interval, interval, f"{retry} {interval}", f"{retry} {failing}", rare))


def conf_line(random: Random, *, with_luns: bool = True) -> str:
    """Return a line of multipath.conf that decides a queueing time."""
    if random.random() < 0.15:
        return f"defaults: polling_interval {random.choice(INTERVALS)}"
    places = ["defaults", "overrides", *ARRAYS, *([str(_lun(random))] * 2 if with_luns else [])]
    setting = f"no_path_retry {random.choice(RETRIES)}" if random.random() < 0.85 else f'features "{random.choice(FEATURES)}"'
    return f"{random.choice(places)}: {setting}"


def blacklist_line(random: Random) -> str:
    """Return a rule that matches one path, one path of every LUN, or all paths of a LUN."""
    lun, side = _lun(random), random.randrange(2)
    one_path = f'devnode "^{device(lun, side)}"'
    rules = (one_path, one_path, one_path, f'devnode "^sd.{"ab"[side]}"', f'devnode "^{device(lun, side)[:-1]}"', f"wwid {wwid(lun)}")
    return f"blacklist: {random.choice(rules)}"


def _overrides(random: Random) -> Call:
    lines = [conf_line(random, with_luns=False) for _ in range(random.choice((1, 1, 2)))]
    if random.random() < 0.1:
        lines.append(blacklist_line(random))
    return Call("-", tuple(lines))


def _whole_configuration(random: Random) -> tuple[str, ...]:
    """Return the lines of a file in the format of `config export`."""
    lines = ["defaults: global", f"\tno-path-retry {random.choice(RETRIES)}", ""] if random.random() < 0.6 else []
    for lun in sorted({1, _lun(random), _lun(random)}):
        lines += [f"wwid: {wwid(lun)}", *([f"\tno-path-retry {random.choice(RETRIES)}"] if random.random() < 0.4 else []), ""]
    return tuple(lines)


def _resolve(random: Random) -> Call:
    return Call(f"@conflict {random.choice(('--take 1', '--take 2', '--take 2', '--merge'))}")


Generator = Callable[[Random], Call]
GENERATORS: dict[str, tuple[float, Generator]] = {
    "defaults set": (12, lambda random: Call(_default_options(random))),
    "defaults unset": (3, lambda random: Call(random.choice(("no-path-retry", "no-path-retry", "polling-interval", "path-checker")))),
    "lun add": (3, lambda random: Call(f"@{random.choice((*LUNS, 3, 4, ROOT_LUN))} {random.choice(('', _lun_option(random)))}")),
    "lun set": (7, lambda random: Call(f"@{_configured_lun(random)} {_lun_option(random)}")),
    "lun unset": (2, lambda random: Call(f"@{_configured_lun(random)} {random.choice(('no-path-retry', 'no-path-retry', 'disable'))}")),
    "lun rm": (2, lambda random: Call(f"@{_configured_lun(random)}")),
    "lun retire": (1, lambda random: Call(f"@{_lun(random)} --yes --no-wait --with-volumes")),
    "lun rescan": (0.3, lambda random: Call("--no-wait")),
    "lun resize": (0.3, lambda random: Call(f"@{_lun(random)} --no-wait")),
    "lun accept": (0.3, lambda random: Call(f"@{_lun(random)}")),
    "lun accept-size": (0.2, lambda random: Call(f"@{_lun(random)}")),
    "lun confirm-disk": (0.2, lambda random: Call(f"@{_lun(random)}")),
    "task cancel": (0.3, lambda random: Call("@task")),
    "overrides set": (6, _overrides),
    "overrides clear": (2, lambda random: Call()),
    "config apply": (2, lambda random: Call("-", _whole_configuration(random)) if random.random() < 0.6 else Call("/dev/null")),
    "config edit": (1, lambda random: Call("", _whole_configuration(random))),
    "config import": (3, lambda random: Call("-", (conf_line(random), conf_line(random)))),
    "config revert": (4, lambda random: Call(f"@edit-{random.choice((1, 1, 2, 3))}")),
    "config rollout": (0.5, lambda random: Call(random.choice(("--abort", "--abort", "--continue")))),
    "resolve": (0.5, _resolve),
    "apply": (4, lambda random: Call(f"--now {random.choice(('', '', '--allow-removals', '--allow-removals', '--force'))}")),
    "cluster level": (0.3, lambda random: Call(f"--raise {random.choice((2, 9))}")),
    "storage add": (0.5, lambda random: Call(f"multipath san wwids=@{_lun(random)}")),
    "storage set": (0.2, lambda random: Call(f"san wwids=@{_lun(random)}")),
    "storage rm": (0.2, lambda random: Call("san")),
    "node maintenance": (0.3, lambda random: Call(f"n{random.choice((1, 2))} {random.choice(('on', 'off'))}")),
    "node retire": (0.2, lambda random: Call("n3")),
    "node evict": (0.3, lambda random: Call("n3")),
    "node revoked": (0.2, lambda random: Call("--confirm")),
    "leave": (0.7, lambda random: Call("--purge")),
    "restore": (1, lambda random: Call()),
}
"""The weight and the generator of each command. `restore` goes back to a backup from the start of the sequence."""

_REASONS = {
    "It changes only how Pathmesh reports the SAN and its problems, and causes no apply.": (
        "accept", "audit accept", "lun accept-adapter", "san confirm independent", "san confirm labels", "san confirm revoke",
        "san forget", "san label", "san maintenance",
    ),
    "It changes only keys, tokens, sessions, roles or addresses, which no file of multipathd depends on.": (
        "key accept", "key rotate", "node find", "node promote", "node take-over", "node vote", "token create", "token revoke",
        "web-login", "web-sessions",
    ),
    "It runs LVM, iscsiadm or systemd, which the simulated hosts lack, and sends multipathd no command.": (
        "storage activate", "storage allow", "storage create-vg", "storage deactivate", "storage install-nvme-unit",
    ),
    "It gives a node a new identity, which the virtual network cannot follow. The node then waits as after `restore`.": (
        "cluster force-new", "init", "join",
    ),
    "It starts a process of its own, or changes only the demo.": (
        "agent", "simulate-host", "demo", "demo export", "demo fail", "demo grow", "demo on", "demo remove", "demo restore", "demo slow",
        "demo start", "demo stop", "demo unmap",
    ),
}  # fmt: skip
WITHOUT_GENERATOR = {command: reason for reason, commands in _REASONS.items() for command in commands}

READ_ONLY = (
    "alerts test", "audit", "backup", "check", "config diff", "config export", "config history", "config show", "conflicts",
    "defaults show", "doctor", "dump", "events", "explain", "guest ls", "guest show", "incidents", "incidents show", "key show",
    "key status", "lun ls", "lun scan", "lun show", "matrix", "metrics", "node ls", "node maps", "node members", "node reach", "node split",
    "overrides check", "overrides show", "record", "render", "san ls", "san ok-to-stop", "settings check", "status", "storage ls",
    "storage status", "storage volumes", "task ls", "task show", "token ls",
)  # fmt: skip
"""The commands that change neither the cluster nor a host. Every other command counts as a write command."""

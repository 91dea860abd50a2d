"""Seeded sequences of outages, changes and disturbances."""

from dataclasses import dataclass, replace
from functools import cache
from random import Random

from tests.agent.cli.command_tree import all_commands
from tests.agent.sequences.applies.commands import FAILING_OPTIONS, GENERATORS, INTERVALS, RETRIES, blacklist_line, conf_line
from tests.agent.sequences.applies.hosts import ARRAYS, LAST_FILE, LUNS, OWN_FILES, ROOT_LUN, ROOT_NODE

STEPS = 24
"""A plan has at least this many steps."""
_OUTAGES = ("--", "--", "--", "--", "-x", "xx", "-+", "+-", "+x")


@dataclass(frozen=True, repr=False)
class Step:
    """One action on a node, followed by `seconds` of rest.

    action        argument                                       lines
    a command     its arguments, as in `Call`                    its input
    paths         the LUNs and their paths, such as `13 -x`
    later-paths   the same, a few seconds into the next step
    user          a LUN and its user, such as `1 guest`
    own-file      the path of the file                           its new content
    multipathd    an admin's command, such as `reconfigure`
    cut-off, heal, restart, kill
    """

    action: str
    node: str = "n1"
    argument: str = ""
    lines: tuple[str, ...] = ()
    seconds: int = 3

    def __repr__(self) -> str:
        lines = f", {self.lines!r}" if self.lines else ""
        return f"Step({self.action!r}, {self.node!r}, {self.argument!r}{lines}, seconds={self.seconds})"


@dataclass(frozen=True, repr=False)
class Plan:
    """A cluster and its steps. `vendors` are those of the LUNs 1 to 5. `level` is the first feature level, by default the highest."""

    steps: tuple[Step, ...]
    nodes: int = 2
    vendors: tuple[str, ...] = ("PURE",) * 5
    release: str = "0.11.1"
    level: int | None = None

    def __repr__(self) -> str:
        steps = "".join(f"    {step!r},\n" for step in self.steps)
        return f"Plan((\n{steps}), nodes={self.nodes}, vendors={self.vendors!r}, release={self.release!r}, level={self.level})"


def draw(seed: int) -> Plan:
    """Return the plan of a seed."""
    random = Random(seed)
    plan = Plan(
        (),
        nodes=random.choice((2, 2, 2, 3)),
        vendors=tuple(random.choice(("PURE", *ARRAYS)) for _ in range(5)),
        release=random.choice(("0.9.4", "0.11.1")),
        level=1 if random.random() < 0.12 else None,
    )
    return replace(plan, steps=tuple(_Author(random, plan).write()))


@cache
def _commands_with_trials() -> frozenset[str]:
    with_canary = [path for path, command in all_commands() if any("--canary" in parameter.opts for parameter in command.params)]
    return frozenset(path.removeprefix("pathmesh ") for path in with_canary)


class _Author:
    """The steps of one plan. Most faults go to one node, so that they coincide."""

    def __init__(self, random: Random, plan: Plan) -> None:
        self._random = random
        self._plan = plan
        self._nodes = [f"n{number}" for number in range(1, plan.nodes + 1)]
        self._victim = random.choice(self._nodes)
        self._steps: list[Step] = []

    def write(self) -> list[Step]:
        random = self._random
        self._prepare()
        episodes = {
            self._command: 30,
            self._outage: 10,
            self._recovery: 7,
            self._own_edit: 10,
            self._blacklist: 5,
            self._partition: 6,
            self._trial: 5,
            self._restart: 4,
            self._failing_apply: 3,
            self._dead_lun: 1,
            self._old_backup: 1,
            self._user: 2,
            self._admin: 2,
        }
        # Swarm testing: each plan favours two kinds of episodes, so that rare kinds also meet each other.
        for favourite in random.sample(list(episodes)[1:], 2):
            episodes[favourite] += 20
        raise_at = random.randrange(10, STEPS) if self._plan.level else None
        while len(self._steps) < STEPS:
            random.choices(list(episodes), list(episodes.values()))[0]()
            if raise_at is not None and len(self._steps) >= raise_at:
                self._command("cluster level")
                raise_at = None
        return self._steps

    def _add(self, action: str, node: str, argument: str = "", lines: tuple[str, ...] = (), seconds: int = 3) -> None:
        self._steps.append(Step(action, node, argument, lines, seconds))

    def _host(self) -> str:
        return self._victim if self._random.random() < 0.8 else self._random.choice(self._nodes)

    def _prepare(self) -> None:
        """Give the maps users and a queueing time, and start an outage."""
        random = self._random
        for lun in random.sample((1, 2, 3), random.choice((2, 3))):
            self._add("user", self._victim, f"{lun} {random.choice(('guest', 'mount'))}", seconds=0)
        if random.random() < 0.7:
            node = random.choice((self._victim, ROOT_NODE))
            self._add("own-file", node, OWN_FILES[0], (f"defaults: no_path_retry {random.choice(RETRIES[3:])}",), seconds=0)
        interval = random.choice(("", "", f" polling-interval={random.choice(INTERVALS[2:])}"))
        self._add("defaults set", "n1", f"no-path-retry={random.choice(RETRIES[3:])}{interval}")
        if random.random() < 0.4:
            self._command("overrides set")
        self._outage()

    def _command(self, name: str = "", node: str = "", extra: str = "") -> None:
        random = self._random
        name = name or random.choices(list(GENERATORS), [weight for weight, _ in GENERATORS.values()])[0]
        call = GENERATORS[name][1](random)
        node = node or (self._host() if name in ("apply", "restore", "leave") else random.choice(self._nodes))
        self._add(name, node, f"{call.arguments} {extra}".strip(), call.lines, random.choice((3, 3, 3, 8)))

    def _luns(self, node: str) -> str:
        luns = (*LUNS, ROOT_LUN) if node == ROOT_NODE else LUNS
        chosen = luns if self._random.random() < 0.4 else self._random.sample(luns, 2)
        return "".join(map(str, sorted(chosen)))

    def _outage(self, action: str = "paths") -> None:
        node = self._host()
        self._add(action, node, f"{self._luns(node)} {self._random.choice(_OUTAGES)}", seconds=self._random.choice((0, 1, 5)))

    def _recovery(self) -> None:
        node = self._host()
        self._add("paths", node, f"12345 {self._random.choice(('++', '++', '+-'))}", seconds=self._random.choice((2, 20, 50, 75)))
        if self._random.random() < 0.5:
            self._outage()

    def _own_edit(self) -> None:
        random = self._random
        file = LAST_FILE if random.random() < 0.1 else random.choice((OWN_FILES[0], *OWN_FILES[:3]))
        self._add("own-file", self._host(), file, tuple(conf_line(random) for _ in range(random.choice((0, 1, 1, 2)))), seconds=0)
        self._command()

    def _blacklist(self) -> None:
        random, node = self._random, self._host()
        self._add("own-file", node, OWN_FILES[1], (blacklist_line(random),), seconds=0)
        if random.random() < 0.5:
            self._add("paths", node, f"{self._luns(node)} {random.choice(('++', '+-', '-+'))}", seconds=1)
        self._command(random.choice(("defaults set", "lun set", "lun add")))
        self._command(random.choice(("", "apply")))
        if random.random() < 0.7:
            self._add("own-file", node, OWN_FILES[1], seconds=0)

    def _partition(self) -> None:
        random = self._random
        alone, other = random.sample(self._nodes, 2)
        self._add("cut-off", alone, seconds=0)
        name = random.choice(("defaults set", "defaults set", "lun set", "overrides set", ""))
        self._command(name, alone)
        if random.random() < 0.3:
            random.choice((self._outage, self._restart))()
        if name == "lun set":  # the same LUN
            lun = self._last_of(name).argument.split()[0]
            self._add(name, other, f"{lun} no-path-retry={random.choice(RETRIES)}")
        else:
            self._command(name, other)
        self._add("heal", alone, seconds=12)
        if random.random() < 0.6:
            random.choice((self._outage, self._command))()
            self._command("resolve")

    def _last_of(self, action: str) -> Step:
        return next(step for step in reversed(self._steps) if step.action == action)

    def _trial(self) -> None:
        """Run a trial to its verdict, or interrupt a long one and perhaps end it later."""
        random = self._random
        name = random.choice(("defaults set", "defaults set", "overrides set", "lun set", random.choice(sorted(_commands_with_trials()))))
        is_long = random.random() < 0.5
        if random.random() < 0.6:
            self._add("paths", self._victim, "12345 ++")
        if random.random() < 0.6:
            self._outage("later-paths")
        self._command(name, extra=f"--canary {self._host()} --soak {600 if is_long else 8}")
        if is_long and random.random() < 0.8:
            random.choice((self._outage, self._command))()
            self._command("config rollout")

    def _failing_apply(self) -> None:
        random, node = self._random, self._random.choice(self._nodes)
        failing = random.choice(FAILING_OPTIONS)
        other = random.choice((f"no-path-retry={random.choice(RETRIES)}", f"polling-interval={random.choice(INTERVALS)}"))
        if random.random() < 0.6:  # the checker fails only paths that work
            self._add("paths", self._victim, "1 ++", seconds=1)
        self._add("defaults set", node, f"{failing} {other}", seconds=15)
        random.choice((self._outage, self._command, self._restart))()
        self._add("defaults unset", node, failing.partition("=")[0], seconds=8)

    def _dead_lun(self) -> None:
        lun = self._random.choice((1, 2, 3))
        for node in self._nodes:
            self._add("paths", node, f"{lun} --", seconds=1)
        self._add("lun retire", self._host(), f"@{lun} --yes --no-wait --with-volumes --dead --lose-queued-writes", seconds=8)

    def _old_backup(self) -> None:
        """Restore a node that cannot catch up, so that it waits."""
        node = self._host()
        self._add("cut-off", node, seconds=0)
        self._command("restore", node)
        self._command(node=node)
        self._command("apply", node)
        self._add("heal", node, seconds=12)

    def _restart(self) -> None:
        self._add(self._random.choice(("restart", "kill")), self._host())

    def _user(self) -> None:
        self._add("user", self._host(), f"{self._random.choice(LUNS)} {self._random.choice(('none', 'guest', 'mount'))}")

    def _admin(self) -> None:
        lun = self._random.choice((1, 2, 3))
        if self._random.random() < 0.5:
            self._add("own-file", self._victim, OWN_FILES[0], (conf_line(self._random),), seconds=0)
        self._add("multipathd", self._host(), self._random.choice(("reconfigure", f"disablequeueing {lun}")))

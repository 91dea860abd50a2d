"""Fixtures and hooks shared by all tests.

The files that a test renders are checked with the real parser of multipath-tools when its module ends. For this purpose,
`apply.files.render.render_drop_ins` is wrapped here, before any of its users is imported.
"""

import contextlib
import functools
import gc
import hashlib
import itertools
import os
import signal
from collections import Counter
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest
import structlog
from hypothesis import HealthCheck, settings

import apply.files.header
import apply.files.render
from scripts.cluster import nodes
from scripts.cluster.forked import ForkingLauncher
from scripts.hostlab.checks import dropin
from scripts.hostlab.checks.rendered_files import unexpected_warnings
from scripts.hostlab.errors import LabError
from store.document import Options
from store.replica.auth.authorization import CLUSTER_KEY
from store.replica.auth.members import MEMBER_PREFIX, Member, MemberState, Role, member_value, retirement_value
from store.replica.checkpoint import Checkpoint
from store.replica.clocks import Dot, join_clocks
from store.replica.edits import CHANGE, Edit, SignedEdit, encode_body, seal, session_actor, sorted_changes
from store.replica.feature_level import LEVEL_KEY, level_value
from store.replica.replica import Admission, Replica
from store.replica.snapshot import make_snapshot, read_snapshot
from tests.quick_run import mark_quick_tests

# A shell starts background jobs with SIGINT ignored. Processes that tests start would inherit this and never exit.
signal.signal(signal.SIGINT, signal.default_int_handler)

# With Python's threshold of 700 objects, the garbage collector takes a quarter of the time of the collection of tests.
gc.set_threshold(50_000)

# Screens are wrapped if COLUMNS is set. The readline module sets it, so parallel workers would inherit it from their controller.
os.environ.pop("COLUMNS", None)

# Agents in threads log to the file descriptor, which pytest captures. By default, structlog prints to `sys.stdout`, which click's runner
# replaces. Log lines would then appear in a command's output, and `print` can crash the interpreter (CPython issue 130163).
structlog.configure(logger_factory=structlog.WriteLoggerFactory(os.fdopen(1, "w", errors="backslashreplace", closefd=False)))
# The default renderer draws each traceback with its local variables, which blocks the event loop for seconds on a busy machine.
_RENDERER = structlog.dev.ConsoleRenderer(colors=False, exception_formatter=structlog.dev.plain_traceback)
structlog.configure(processors=[*structlog.get_config()["processors"][:-1], _RENDERER])

# `quick` runs a few fixed examples, and `--hypothesis-profile=thorough` runs more, and `exhaustive` runs many.
# `searching` generates new examples and prints how to reproduce a failure.
# Deadlines are off because machines can be slow. To scale the number of examples, multiply `settings().max_examples`.
settings.register_profile("quick", max_examples=20, derandomize=True, deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.register_profile("thorough", settings.get_profile("quick"), max_examples=50)
settings.register_profile("exhaustive", settings.get_profile("quick"), max_examples=150)
settings.register_profile("searching", settings.get_profile("exhaustive"), derandomize=False, print_blob=True)
settings.load_profile("quick")


class Scribe:
    """A factory for members and signed edits.

    Signatures are hashes over the public key, so they are fast and still specific to their signer.
    """

    cluster = "c1"

    @staticmethod
    def actor(name: str) -> bytes:
        return hashlib.sha256(b"actor " + name.encode()).digest()[:16]

    @classmethod
    def session(cls, name: str, life: str) -> bytes:
        """Return the actor of one incarnation of `name`."""
        return session_actor(cls.actor(name), cls.actor(f"nonce {life}"))

    @staticmethod
    def signing_key(name: str) -> bytes:
        return hashlib.sha256(b"key " + name.encode()).digest()

    @staticmethod
    def sign_with(key: bytes, data: bytes) -> bytes:
        return hashlib.sha512(key + data).digest()

    @classmethod
    def sign(cls, name: str, data: bytes) -> bytes:
        return cls.sign_with(cls.signing_key(name), data)

    @classmethod
    def verify(cls, key: bytes, data: bytes, signature: bytes) -> bool:
        return signature == cls.sign_with(key, data)

    @classmethod
    def member(cls, name: str, role: Role = Role.ADMIN, state: MemberState = MemberState.JOINED, *, actor: str = "") -> Member:
        """Return the registration of `name`, with the keys of `actor` if that is given."""
        who = actor or name
        curve = hashlib.sha256(b"curve " + who.encode()).hexdigest()[:40]
        return Member(name, cls.actor(who), curve, cls.signing_key(who), f"tcp://{name}:7946", role, state)

    @classmethod
    def edit(
        cls,
        author: str,
        changes: Mapping[str, Options | None],
        context: Mapping[bytes, int] | None = None,
        *,
        lamport: int = 0,
        kind: str = CHANGE,
        covers: Mapping[str, list[Dot]] | None = None,
        signer: str = "",
        name: str = "",
        wall: float = 1.0,
        reason: str = "",
        life: str = "",
    ) -> SignedEdit:
        """Return a signed edit with exactly this context, from which its counter is derived.

        The actor is `author`, or the session actor of an incarnation if `life` names one.
        """
        seen = dict(context or {})
        actor = cls.session(author, life) if life else cls.actor(author)
        edit = Edit(
            actor=actor,
            counter=seen.get(actor, 0) + 1,
            context=seen,
            lamport=lamport or sum(seen.values()) + 1,
            author=name or author,
            wall=wall,
            changes=sorted_changes(changes),
            kind=kind,
            covers={key: [(d[0], d[1]) for d in dots] for key, dots in (covers or {}).items()},
            reason=reason,
            identity=cls.actor(author) if life else b"",
            nonce=cls.actor(f"nonce {life}") if life else b"",
        )
        body = encode_body(edit)
        return seal(edit, body, cls.sign(signer or author, body))

    @classmethod
    def founding(cls, name: str, role: Role = Role.ADMIN) -> SignedEdit:
        return cls.edit(name, {CLUSTER_KEY: {"id": cls.cluster}, MEMBER_PREFIX + name: member_value(cls.member(name, role))})

    @classmethod
    def registration(cls, sponsor: str, member: Member, context: Mapping[bytes, int]) -> SignedEdit:
        return cls.edit(sponsor, {MEMBER_PREFIX + member.name: member_value(member)}, context)

    @classmethod
    def replica(cls, *log: SignedEdit, base: Checkpoint | None = None) -> Replica:
        return Replica(cls.cluster, cls.verify, log, base)


class Story:
    """A builder for edit histories in which each edit lists the edits it has seen.

    `f` founds the cluster and admits the other members in order.
    """

    def __init__(self, level=3, **roles):
        self.log = [Scribe.founding("f")]
        self.start = self.log[0]
        for name, role in roles.items():
            self.start = self.admit("f", name, role=Role(role))
        self.start = self.write("f", {LEVEL_KEY: level_value(level)})

    def clock(self, *seen):
        clock = {}
        for signed in (self.start, *seen):
            clock = join_clocks(join_clocks(clock, signed.edit.context), {signed.dot.actor: signed.dot.counter})
        return clock

    def write(self, author, changes, *seen, **more):
        self.log.append(Scribe.edit(author, changes, self.clock(*seen), life=str(len(self.log)), **more))
        return self.log[-1]

    def admit(self, sponsor, name, *seen, role=Role.ADMIN):
        return self.write(sponsor, {MEMBER_PREFIX + name: member_value(Scribe.member(name, role))}, *seen)

    def end(self, author, name, *seen, evict=True):
        return self.write(author, {MEMBER_PREFIX + name: retirement_value(Scribe.member(name), evicted=evict)}, *seen)

    def replica(self):
        """Return a replica with all edits, after asserting that every delivery order and a snapshot give the same state."""
        first, count = Scribe.replica(*self.log), self.log.index(self.start) + 1
        for order in itertools.permutations(self.log[count:]):
            replica = Scribe.replica(*self.log[:count])
            for signed in order:
                verdict = replica.admit(signed)
                if verdict is Admission.WAIT:
                    break
                assert verdict is Admission.READY
                replica.commit(signed)
            else:
                assert self.shown(replica) == self.shown(first) == self.shown(self.by_snapshot(replica))
        return first

    @staticmethod
    def by_snapshot(replica):
        snapshot = read_snapshot(make_snapshot(replica), Scribe.cluster, Scribe.verify, {})
        return Scribe.replica(*snapshot.log, base=snapshot.checkpoint)

    @staticmethod
    def shown(replica):
        fold = replica.registers
        return fold.state_hash, fold.conflicts, fold.level, replica.registry.by_name, replica.unconfirmed, replica.unknown_kinds


@pytest.fixture(scope="session")
def story() -> type[Story]:
    return Story


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Mark the quick run, and run files with slow tests first. At the end they would run alone while the other cores are idle."""
    mark_quick_tests(items)
    long = {item.path for item in items if item.get_closest_marker("slow")}
    items.sort(key=lambda item: item.path not in long)


def pytest_collection_finish() -> None:
    """Freeze the objects of the collected tests, so that the garbage collector does not scan them repeatedly."""
    gc.freeze()


@pytest.fixture(scope="session", autouse=True)
def agents_are_forked() -> Iterator[None]:
    """Start the agents of `scripts.cluster.nodes` from a process that has imported them already."""
    with pytest.MonkeyPatch.context() as patch, contextlib.closing(ForkingLauncher.server):
        patch.setattr(nodes, "LAUNCHER_CLASS", ForkingLauncher)
        yield


@pytest.fixture(scope="session")
def scribe() -> type[Scribe]:
    return Scribe


@pytest.fixture
def anyio_backend() -> str:
    """Use asyncio, the event loop of the product."""
    return "asyncio"


# -- the real parser --------------------------------------------------------------------------------------------------


class Renders:
    """The rendered files that have not been checked with the real parser yet.

    Files that differ only in their header count once. If a test renders many files, as with Hypothesis, only the first are checked.
    """

    OF_A_TEST = 25
    BYTES = 1 << 20
    """The size limit. Larger files come from scale tests, in which all sections are alike."""

    def __init__(self) -> None:
        self.unseen: list[tuple[str, Mapping[str, bytes]]] = []
        """Pairs of the test that first rendered the files, and the files by their name in conf.d."""
        self.unparsed = ""
        """The reason why the parser is unavailable, or an empty string."""
        self._known: set[bytes] = set()
        self._of_test: Counter[str] = Counter()

    def take(self, files: Mapping[str, bytes]) -> None:
        """Queue the files that the current test has rendered."""
        test = os.environ.get("PYTEST_CURRENT_TEST", "").rpartition(" (")[0]
        bodies = [f"{name}\n".encode() + apply.files.header.strip_header(content) for name, content in sorted(files.items())]
        known = hashlib.sha256(b"\0".join(bodies)).digest()
        if not files or known in self._known or self._of_test[test] >= self.OF_A_TEST or any(len(each) > self.BYTES for each in bodies):
            return
        self._known.add(known)
        self._of_test[test] += 1
        self.unseen.append((test, files))

    def collect(self, conf_dir: Path) -> None:
        """Queue the drop-ins that a separate process has rendered into this directory."""
        found = {path.name: path.read_bytes() for path in conf_dir.glob("*.conf") if path.is_file()}
        self.take({name: content for name, content in found.items() if apply.files.header.has_marker(content)})

    def faults(self) -> list[str]:
        """Empty the queue and return the parser's complaints, each with the test that rendered the file."""
        taken, self.unseen = self.unseen, []
        if not taken or self.unparsed:
            return []
        self.unparsed = dropin.why_not()
        if self.unparsed:
            return [self.unparsed] if os.environ.get(dropin.REQUIRE) else []
        try:
            verdicts = dropin.check_each([{f"conf.d/{name}": content for name, content in files.items()} for _, files in taken])
            release = dropin.version()
        except LabError as fault:
            return [f"{fault.message}: rendered in {', '.join(sorted({test for test, _ in taken}))}"]
        return [
            f"rendered in {test}: {objection}"
            for (test, files), verdict in zip(taken, verdicts, strict=True)
            for objection in unexpected_warnings(files, verdict, release)
        ]


RENDERS = Renders()
_render = apply.files.render.render_drop_ins


@functools.wraps(_render)
def _watched(*words: Any, **named: Any) -> apply.files.render.Rendered:
    rendered = _render(*words, **named)
    RENDERS.take({name: file.content for name, file in rendered.files.items()})
    return rendered


apply.files.render.render_drop_ins = _watched


@pytest.fixture(scope="session")
def renders() -> Renders:
    return RENDERS


@pytest.fixture(scope="module", autouse=True)
def rendered_files_are_parsed() -> Iterator[None]:
    """Check all files that the module rendered in one batch when it ends."""
    yield
    faults = RENDERS.faults()
    if faults:
        pytest.fail("the real parser objects:\n" + "\n".join(faults), pytrace=False)


UNPARSED = "unparsed"


def pytest_sessionfinish(session: pytest.Session) -> None:
    if hasattr(session.config, "workeroutput"):  # a pytest-xdist worker passes the reason on to the summary
        session.config.workeroutput[UNPARSED] = RENDERS.unparsed


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: Any) -> None:
    RENDERS.unparsed = RENDERS.unparsed or getattr(node, "workeroutput", {}).get(UNPARSED, "")


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Report the skipped tests with one line for each reason. `-rs` lists their places."""
    reasons = Counter(report.longrepr[2].removeprefix("Skipped: ") for report in terminalreporter.stats.get("skipped", ()))
    for reason, count in reasons.most_common():
        terminalreporter.write_line(f"{count} skipped: {reason}")
    if RENDERS.unparsed:
        terminalreporter.write_line(f"the generated multipath files were not checked with multipathd's parser: {RENDERS.unparsed}")

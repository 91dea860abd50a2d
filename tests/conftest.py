"""Fixtures and hooks shared by all tests.

The files that a test renders are checked with the real parser of multipath-tools when its module ends. For this purpose,
`apply.files.render.render_drop_ins` is wrapped here, before any of its users is imported.
"""

import contextlib
import functools
import gc
import os
import signal
from collections import Counter
from collections.abc import Iterator
from typing import Any

import pytest
import structlog
from hypothesis import HealthCheck, Phase, settings
from hypothesis.internal.constants_ast import Constants

import apply.files.render
from scripts.cluster import nodes
from scripts.cluster.forked import ForkingLauncher
from scripts.cluster.patience import patient
from tests.flaky import FlakyFiles
from tests.folder_times import times_by_folder
from tests.quick_run import mark_quick_tests
from tests.support.renders import RENDERS

# Outside test files, pytest shows the values of a failed `assert` only in the modules that are registered before their import.
pytest.register_assert_rewrite(
    "tests.agent.cli.fake_server",
    "tests.agent.features.alerts.schedules",
    "tests.agent.features.audit.path_counts",
    "tests.agent.features.audit.rebooting_host",
    "tests.agent.features.audit.reports",
    "tests.agent.features.trials.site",
    "tests.agent.web.client",
    "tests.apply.config.importing.lun_lists",
    "tests.apply.config.visible_luns",
    "tests.apply.simulated.harness",
    "tests.gossip.parts",
    "tests.gossip.world",
    "tests.support.command_line",
    "tests.support.edits",
    "tests.support.nodes",
)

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
settings.register_profile("unshrunk", settings.get_profile("quick"), phases=[Phase.explicit, Phase.generate])  # for scripts/mutants
settings.load_profile("quick")


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(FlakyFiles())


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Mark the quick run, and run files with slow tests first. At the end they would run alone while the other cores are idle."""
    mark_quick_tests(items)
    long = {item.path for item in items if item.get_closest_marker("slow")}
    items.sort(key=lambda item: item.path not in long)


def pytest_collection_finish() -> None:
    """Freeze the objects of the collected tests, so that the garbage collector does not scan them repeatedly."""
    gc.freeze()


_HOST_START_SECONDS = patient(nodes.START_SECONDS)  # Inside a fixture of all tests, this would make each a real-time test.


@pytest.fixture(scope="session", autouse=True)
def agents_are_forked() -> Iterator[None]:
    """Start the agents of `scripts.cluster.nodes` from a process that has imported them already."""
    with pytest.MonkeyPatch.context() as patch, contextlib.closing(ForkingLauncher.server):
        patch.setattr(nodes, "LAUNCHER_CLASS", ForkingLauncher)
        patch.setattr("agent.demo.nodes.START_SECONDS", _HOST_START_SECONDS)
        yield


@pytest.fixture(scope="session", autouse=True)
def fixed_examples_ignore_imports() -> Iterator[None]:
    """Keep the literals of the imported modules out of Hypothesis's fixed examples. The imports depend on a worker's earlier tests."""
    with pytest.MonkeyPatch.context() as patch:
        if settings().derandomize:
            patch.setattr("hypothesis.internal.conjecture.providers._get_local_constants", Constants)
        yield


@pytest.fixture
def anyio_backend() -> str:
    """Use asyncio, the event loop of the product."""
    return "asyncio"


# -- the real parser --------------------------------------------------------------------------------------------------


_render = apply.files.render.render_drop_ins


@functools.wraps(_render)
def _watched(*words: Any, **named: Any) -> apply.files.render.Rendered:
    rendered = _render(*words, **named)
    RENDERS.take({name: file.content for name, file in rendered.files.items()})
    return rendered


apply.files.render.render_drop_ins = _watched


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
    """Report the times by folder on request, and the skipped tests with one line for each reason. `-rs` lists their places."""
    if os.environ.get("PATHMESH_TEST_TIMES"):
        terminalreporter.section("time by folder")
        for line in times_by_folder(report for reports in terminalreporter.stats.values() for report in reports):
            terminalreporter.write_line(line)
    reasons = Counter(report.longrepr[2].removeprefix("Skipped: ") for report in terminalreporter.stats.get("skipped", ()))
    for reason, count in reasons.most_common():
        terminalreporter.write_line(f"{count} skipped: {reason}")
    if RENDERS.unparsed:
        terminalreporter.write_line(f"the generated multipath files were not checked with multipathd's parser: {RENDERS.unparsed}")

"""Fixtures for a browser, a live cluster, and logged-in pages that must finish without errors."""

import contextlib
import os
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Browser, Page, expect

from scripts.cluster.nodes import Cluster, Node, running
from scripts.cluster.patience import patient
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import add_luns, label_ports
from scripts.cluster.scenario import load_sample, write_sample_luns
from tests.browser.axe import broken_rules, source
from tests.browser.chromium import running_chromium
from tests.browser.configuration_panel import go
from tests.browser.modules import empty_page
from tests.browser.responses import answering
from tests.browser.sample import Sample, config_text
from tests.browser.visit import Visit

CHECKS = Path(__file__).with_name("checks.js").read_text()
NO_PRELOAD = Path(__file__).with_name("no_preload.js").read_text()
SCREENSHOTS = Path(__file__).parents[2] / "docs" / "images"
WAIT_MS = patient(10_000)
expect.set_options(timeout=WAIT_MS)
# Chromium's errors for a refused or interrupted connection. Which one occurs depends on timing.
LOST_CONNECTION = (
    r"net::ERR_(CONNECTION_|SOCKET_NOT_CONNECTED|EMPTY_RESPONSE|INCOMPLETE_CHUNKED_ENCODING|CONTENT_LENGTH_MISMATCH"
    r"|RESPONSE_HEADERS_TRUNCATED)"
)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Add the `browser` marker to all tests in this directory."""
    for item in items:
        if Path(__file__).parent in item.path.parents:
            item.add_marker(pytest.mark.browser)


@pytest.fixture(scope="session")
def browser() -> Iterator[Browser]:
    """One browser for all tests."""
    with running_chromium() as started:
        yield started


@pytest.fixture(scope="session")
def sample(browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sample]:
    """Three nodes with the sample configuration, for all tests."""
    made = Cluster(tmp_path_factory.mktemp("c"), 3, web=True, settings={"multipath": {"flap_failures": 100}})  # tests fail the same paths
    write_sample_luns(made)
    with running(made):
        load_sample(made)
        first = made.nodes[0]
        yield Sample(made, config_text(first), first.get("/v1/overrides")["text"])


@pytest.fixture
def cluster(sample: Sample) -> Iterator[Cluster]:
    """The three nodes in their initial state. Changes to paths and configuration are undone after the test."""
    sample.settle()
    yield sample.cluster
    sample.restore()


@pytest.fixture
def nodes(cluster: Cluster) -> list[Node]:
    """The cluster's nodes."""
    return cluster.nodes


@pytest.fixture
def calm(cluster: Cluster, sample: Sample) -> Node:
    """The first node, restarted to reset flap suppression. Other tests fail paths so often that it would report only deteriorations."""
    node = cluster.nodes[0]
    node.stop()
    node.start_agent()
    sample.settle()
    return node


@contextlib.contextmanager
def running_site(directory: Path) -> Iterator[tuple[Cluster, SimulatedSan]]:
    cluster = Cluster(directory, 3, web=True)
    san = SimulatedSan(directory, guests=True)
    san.write()
    with running(cluster):
        add_luns(cluster, san)
        label_ports(cluster, san)
        yield cluster, san


@pytest.fixture
def site(browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Cluster, SimulatedSan]]:
    """Three nodes with guests, two fabrics, two controllers and twelve LUNs."""
    with running_site(tmp_path_factory.mktemp("s")) as started:
        yield started


@pytest.fixture(scope="module")
def module_site(browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Cluster, SimulatedSan]]:
    """One `site` for all tests of a module. Nothing is restored between them."""
    with running_site(tmp_path_factory.mktemp("s")) as started:
        yield started


@pytest.fixture
def modules(browser: Browser) -> Iterator[Page]:
    """An empty page, for tests that only call functions of the page's modules."""
    with empty_page(browser) as page:
        yield page


@pytest.fixture(scope="session")
def login_link() -> Callable[[Node], str]:
    """Return a function that creates a one-time login link for a node."""

    def ask(node: Node) -> str:
        return str(node.ask("POST", "/v1/web/links").json["url"])

    return ask


@pytest.fixture
def visit(request: pytest.FixtureRequest, browser: Browser, login_link: Callable[[Node], str]) -> Iterator[Callable[..., Visit]]:
    """Return a function that opens a node's page in a new browser context, logged in and live.

    The page shows the matrix, or the address `at`. Pass `first_screen` to follow the login link and nothing else.
    The test fails if a page had an unexpected error. Pass `loses` if the test interrupts the page's connection.

    `routes` maps URL patterns to handlers or JSON bodies, and `script` runs in each document. Both apply from the first request,
    which saves a reload.

    To save time, the page starts at `at` and loads a panel only when it is opened. A `warm` page starts on the matrix, unless it has
    routes, and preloads all panels. The first screen and the pages of `nightly` tests are always warm.
    """
    contexts, visits = [], []
    is_nightly = request.node.get_closest_marker("nightly") is not None

    def open_page(
        node: Node,
        at: str = "",
        *,
        log_in: bool = True,
        first_screen: bool = False,
        loses: bool = False,
        allowed: tuple[str, ...] = (),
        routes: Mapping[str, Any] | None = None,
        script: str = "",
        warm: bool = False,
        **options: Any,
    ) -> Visit:
        context = browser.new_context(**{"viewport": {"width": 1280, "height": 800}, "locale": "en-GB", **options})
        context.set_default_timeout(WAIT_MS)
        contexts.append(context)
        is_warm = warm or first_screen or is_nightly
        if not is_warm:
            context.add_init_script(NO_PRELOAD)
        if script:
            context.add_init_script(script)
        made = Visit(context.new_page(), [*allowed, *([LOST_CONNECTION] if loses else ())])
        visits.append(made)
        made.listen()
        for pattern, response in (routes or {}).items():
            made.page.route(pattern, response if callable(response) else answering(response))
        home = f"http://127.0.0.1:{node.web_port}"
        if first_screen:
            made.page.goto(login_link(node))
            made.page.wait_for_selector("#connection[data-state=live]")
        elif log_in:
            # This saves each test the login page and the Overview.
            login = context.request.post(f"{home}/login", data={"link": login_link(node).partition("#")[2]}, headers={"Origin": home})
            key = login.headers["pathmesh-session-key"]
            context.add_init_script(f"if (location.origin === '{home}') localStorage['Pathmesh-Session-Key'] ??= '{key}';")
            start = at if at and (routes or not is_warm) else "#/multipath"
            made.page.goto(f"{home}/{start}")
            made.page.wait_for_selector("body:has(#connection[data-state=live]):has(#who:not(:empty)) .panel h1", state="attached")
            if at and at != start:
                made.page.goto(f"{home}/{at}")
        return made

    yield open_page
    for context in contexts:
        for page in context.pages:
            page.unroute_all(behavior="ignoreErrors")  # pending requests must not fail the next test
        context.close()
    assert [error for made in visits for error in made.unexpected()] == []


@pytest.fixture
def panel(visit: Any) -> Callable[..., Page]:
    """Return a function that opens a part of the Configuration panel on a node."""

    def open_part(node: Node, part: str = "defaults", **more: Any) -> Page:
        page: Page = visit(node, f"#/configuration?part={part}", **more).page
        go(page, part)
        return page

    return open_part


@pytest.fixture
def open_altered(cluster: Any, visit: Any) -> Callable[..., Page]:
    """Return a function that opens the first node's page with an altered matrix."""

    def open_page(alter: Callable[[dict[str, Any]], None], **options: Any) -> Page:
        def altered(route: Any) -> None:
            answer = route.fetch(url=route.request.url.partition("&changed_since")[0])
            body = answer.json() | {"whole": True}
            alter(body)
            route.fulfill(response=answer, json=body)

        return visit(cluster.nodes[0], routes={"**/v1/matrix?*": altered}, **options).page  # type: ignore[no-any-return]

    return open_page


@pytest.fixture(scope="session")
def accessible() -> Callable[[Page], None]:
    """Return a function that checks the names, headings, ids, contrast and width of a page, and that it shows no backtick."""

    def check(page: Page) -> None:
        found = page.evaluate(CHECKS)
        assert found == [], "\n".join(found)

    return check


@pytest.fixture
def axe() -> Iterator[Callable[[Page, str], None]]:
    """Return a function that runs axe-core on a page under a label. All violations are reported at the end of the test."""
    script = source()
    found: list[str] = []
    yield lambda page, name: found.extend(f"{name}, {each}" for each in broken_rules(page, script))
    assert not found, "\n".join(found)


@pytest.fixture(scope="session")
def screenshot() -> Callable[[Page, str], None]:
    """Return a function that saves a screenshot for the documentation if PATHMESH_SCREENSHOTS=1 is set."""

    def take(page: Page, name: str) -> None:
        if os.environ.get("PATHMESH_SCREENSHOTS") == "1":
            SCREENSHOTS.mkdir(parents=True, exist_ok=True)
            page.screenshot(path=SCREENSHOTS / f"{name}.png")

    return take

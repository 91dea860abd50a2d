"""The commands of the README, the getting-started pages and the how-to pages, run as typed. See docs/internals/testing.md."""

import contextlib
import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from scripts.cluster.namespaces import why_not
from scripts.manual.pages import GUEST_PAGES, ROOT, pages_with_commands
from scripts.manual.runner import run_page
from scripts.manual.site import Site
from scripts.manual.terminal import Terminals

TOUR = "docs/getting-started/demo.md"
ON_THE_SAN_DEMO = ("README.md", "docs/how-to/san-maintenance.md")
"""The first page starts the demo."""
FIRST_DAY = ("docs/getting-started/set-up-a-cluster.md", "docs/getting-started/take-over.md")
MONITORING_FIRST = ("docs/getting-started/monitor.md",)
SHARING_A_CLUSTER = (
    "docs/how-to/alerts.md",
    "docs/how-to/audit.md",
    "docs/how-to/find-new-luns.md",
    "docs/how-to/grow-a-lun.md",
    "docs/how-to/keys.md",
    "docs/how-to/luns.md",
    "docs/how-to/monitoring.md",
    "docs/how-to/reboot-a-host.md",
    "docs/how-to/replace-an-adapter.md",
    "docs/how-to/retire-a-lun.md",
    "docs/how-to/scripting.md",
    "docs/how-to/undo-and-conflicts.md",
    "docs/how-to/upgrade.md",
    "docs/how-to/vendor-settings.md",
    "docs/how-to/web-page.md",
)
SPOILING_THE_CLUSTER = ("docs/how-to/backup.md", "docs/how-to/nodes.md")
"""The pages after which `Site.reset` cannot return the cluster to its first state."""


def require(missing: str, variable: str) -> None:
    """Skip the test because of what is `missing`, or fail it if the environment variable is set, as it is in CI."""
    if missing:
        (pytest.fail if os.environ.get(variable) else pytest.skip)(missing)


class SharedCluster:
    """A cluster that is formed on first use and reset for each further page, because forming one costs more than most pages."""

    def __init__(self, directories: pytest.TempPathFactory) -> None:
        self._directories = directories
        self._site: Site | None = None

    def acquire(self) -> Site:
        if self._site is None:
            self._site = Site(self._directories.mktemp("site"))
            self._site.form_cluster()
        else:
            self._site.reset()
        return self._site

    def discard(self) -> None:
        if self._site is not None:
            self._site.close()
        self._site = None


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SharedCluster]:
    require(why_not(), "PATHMESH_REQUIRE_NETNS")
    shared = SharedCluster(tmp_path_factory)
    yield shared
    shared.discard()


def test_every_page_with_commands_is_run() -> None:
    simulated = [TOUR, *ON_THE_SAN_DEMO, *FIRST_DAY, *MONITORING_FIRST, *SHARING_A_CLUSTER, *SPOILING_THE_CLUSTER]
    assert sorted([*simulated, *GUEST_PAGES]) == pages_with_commands()


@pytest.mark.slow
@pytest.mark.netns
@pytest.mark.parametrize("page", [*SHARING_A_CLUSTER, *SPOILING_THE_CLUSTER], ids=lambda page: Path(page).stem)
def test_a_page_works_on_the_sample_cluster(cluster: SharedCluster, page: str) -> None:
    if page.endswith("monitoring.md"):
        require("" if shutil.which("nrpe") else "nagios-nrpe-server is not installed", "PATHMESH_REQUIRE_TOOLS")
    reusable = False
    try:
        run_page(ROOT / page, cluster.acquire().run)
        reusable = page in SHARING_A_CLUSTER
    finally:
        if not reusable:
            cluster.discard()


@pytest.mark.slow
@pytest.mark.netns
@pytest.mark.parametrize("pages", [FIRST_DAY, MONITORING_FIRST], ids=["manage", "monitor"])
def test_the_first_day_works_on_new_hosts(tmp_path: Path, pages: tuple[str, ...]) -> None:
    require(why_not(), "PATHMESH_REQUIRE_NETNS")
    with contextlib.closing(Site(tmp_path)) as site:
        for page in pages:
            run_page(ROOT / page, site.run)


@pytest.mark.slow
@pytest.mark.parametrize("pages", [(TOUR,), ON_THE_SAN_DEMO], ids=["tour", "san"])
def test_the_pages_on_the_demo_work(pages: tuple[str, ...]) -> None:
    # pytest's own directories are too long for the demo's socket paths.
    with tempfile.TemporaryDirectory() as directory, contextlib.closing(Terminals(Path(directory))) as terminals:
        for page in pages:
            run_page(ROOT / page, terminals.run)
        assert terminals.interrupt_demo() == 0

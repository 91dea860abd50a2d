"""The commands of the README and of the getting-started, how-to and troubleshooting pages, run as typed. See docs/internals/testing.md."""

import contextlib
import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from scripts.cluster.forked import ForkServer
from scripts.cluster.namespaces import why_not
from scripts.manual.pages import LOCAL, ROOT, Excerpt, commands_in_sentences, pages_with_commands
from scripts.manual.real_hosts import ON_REAL_HOSTS
from scripts.manual.runner import run_page
from scripts.manual.site import ENVIRONMENT, Site
from scripts.manual.terminal import DEMO_COMMAND_IN_A_CLONE, NVME_DEMO_COMMAND, Terminals
from scripts.manual.tour import TOUR, toured_demo

README = Excerpt("README.md")
NVME = Excerpt("docs/how-to/nvme.md")
ON_THE_SAN_DEMO = (
    Excerpt("docs/how-to/san.md"),
    Excerpt("docs/how-to/problems.md"),
    Excerpt("docs/how-to/paths.md"),
    Excerpt("docs/troubleshooting/README.md"),
)
"""Each page leaves the demo healthy."""
SPOILING_THE_DEMO = (
    Excerpt("docs/how-to/accept.md", end="## Replace a host adapter"),
    Excerpt("docs/troubleshooting/node-offline.md"),
    Excerpt("docs/troubleshooting/compromised-node.md"),
    Excerpt("docs/troubleshooting/disaster-recovery.md"),
)
"""Each page continues from the state that the previous one leaves."""
EXAMPLES = {
    "CODE": "path-failed",
    "NODE": "n2",
    "LUN": "vm-01",
    "vmpool-a": "vm-01",
    "nodes=n1,n2": "nodes=n1,n2 --dry-run",
    "incidents show ID": "incidents show $(pathmesh incidents --json | jq -r '.incidents[0].id')",
    "token revoke ID": "token revoke $(pathmesh token ls --json | jq -r '.tokens[0].id')",
    "PORTAL": "192.0.2.99",
}
"""The values that a reader would insert into the commands in the sentences of the troubleshooting pages."""
NOT_RUN_FROM_SENTENCES = {
    "pathmesh status ID": "a block runs it during a failure",
    "pathmesh node evict": "a block runs it",
    "pathmesh node revoked --confirm": "needs revoked changes; tests/cluster/test_revocation_and_recovery.py runs it",
    "pathmesh task cancel ID": "needs an open task",
    "pathmesh storage activate": "needs LVM; docs/how-to/iscsi-and-lvm.md runs it",
    "pathmesh accept ID --reason TEXT": "needs a problem; docs/how-to/accept.md runs it",
    "pathmesh join": "only names the command",
    "pathmesh lun add": "only names the command",
    "pathmesh lun show": "only names the command",
    "pathmesh san ok-to-stop": "only names the command",
}
FIRST_DAY = (Excerpt("docs/getting-started/quick-start.md"), Excerpt("docs/getting-started/take-over.md"))
SHARING_A_CLUSTER = (
    Excerpt("docs/how-to/alerts.md"),
    Excerpt("docs/how-to/audit.md", end="## Reboot a host"),
    Excerpt("docs/how-to/nodes.md", "## Rotate a node's keys", "## Back up and restore"),
    Excerpt("docs/how-to/luns.md", "## Find new LUNs", "## Add a LUN"),
    Excerpt("docs/how-to/luns.md", "## Add a LUN", "## Grow a LUN"),
    Excerpt("docs/how-to/luns.md", "## Grow a LUN", "## Retire a LUN"),
    Excerpt("docs/how-to/luns.md", "## Retire a LUN"),
    Excerpt("docs/how-to/monitoring.md"),
    Excerpt("docs/how-to/audit.md", "## Reboot a host", "## Boot from SAN"),
    Excerpt("docs/how-to/accept.md", "## Replace a host adapter"),
    Excerpt("docs/how-to/scripting.md", end="## Read the status"),
    Excerpt("docs/how-to/scripting.md", "## Read the status"),
    Excerpt("docs/how-to/upgrade.md"),
    Excerpt("docs/how-to/web-page.md"),
    Excerpt("docs/how-to/configuration.md", "## Set an option", "## Test a change in a trial"),
    Excerpt("docs/how-to/configuration.md", "## Test a change in a trial", "## Undo a change"),
    Excerpt("docs/how-to/configuration.md", "## Undo a change", "## Which LUNs get a map"),
)
SPOILING_THE_CLUSTER = (
    Excerpt("docs/how-to/nodes.md", "## Back up and restore", "## History and compaction"),
    Excerpt("docs/how-to/nodes.md", "## Remove a node", "## Maintenance"),
)
"""The pages after which `Site.reset` cannot return the cluster to its first state."""


def require(missing: str, variable: str) -> None:
    """Skip the test because of what is `missing`, or fail it if the environment variable is set, as it is in CI."""
    if missing:
        (pytest.fail if os.environ.get(variable) else pytest.skip)(missing)


class SharedCluster:
    """A cluster that is formed on first use and reset for each further page, because forming one costs more than most pages."""

    def __init__(self, directories: pytest.TempPathFactory, server: ForkServer) -> None:
        self._directories = directories
        self._server = server
        self._site: Site | None = None

    def acquire(self) -> Site:
        if self._site is None:
            self._site = Site(self._directories.mktemp("site"), self._server)
            self._site.form_cluster()
        else:
            self._site.reset()
        return self._site

    def discard(self) -> None:
        if self._site is not None:
            self._site.close()
        self._site = None


@pytest.fixture(scope="module")
def server() -> Iterator[ForkServer]:
    with contextlib.closing(ForkServer(ENVIRONMENT)) as server:
        yield server


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, server: ForkServer) -> Iterator[SharedCluster]:
    require(why_not(), "PATHMESH_REQUIRE_NETNS")
    shared = SharedCluster(tmp_path_factory, server)
    yield shared
    shared.discard()


def test_every_command_is_run_once() -> None:
    simulated = [README, TOUR, NVME, *ON_THE_SAN_DEMO, *SPOILING_THE_DEMO, *FIRST_DAY, *SHARING_A_CLUSTER, *SPOILING_THE_CLUSTER]

    def places(excerpts):
        return sorted((excerpt.page, step.line) for excerpt in excerpts for step in excerpt.steps() if not step.skip)

    assert places([*simulated, *ON_REAL_HOSTS]) == places(map(Excerpt, pages_with_commands()))


@pytest.mark.slow
@pytest.mark.netns
@pytest.mark.parametrize("page", [*SHARING_A_CLUSTER, *SPOILING_THE_CLUSTER], ids=lambda page: page.name)
def test_a_page_works_on_the_sample_cluster(cluster: SharedCluster, page: Excerpt) -> None:
    if page.path.name == "monitoring.md":
        require("" if shutil.which("nrpe") else "nagios-nrpe-server is not installed", "PATHMESH_REQUIRE_TOOLS")
    reusable = False
    try:
        run_page(page, cluster.acquire().run)
        reusable = page in SHARING_A_CLUSTER
    finally:
        if not reusable:
            cluster.discard()


@pytest.mark.slow
@pytest.mark.netns
def test_the_first_day_works_on_new_hosts(tmp_path: Path, server: ForkServer) -> None:
    require(why_not(), "PATHMESH_REQUIRE_NETNS")
    with contextlib.closing(Site(tmp_path, server)) as site:
        for page in FIRST_DAY:
            run_page(page, site.run)


@pytest.mark.slow
@pytest.mark.netns
def test_the_tour_does_not_reach_the_agent_of_its_host(tmp_path: Path) -> None:
    require(why_not(), "PATHMESH_REQUIRE_NETNS")
    # Nothing is forked, because the demo starts its own processes, and the service's process ID must be that of the agent.
    with contextlib.closing(Site(tmp_path)) as site:

        def output(command: str) -> str:
            status, text = site.run("n1", f"set -e; {command}")
            assert status == 0, text
            return text.strip()

        # While the agent is paused, every connection stays in the queue of its socket.
        connections = "ss -xlH src /run/pathmesh/pathmesh.sock | awk '{print $3}'"
        files = r"find /etc/pathmesh /etc/multipath /var/lib/pathmesh -printf '%p %T@\n'"
        output("pathmesh init --cluster real --address 192.0.2.11 --start; kill -STOP $(cat /run/units/pathmesh.pid)")
        before = output(files)
        with toured_demo(site.run):
            assert "vm-01" in output("PATHMESH_CONFIG=/etc/pathmesh/pathmesh.toml pathmesh --demo audit --local")
            on_n2 = "PATHMESH_CONFIG=/etc/pathmesh/pathmesh.toml PATHMESH_SOCKET=/run/pathmesh/pathmesh.sock pathmesh demo on n2"
            assert "Reboot: yes on n2" in output(f"{on_n2} audit --local")
            assert "n2 has left the cluster" in output(f"{on_n2} leave --purge")
            assert output("pathmesh demo stop n2") == "stopped: n2"
            assert "node n2 of the demo is stopped" in output(f"! {on_n2} doctor")
            assert (output(connections), output(files)) == ("0", before)
            assert site.run("n1", "pathmesh status --timeout 0.1")[0] == 3
            assert output(connections) == "1"
        assert "no demo is running" in site.run("n1", "pathmesh --demo status")[1]
        assert output(connections) == "1"


def run_commands_in_sentences(terminals: Terminals) -> None:
    """Run each command that a sentence of the troubleshooting pages names. Most of their commands are not in blocks."""
    pages = (ROOT / "docs/troubleshooting").glob("*.md")
    commands = {command for page in pages for command in commands_in_sentences(page.read_text())}
    assert len(commands) > 2 * len(NOT_RUN_FROM_SENTENCES)
    failures = {}
    for command in sorted(commands - NOT_RUN_FROM_SENTENCES.keys()):
        typed = command
        for placeholder, value in EXAMPLES.items():
            typed = typed.replace(placeholder, value)
        status, output = terminals.run("n1", typed)
        if status:
            failures[command] = output
    assert failures == {}


@pytest.mark.slow
@pytest.mark.nightly
def test_the_pages_on_the_demo_work() -> None:
    # pytest's own directories are too long for the demo's socket paths.
    with tempfile.TemporaryDirectory() as directory, contextlib.closing(Terminals(Path(directory))) as terminals:
        assert terminals.run(LOCAL, DEMO_COMMAND_IN_A_CLONE)[0] == 0
        terminals.play_hosts()
        for page in ON_THE_SAN_DEMO:
            run_page(page, terminals.run)
        run_commands_in_sentences(terminals)
        for page in SPOILING_THE_DEMO:
            run_page(page, terminals.run)
        assert terminals.interrupt_demo() == 0


@pytest.mark.slow
@pytest.mark.nightly
def test_the_nvme_page_works_on_its_demo() -> None:
    with tempfile.TemporaryDirectory() as directory, contextlib.closing(Terminals(Path(directory))) as terminals:
        assert terminals.run(LOCAL, NVME_DEMO_COMMAND)[0] == 0
        terminals.play_hosts()
        run_page(NVME, terminals.run)
        assert terminals.interrupt_demo() == 0


def first_commands_of_the_readme() -> list[str]:
    """Return the commands in the block within the README's first 20 lines, without their comments."""
    top = "\n".join((ROOT / "README.md").read_text().splitlines()[:20])
    return [line.partition("#")[0].strip() for line in top.split("```")[1].strip().splitlines()]


def test_the_readme_begins_with_the_demo_and_the_tests() -> None:
    assert first_commands_of_the_readme() == [DEMO_COMMAND_IN_A_CLONE, "./scripts/test"]


@pytest.mark.parametrize("page", [README, TOUR], ids=lambda page: page.name)
def test_a_newcomer_sees_every_step_and_can_type_it(page: Excerpt) -> None:
    steps = page.steps()
    assert steps and [step.command for step in steps if step.hidden or step.skip or step.node != LOCAL] == []


@pytest.mark.slow
def test_the_readme_and_then_the_tour_work_as_printed() -> None:
    """No command is repeated, because the examples must work when they are pasted. The clone is too deep for the paths of sockets."""
    with tempfile.TemporaryDirectory(prefix="deep" * 30) as directory, contextlib.closing(Terminals(Path(directory))) as terminals:
        status, screen = terminals.run(LOCAL, first_commands_of_the_readme()[0])
        assert status == 0, screen
        for page in (README, TOUR):
            run_page(page, terminals.run, retry_seconds=0)
        assert terminals.interrupt_demo() == 0
        assert not Path(directory, "demo").exists()

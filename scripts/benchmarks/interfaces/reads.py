"""The reads of the benchmark `interfaces`, and the reasons why the other commands and routes have no row.

A GET route without parameters gets its rows from the table of operations, from which the OpenAPI schema is made. `uncovered` finds the
commands and the other routes that this module lacks.
"""

import gzip
import json
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

import click

from agent.api.app import OPERATIONS
from agent.api.routes import Access, Operation
from agent.cli.root import root
from agent.web.headers import SESSION_KEY_HEADER
from scripts.benchmarks.interfaces.site import Site, State

HEALTHY, OUTAGE, HISTORY = (State.HEALTHY,), (State.OUTAGE,), (State.HISTORY,)
ALL = HEALTHY + OUTAGE + HISTORY
YES_OR_NO = (0, 1)
NAGIOS = (0, 1, 2)
INCIDENT = "00000001"

Call = Callable[[], float | None]
"""One request. It returns the CPU seconds of the client, if that is Pathmesh's own."""


@dataclass(frozen=True)
class Read:
    """A request that changes nothing. `prepare` does what must not be measured."""

    title: str
    prepare: Callable[[Site], Call]
    states: tuple[State, ...]
    is_narrow: bool = False
    """Whether it asks about one LUN, one guest or one page of a list."""


def _command(line: str, states: tuple[State, ...] = HEALTHY, statuses: Sequence[int] = (0,), *, narrow: bool = False) -> Read:
    return Read(line, lambda site: partial(site.command, site.filled(line), statuses), states, narrow)


def _route(line: str, states: tuple[State, ...] = ALL, body: str | None = None, *, narrow: bool = False) -> Read:
    def send(site: Site, method: str, path: str) -> None:
        site.request(method, path, body)

    return Read(line, lambda site: partial(send, site, *site.filled(line).split()), states, narrow)


def _scrape(site: Site) -> None:
    with site.over_tcp(site.metrics_port, "/metrics", {}) as response:
        response.read()


def _log_in(site: Site) -> dict[str, str]:
    """Return the headers of a new session of the page."""
    link = site.request("POST", "/v1/web/links").json["url"].partition("#")[2]
    headers = {"origin": f"http://127.0.0.1:{site.first.web_port}", "content-type": "application/json"}
    with site.over_tcp(site.first.web_port, "/login", headers, json.dumps({"link": link})) as response:
        cookie = response.headers["set-cookie"].partition(";")[0]
        return {"cookie": cookie, SESSION_KEY_HEADER: response.headers[SESSION_KEY_HEADER], "accept-encoding": "gzip"}


def _only_log_in(site: Site) -> None:
    _log_in(site)


def _page(title: str, *paths: str, narrow: bool = False) -> Read:
    def load(site: Site, session: dict[str, str]) -> None:
        for path in paths:
            with site.over_tcp(site.first.web_port, site.filled(path), session) as response:
                response.read()

    return Read(f"page: {title}", lambda site: partial(load, site, _log_in(site)), ALL, narrow)


def _load_files(site: Site, session: dict[str, str]) -> None:
    with site.over_tcp(site.first.web_port, "/", session) as response:
        page = response.read()
        paths = re.findall(r'"(/static/[^"]+)"', gzip.decompress(page).decode() if response.headers["content-encoding"] else page.decode())
    for path in paths:
        with site.over_tcp(site.first.web_port, path, session) as response:
            response.read()


def _open_stream(site: Site, session: dict[str, str]) -> None:
    with site.over_tcp(site.first.web_port, "/v1/events?matrix=true", {**session, "accept": "text/event-stream"}) as response:
        response.readline()


COMMANDS = (
    _command("status", ALL, YES_OR_NO),
    _command("status -v", HEALTHY + OUTAGE, YES_OR_NO),
    _command("status {problem}", OUTAGE, YES_OR_NO),
    _command("audit", HEALTHY + OUTAGE, YES_OR_NO),
    _command("audit --no-refresh", HEALTHY + OUTAGE, YES_OR_NO),
    _command("audit --local", HEALTHY, YES_OR_NO),
    _command("accept --list"),
    _command("explain common-cause"),
    _command("check", HEALTHY + OUTAGE, NAGIOS),
    _command("check --checkmk", HEALTHY + OUTAGE, NAGIOS),
    _command("check --lun lun-0000", OUTAGE, NAGIOS, narrow=True),
    _command("metrics", HEALTHY + OUTAGE),
    _command("matrix", HEALTHY + OUTAGE),
    _command("guest ls", HEALTHY + OUTAGE),
    _command("guest show 100", HEALTHY + OUTAGE, narrow=True),
    _command("node ls", HEALTHY + OUTAGE),
    _command("node maps", HEALTHY + OUTAGE),
    _command("node members"),
    _command("node reach"),
    _command("node revoked"),
    _command("san ls", HEALTHY + OUTAGE),
    _command("san ok-to-stop CT1 --settle 0s", HEALTHY + OUTAGE, YES_OR_NO),
    _command("incidents", OUTAGE + HISTORY),
    _command("incidents --since 366d --summary", HISTORY),
    _command("incidents --since 366d --guest 100", HISTORY, narrow=True),
    _command(f"incidents show {INCIDENT}", HISTORY),
    _command("events", HISTORY, narrow=True),
    _command("events --since 366d --lun lun-0000", HISTORY, narrow=True),
    _command("dump", ALL),
    _command("lun ls", HEALTHY + OUTAGE),
    _command("lun scan"),
    _command("lun show lun-0000", HEALTHY + OUTAGE, narrow=True),
    _command("lun show lun-0000 --users", narrow=True),
    _command("task ls"),
    _command("task show {task}"),
    _command("defaults show"),
    _command("storage ls"),
    _command("storage status", HEALTHY + OUTAGE),
    _command("storage volumes san"),
    _command("overrides check {directory}/overrides.conf"),
    _command("overrides show"),
    _command("config diff {export}"),
    _command("config export"),
    _command("config history", HISTORY, narrow=True),
    _command("config history lun-0000", HISTORY, narrow=True),
    _command("config rollout"),
    _command("config show"),
    _command("conflicts"),
    _command("render"),
    _command("apply"),
    _command("settings check"),
    _command("doctor", HEALTHY + OUTAGE, YES_OR_NO),
    _command("web-sessions"),
    _command("token ls"),
    _command("key show"),
    _command("key status"),
    _command("cluster level"),
)

ROUTES = {
    "GET /v1/nodes/{name}": [_route("GET /v1/nodes/{last_node}")],
    "GET /v1/nodes/{name}/maps": [_route("GET /v1/nodes/{last_node}/maps")],
    "GET /v1/matrix": [_route("GET /v1/matrix"), _route("GET /v1/matrix?limit=50", narrow=True)],
    "GET /v1/audit": [_route("GET /v1/audit?refresh=0")],
    "GET /v1/problems/{id}": [_route("GET /v1/problems/{problem}", OUTAGE)],
    "GET /v1/luns/{wwid}": [_route("GET /v1/luns/{wwid}", narrow=True)],
    "GET /v1/luns/{wwid}/paths": [_route("GET /v1/luns/{wwid}/paths", narrow=True)],
    "GET /v1/guests/{guest}": [_route("GET /v1/guests/100", narrow=True)],
    "GET /v1/tasks/{id}": [_route("GET /v1/tasks/{task}", HEALTHY)],
    "GET /v1/storages/{id}/volumes": [_route("GET /v1/storages/san/volumes")],
    "GET /v1/members/{name}/readiness": [_route("GET /v1/members/{last_node}/readiness")],
    "GET /v1/config/wwids/{wwid}": [_route("GET /v1/config/wwids/{wwid}", narrow=True)],
    "GET /v1/config/storages/{id}": [_route("GET /v1/config/storages/san")],
    "POST /v1/overrides/check": [_route("POST /v1/overrides/check", HEALTHY, "defaults {\n\tverbosity 2\n}\n")],
    "GET /v1/history": [_route("GET /v1/history?limit=50", HISTORY, narrow=True)],
    "GET /v1/history/{edit}": [_route("GET /v1/history/{edit}", HISTORY, narrow=True)],
    "GET /v1/rollout/{edit}": [_route("GET /v1/rollout/{edit}")],
    "GET /v1/trials/{edit}/recovery": [_route("GET /v1/trials/{ended_trial}/recovery", HEALTHY)],
    "GET /v1/events": [_route("GET /v1/events?limit=100", OUTAGE + HISTORY, narrow=True)],
    "GET /v1/incidents": [_route("GET /v1/incidents"), _route("GET /v1/incidents?since=366d&limit=50", HISTORY, narrow=True)],
    "GET /v1/incidents/summary": [_route("GET /v1/incidents/summary?since=366d", HISTORY)],
    "GET /v1/incidents/{id}": [_route(f"GET /v1/incidents/{INCIDENT}", HISTORY)],
    "GET /v1/san/luns": [_route("GET /v1/san/luns?part=CT0")],
    "GET /v1/san/ok-to-stop": [_route("GET /v1/san/ok-to-stop?parts=CT1&settle=0")],
    "GET /v1/search": [_route("GET /v1/search?q=lun-0000", narrow=True)],
    "POST /v1/web/links": [Read("page: a login", lambda site: partial(_only_log_in, site), HEALTHY)],
}
"""The rows of the operations that need parameters, or that have no answer in some state."""

PORTS = (
    Read("a scrape of the metrics port", lambda site: partial(_scrape, site), ALL),
    Read("page: its files", lambda site: partial(_load_files, site, _log_in(site)), HEALTHY),
    Read("page: opening the event stream", lambda site: partial(_open_stream, site, _log_in(site)), ALL),
    _page("first screen", "/v1/status/headlines", "/v1/whoami", "/v1/nodes", "/v1/conflicts", "/v1/trials", "/v1/tasks"),
    _page("cards of the overview", "/v1/incidents?since=7d", "/v1/audit?refresh=0", "/v1/san"),
    _page("matrix", "/v1/matrix?brief=true", "/v1/config/wwids"),
    _page("a LUN", "/v1/luns/{wwid}", "/v1/luns/{wwid}/paths", narrow=True),
    _page("a guest", "/v1/guests/100", "/v1/incidents?guest=100&since=30d", narrow=True),
    _page("configuration", "/v1/options", "/v1/config", "/v1/overrides"),
)

_RARE_WRITE = "a rare write, whose cost is that of an edit or does not depend on the LUNs"
_NEEDS_LVM = "it runs LVM, which a simulated host lacks"
WITHOUT_ROW = {
    **dict.fromkeys(("node find", "node take-over", "node vote", "token create", "token revoke", "init"), _RARE_WRITE),
    **dict.fromkeys(("node split", "GET /v1/cluster/split"), "only a cluster that has split has an answer"),
    "storage deactivate": _NEEDS_LVM,
    "alerts test": "it waits for the receivers of alerts",
    "web-login": "the row of a login has its request",
    "record": "the row of GET /v1/recording has its request",
    "agent": "the row of a start runs it",
    "demo": "it runs a cluster of its own",
    "simulate-host": "it is part of the benchmark's cluster",
}
"""The commands and routes that have no row, with the reasons. A command with `--dry-run` is a write, and needs no entry."""


def all_reads() -> list[Read]:
    """Return the reads of all interfaces."""
    reads = [*COMMANDS, *PORTS]
    for operation in OPERATIONS:
        name = f"{operation.method} {operation.path}"
        reads += ROUTES.get(name, [_route(name)] if _is_plain(operation) and name not in WITHOUT_ROW else [])
    return reads


def _is_plain(operation: Operation) -> bool:
    return operation.method == "GET" and "{" not in operation.path and not any(parameter.required for parameter in operation.query)


def uncovered(titles: Sequence[str], tree: click.Group = root, operations: Sequence[Operation] = OPERATIONS) -> list[str]:
    """Return the commands and routes that may be reads, and have neither a row among these titles nor a reason."""
    commands = dict(_commands(tree, ()))
    covered = {*WITHOUT_ROW, *ROUTES, *titles}
    for title in titles:
        covered.add(max((name for name in commands if f"{title} ".startswith(f"{name} ")), key=len, default=""))
    names = [name for name, command in commands.items() if not any("--dry-run" in parameter.opts for parameter in command.params)]
    for operation in operations:
        if (operation.method == "GET" or operation.access is Access.READ) and not _is_plain(operation):
            names.append(f"{operation.method} {operation.path}")
    return [name for name in names if name not in covered]


def _commands(command: click.Command, words: tuple[str, ...]) -> Iterator[tuple[str, click.Command]]:
    name = " ".join(words)
    if not isinstance(command, click.Group) or (words and command.invoke_without_command):
        yield name, command
    if isinstance(command, click.Group) and name not in WITHOUT_ROW:
        context = click.Context(command)
        for word in command.list_commands(context):
            if subcommand := command.get_command(context, word):
                yield from _commands(subcommand, (*words, word))

"""Alerts to chat services through the real Apprise, and the short form of an alert."""

import asyncio
import dataclasses
import json
import os
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.base.settings import notify_file
from agent.base.settings.schema import AlertsSettings
from agent.features.alerts.destinations import DeliveryError, configured_destinations
from agent.features.alerts.message import AlertMessage, compose, compose_large_test
from agent.features.alerts.notify import client
from agent.features.alerts.notify.worker import fit
from agent.features.alerts.origin import Origin
from agent.features.alerts.problem_tracker import AlertFinding, PathSummary
from agent.features.alerts.schedule import AlertKind, DueAlert
from agent.features.alerts.short_message import MAX_BODY_BYTES, neutralize, short_body, short_document
from agent.reports.own_node.file_checks import check_files
from scripts.cluster import confined
from scripts.cluster.nodes import Cluster, Node, wait_for
from scripts.cluster.patience import patient
from store.codes.finding import Subject, finding
from store.codes.maps import ALL_PATHS_FAILED, MAP_DIFFERS, PATH_FAILED
from tests.agent.features.alerts.receivers import MENTIONS, URLS, ForkedWorkers, Services, mock_services, ntfy_server, redirected_worker
from tests.support.nodes import make_settings

MARKUP = "@everyone <!channel> <at>a</at> [b](http://c) *d* _e_ ~f~ `g` &lt; #h"
SECONDS = 120
DEBIAN_APPRISE = Path("/usr/lib/python3/dist-packages/apprise")
WorkerCommand = Callable[..., tuple[str, ...]]


@pytest.fixture(scope="module")
def forked_workers() -> Iterator[ForkedWorkers]:
    with ForkedWorkers() as workers:
        yield workers


@pytest.fixture
def worker_command(forked_workers: ForkedWorkers) -> WorkerCommand:
    return forked_workers.command


@pytest.fixture
def services(monkeypatch: pytest.MonkeyPatch, worker_command: WorkerCommand) -> Iterator[Services]:
    with mock_services() as server:
        monkeypatch.setattr(client, "WORKER_COMMAND", worker_command(sys.executable, server.server_port))
        yield server


def url_file(directory: Path, *lines: str) -> Path:
    file = directory / "notify"
    file.write_text("".join(f"{line}\n" for line in lines))
    file.chmod(0o600)
    return file


def deliver(message: AlertMessage, **settings: Any) -> dict[str, Any]:
    """Send a message to all destinations. Return each result or error by label."""

    async def send() -> dict[str, Any]:
        destinations = configured_destinations(AlertsSettings(**settings), "demo", SECONDS)
        results = await asyncio.gather(*(item.send(message) for item in destinations), return_exceptions=True)
        assert len({item.id for item in destinations}) == len(destinations)
        assert "s3cret" not in f"{[item[:2] for item in destinations]} {results} {[getattr(item, 'response', '') for item in results]}"
        return {item.label: result for item, result in zip(destinations, results, strict=True)}

    return asyncio.run(send())


def alert(*problems: AlertFinding, name: str = "vm-01") -> AlertMessage:
    return compose(DueAlert(AlertKind.PROBLEM, {}, problems), Origin("demo", "n1", short_name_of=lambda _: name), 0)


def problem(text: str = "a path has failed", hint: str = "Check the cable", code: Any = PATH_FAILED) -> AlertFinding:
    return AlertFinding(finding(code, text, hint, about=Subject.LUN, ids=["3600"], nodes=["n2"]), PathSummary(1, 2))


def write_24_luns(node: Node, second_fabric: str) -> None:
    lines = []
    for number in range(24):
        lines += ["[[lun]]", f'wwid = "36{number:031x}"', 'vendor = "ACME"', 'product = "Shelf"', f"size_bytes = {2**30}"]
        for fabric, state in ((1, "ready"), (2, second_fabric)):
            lines += ["[[lun.path]]", f'dev = "sd{chr(96 + fabric)}{chr(97 + number)}"', f'state = "{state}"']
            lines += [f'host_wwpn = "0x2100000e1e00010{fabric}"', f'target_wwpn = "0x50014380242b0{fabric}01"']
    staged = node.luns.with_suffix(".new")
    staged.write_text("\n".join(lines) + "\n")
    staged.replace(node.luns)


@pytest.fixture(scope="module")
def outage(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Any]:
    """Fail one of two fabrics under 24 LUNs of a real, confined agent. Return its only alert and what the mocks show."""
    directory = tmp_path_factory.mktemp("outage")
    with mock_services() as mocks:
        program, received = directory / "program", directory / "n1/run/received"
        program.write_text(f"#!/bin/sh\ncat >> {received}\n")
        program.chmod(0o700)
        notify = url_file(directory, f"gotify://{mocks.address}/s3cret")
        alerts = {"notify": notify, "webhook": f"http://{mocks.address}/small", "program": program}
        cluster = Cluster(directory, 1, settings={"alerts": alerts})
        [node] = cluster.nodes
        try:
            write_24_luns(node, "ready")
            node.start_host()
            node.run("init", "--manage", "--cluster", "demo")
            assert node.run("settings", "check").returncode == 0
            node.start_agent(prefix=confined.prefix(node.directory / "state", node.directory / "run", node.etc))
            luns = "".join(f"wwid: 36{number:031x}\n\talias disk-{number:02}\n\n" for number in range(24))
            node.run("config", "import", "-", stdin=f"defaults: global\n\tlearn-window 0\n\nmultipath: san\n\n{luns}")
            wait_for("24 healthy LUNs", lambda: [lun["state"] for lun in node.get("/v1/status")["luns"]] == ["healthy"] * 24, SECONDS)
            write_24_luns(node, "failed")
            wait_for("all three deliveries", lambda: node.log("agent").count("alert sent") >= 3, SECONDS)
            shown = {name: list(messages) for name, messages in mocks.shown.items()}
            [document] = map(json.loads, received.read_text().splitlines())
            test = node.run("alerts", "test", "--large", check=False).stdout
            assert re.search(r"webhook +sent +only the short form was accepted \(status 400 .*: too large", test), test
            assert "s3cret" not in node.log("agent") + json.dumps(node.get("/v1/dump"))
        finally:
            cluster.stop()
    return {"document": document, "shown": shown}


def assert_one_readable_message(receiver: str, messages: list[str]) -> None:
    print(f"--- {receiver}", *messages, sep="\n")
    [text] = messages
    assert "\\" not in text
    assert "24 LUNs" in text and "disk-00" in text and "Next step: " in text and "pathmesh status" in text and len(text) < 1200


@pytest.mark.slow
def test_an_agent_sends_a_failed_fabric_as_one_message(outage: dict[str, Any]) -> None:
    assert len(msgspec.json.encode(outage["document"])) > 4096
    for name in ("gotify", "small"):
        assert_one_readable_message(name, outage["shown"][name])


@pytest.fixture(scope="module")
def debian_13_apprise(tmp_path_factory: pytest.TempPathFactory) -> str:
    """Install the version of Apprise that Debian 13 has from the package index, and return its directory."""
    directory = str(tmp_path_factory.mktemp("apprise"))
    install = [sys.executable, "-m", "pip", "install", "--no-deps", "--no-compile", "--target", directory, "apprise==1.9.3"]
    result = subprocess.run(install, capture_output=True, text=True, timeout=patient(SECONDS), check=False)
    if result.returncode:
        assert os.environ.get("PATHMESH_REQUIRE_TOOLS") != "1", result.stderr
        pytest.skip("Apprise 1.9.3 cannot be installed")
    return directory


@pytest.fixture(params=["locked", "debian", "debian-13"])
def teams(request: pytest.FixtureRequest, services: Services, monkeypatch: pytest.MonkeyPatch, worker_command: WorkerCommand) -> str:
    """Select the version of Apprise. Return the kind of Teams webhook that it supports."""
    if request.param == "locked":
        return "teams"
    if request.param == "debian-13":
        worker = worker_command(sys.executable, services.server_port, request.getfixturevalue("debian_13_apprise"))
        monkeypatch.setattr(client, "WORKER_COMMAND", worker)
        return "teams-connector"
    if not DEBIAN_APPRISE.exists():
        assert os.environ.get("PATHMESH_REQUIRE_TOOLS") != "1", "the Debian package apprise is not installed"
        pytest.skip("the Debian package apprise is not installed")
    monkeypatch.setattr(client, "WORKER_COMMAND", worker_command("/usr/bin/python3", services.server_port))
    return "teams-connector"


@pytest.mark.slow
@pytest.mark.parametrize("worker_command", [redirected_worker], ids=["new process"])
def test_the_check_reports_an_apprise_that_is_too_old_for_teams(teams: str, tmp_path: Path) -> None:
    issues = asyncio.run(client.check_notify_file(url_file(tmp_path, URLS["teams"])))
    assert ["Teams needs 1.13" in issue.hint for issue in issues] == ([] if teams == "teams" else [True])


@pytest.mark.slow
def test_each_mocked_service_shows_the_failed_fabric(outage: dict[str, Any], services: Services, teams: str, tmp_path: Path) -> None:
    file = url_file(tmp_path, URLS["slack"], URLS["discord"], URLS[teams], f"gotify://{services.address}/s3cret")
    assert list(deliver(outage["document"], notify=file).values()) == [None] * 4
    for name in ("slack", "discord", teams, "gotify"):
        assert_one_readable_message(name, services.shown[name])
        assert "WARNING" in services.shown[name][0]


@pytest.mark.slow
def test_no_mocked_service_receives_a_mention(services: Services, teams: str, tmp_path: Path) -> None:
    names = ("slack", "discord", teams)
    deliver(alert(problem(MARKUP), name="@here"), notify=url_file(tmp_path, *(URLS[name] for name in names)))
    for name in names:
        [shown] = services.shown[name]
        assert re.search(MENTIONS[name], MARKUP) and "everyone" in shown and not re.search(MENTIONS[name], shown)


@pytest.mark.slow
@pytest.mark.parametrize("teams", ["debian"], indirect=True)
def test_a_throttled_teams_connector_is_a_temporary_failure(services: Services, teams: str, tmp_path: Path) -> None:
    services.connector_throttled = True
    [error] = deliver(alert(problem()), notify=url_file(tmp_path, URLS[teams])).values()
    assert isinstance(error, DeliveryError) and (error.reason, error.refused) == ("the server returned status 429", False)


@pytest.mark.slow
def test_a_wrong_gotify_token_is_a_refusal(services: Services, tmp_path: Path) -> None:
    [error] = deliver(alert(problem()), notify=url_file(tmp_path, f"gotify://{services.address}/wrong")).values()
    assert (error.reason, error.refused, services.shown) == ("the server returned status 401", True, {})


@pytest.mark.slow
@pytest.mark.usefixtures("teams")
def test_a_real_ntfy_shows_the_failed_fabric(outage: dict[str, Any], tmp_path: Path) -> None:
    with ntfy_server(tmp_path) as ntfy:
        file = url_file(tmp_path, f"ntfy://{ntfy.address}/s3cret?mode=private")
        results = deliver(outage["document"], notify=file, webhook=f"http://{ntfy.address}/plain")
        assert results["notify line 1"] is None and "status 400" in results["webhook"].reason and "400" in results["webhook"].response
        assert_one_readable_message("ntfy", [f"{item['title']}\n{item['message']}" for item in ntfy.messages("s3cret")])
        assert_one_readable_message("ntfy as a webhook", [json.loads(item["message"])["text"] for item in ntfy.messages("plain")])


@pytest.mark.slow
def test_each_line_succeeds_or_fails_alone_and_no_secret_or_markup_gets_out(services: Services, tmp_path: Path) -> None:
    lines = ["# chat", URLS["discord"], "", "s3cret", "nosuch://s3cret", f"json://{services.address}/s3cret", URLS["discord"]]
    results = deliver(alert(problem(MARKUP), name="@here"), notify=url_file(tmp_path, *lines))
    assert results.pop("notify line 2") is None
    assert {label: (error.reason, error.response, error.refused) for label, error in results.items()} == {
        "notify line 4": ("the line is not a valid Apprise URL", "", True),
        "notify line 5": ("the line is not a valid Apprise URL", "", True),
        "notify line 6": ("the server returned status 404", "Cannot POST /***", True),
    }
    [shown] = services.shown["discord"]
    assert "everyone" in shown and not re.search(r"[@<*~`#]|://|&lt;|_e|\]\(", shown)
    issues = asyncio.run(client.check_notify_file(tmp_path / "notify"))
    assert [issue.message for issue in issues] == [f"line {number} is not a valid Apprise URL" for number in (4, 5)]


@pytest.mark.slow
@pytest.mark.usefixtures("teams")
def test_a_url_with_several_recipients_is_retried_less_often_if_one_fails(tmp_path: Path) -> None:
    slack = "slack://T0S3CRET0/B0S3CRET0/s3crets3crets3crets3cret"
    results = deliver(alert(problem()), notify=url_file(tmp_path, f"{slack}/#storage/#unavailable", f"{slack}/#unavailable"))
    assert [(error.reason, error.refused) for error in results.values()] == [
        ("the server returned status 503 (write a separate line for each of the URL's 2 recipients)", True),
        ("the server returned status 503", False),
    ]


@pytest.mark.parametrize(
    ("lines", "mode", "reason"),
    [(["a://s3cret"], 0o640, "only its owner"), (["# none"], 0o600, "no URL"), ([f"a://s3cret{n}" for n in range(9)], 0o600, "than 8")],
)
def test_an_unusable_file_is_a_failing_destination(tmp_path: Path, lines: list[str], mode: int, reason: str) -> None:
    url_file(tmp_path, *lines).chmod(mode)
    assert reason in deliver(alert(), notify=tmp_path / "notify")["notify"].reason
    assert "no such file" in deliver(alert(), notify=tmp_path / "missing")["notify"].reason


def test_a_destination_keeps_its_id_when_its_line_moves(tmp_path: Path) -> None:
    def ids(*lines: str) -> list[str]:
        return [item.id for item in configured_destinations(AlertsSettings(notify=url_file(tmp_path, *lines)), "demo", 1)]

    assert ids("a://1", "a://2") == ids("", "a://2", "a://1")[::-1]


def test_a_missing_apprise_is_reported_with_the_command_to_install_it(lone: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = url_file(tmp_path, "json://127.0.0.1:1/s3cret")
    monkeypatch.setattr(client, "WORKER_COMMAND", (sys.executable, "-S", *client.WORKER_COMMAND[1:]))
    monkeypatch.setattr(notify_file, "find_spec", lambda name: name == "pip" or None)
    command = f"{sys.executable} -m pip install apprise"
    assert deliver(alert(), notify=file)["notify line 1"].reason == f"Apprise is not installed (run `{command}`)"
    assert [issue.hint for issue in asyncio.run(client.check_notify_file(file))] == [f"Run `{command}`"]
    settings = dataclasses.replace(lone.node.settings, alerts=make_settings(tmp_path / "other", alerts={"notify": str(file)}).alerts)
    findings = asyncio.run(check_files(dataclasses.replace(lone.node, settings=settings))).findings
    assert [item.hint for item in findings if item.code == "alert-failed"] == [f"Run `{command}`"]
    monkeypatch.setattr(notify_file, "find_spec", lambda _: None)
    assert notify_file.install_command() == f"uv pip install --python {sys.executable} apprise"
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    (tmp_path / "pipx_metadata.json").touch()
    assert notify_file.install_command() == f"pipx inject {tmp_path.name} apprise"
    monkeypatch.setattr(notify_file, "__file__", "/usr/lib/pathmesh/pathmesh/agent/base/settings/notify_file.py")
    assert notify_file.install_command() == "apt install apprise"


@pytest.mark.slow
def test_the_agent_never_loads_apprise(tmp_path: Path, services: Services) -> None:
    script = """
import asyncio, pathlib, sys, agent.main, agent.features.alerts.loop
from agent.features.alerts import destinations, message
[destination] = destinations.configured_destinations(destinations.AlertsSettings(notify=pathlib.Path(sys.argv[1])), "demo", 120)
asyncio.run(destination.send(message.compose_large_test("demo", "n1", 0)))
assert not {"apprise", "requests"} & sys.modules.keys()
"""
    subprocess.run([sys.executable, "-c", script, url_file(tmp_path, f"gotify://{services.address}/s3cret")], check=True)
    assert len(services.shown["gotify"]) == 1


def test_a_webhook_gets_the_short_form_only_after_400_or_413(hook: Any) -> None:
    server, message = hook(), compose_large_test("demo", "n1", 0)
    assert len(msgspec.json.encode(message)) > 8192 and (message["kind"], message["severity"]) == ("test", "ok")
    for server.status, forms, refused in ((400, 2, True), (413, 2, True), (404, 1, True), (429, 1, False), (503, 1, False)):
        server.got.clear()
        error = deliver(message, webhook=server.url)["webhook"]
        assert isinstance(error, DeliveryError) and error.refused == refused
        assert [item.get("short") for item in server.got] == [None, True][:forms]
    short = short_document(message)
    assert short.keys() == {*message, "short"} and (short["luns"], short["more_luns"]) == ([], 24)


def test_errors_come_first_and_omitted_problems_are_counted() -> None:
    warnings = [problem(f"warning number {number}", code=MAP_DIFFERS) for number in range(40)]
    body = short_body(alert(*warnings, problem("no path is left", code=ALL_PATHS_FAILED)))
    assert re.match(r"Error \w{8}: vm-01 on n2: no path is left", body)
    assert f"Not shown: {40 - body.count('Warning ')} problems." in body


def test_a_command_that_would_be_altered_is_not_shown() -> None:
    assert 'Run "pathmesh lun show vm_01"' in short_body(alert(problem(hint="Run `pathmesh lun show vm_01`")))
    for hint in ("Run `pathmesh lun show _vm`", f"Rescan the paths{', and then' * 30} only if the mapping is correct"):
        message = alert(problem(hint=hint))
        assert f'Next step: Run "pathmesh status {message["problems"][0]["id"]}"' in short_body(message)


TEXTS = st.text() | st.lists(st.sampled_from([*MARKUP.split(), *"_[]():/>& \n", "😀" * 70])).map("".join)


@given(TEXTS)
def test_neutralized_text_has_no_mention_or_markup(text: str) -> None:
    assert not re.search(r"[@<*~`#|\\\n]|://|&\w+;|\]\(|__|\b_|_\b|^>", neutralize(text))


@given(st.lists(st.tuples(TEXTS, TEXTS), max_size=6), TEXTS)
def test_the_short_form_fits_whatever_the_texts(texts: list[tuple[str, str]], name: str) -> None:
    message = alert(*(problem(text, hint) for text, hint in texts), name=name)
    assert len(short_body(message).encode()) <= MAX_BODY_BYTES and len(msgspec.json.encode(short_document(message))) < 4096


@given(st.text(min_size=1, max_size=100), st.text(min_size=1, max_size=900), st.sampled_from([0, 32, 250]), st.integers(60, 2000))
def test_a_message_is_cut_to_the_limits_of_the_service(title: str, body: str, title_limit: int, body_limit: int) -> None:
    title, body = fit(title, body, title_limit, body_limit)
    assert body and len(f"{title}\r\n{body}" if title else body) <= body_limit and len(title) <= (title_limit or body_limit)

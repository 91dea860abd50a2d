"""The buttons of typed steps: which commands get one, and that each opens its dialog without writing."""

import re
from typing import Any

from playwright.sync_api import Page, Request, Route, expect

from agent.cli.root import root
from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import Cluster, wait_for
from store.codes.advice import Advice, Role, Step, steps_json
from store.codes.hints import fill_placeholders
from store.codes.table import CODE_TABLE
from tests.agent.pasting import parse
from tests.browser.configuration_panel import STALE, sections
from tests.browser.problems import problem, reporting, show_problems

OFFERS = """async (hints) => {
  const { offersOf } = await import("/static/steps/operations.js");
  return hints.map((steps) => offersOf(steps).map(({ name, words, options }) => [name, ...words, ...Object.entries(options).flat(2)]));
}"""
TABLE = """async () => {
  const { OPERATIONS } = await import("/static/steps/operations.js");
  return Object.entries(OPERATIONS).map(([name, { options }]) => [name, Object.keys(options)]);
}"""
VALUES = {"LUN": "vm-01", "WWID": "3600a01", "NODE": "n2", "ID": "0000000a"}
SILENCED = {"kind": "check", "revocable": True, "where": "n1", "message": "one fabric", "paths": [], "ends": "It ends never"}
ACCEPTANCE = {"silenced": [SILENCED], "remaining": [], "shown": "a-plan"}
OVERRIDES = {"--dead", "--lose-queued-writes", "--with-volumes", "--force", "--even-if-unsafe", "--ignore-node", "--allow-removals"}


def offered(page: Page, steps: list[Step]) -> list[list[list[Any]]]:
    """Return the commands that get a button, for each step."""
    return page.evaluate(OFFERS, [[step.json()] for step in steps])  # type: ignore[no-any-return]


def with_advice(number: int, *steps: Step | str) -> dict[str, Any]:
    advice = Advice.of(*steps)
    return problem(number, hint=advice.text, steps=steps_json(advice))


def test_which_steps_of_all_codes_get_a_button(modules: Page) -> None:
    table = dict(modules.evaluate(TABLE))
    for name, options in table.items():
        command: Any = root
        for word in name.split():
            command = command.get_command(None, word)
        assert set(options) <= {option for parameter in command.params for option in parameter.opts} - OVERRIDES, name

    templates = list({step: None for entry in CODE_TABLE.values() for step in entry.advice.steps})
    assert {offer[0] for offers in offered(modules, templates) for offer in offers} == {"defaults set", "lun rescan", "san label"}
    filled = [step._replace(template=fill_placeholders(step.template, VALUES)) for step in templates]
    names = set()
    for step, offers in zip(filled, offered(modules, filled), strict=True):
        fitting = [
            command
            for command in step.commands
            if command.name in table
            and (command.arguments or command.name in ("lun rescan", "san label"))
            and {word for word in command.arguments if word.startswith("-")} <= set(table[command.name])
        ]
        is_safe = step.role not in (Role.LOSES_DATA, Role.QUOTED, Role.BY_HAND)
        expected = [[command.name, *command.arguments] for command in dict.fromkeys(fitting) if is_safe]
        assert [[word for word in offer if word is not True] for offer in offers] == expected, step
        for name, *arguments in expected:
            if arguments or name != "san label":  # the admin chooses the ports
                parse([*name.split(), *arguments])
            names.add(name)
    assert names >= {"accept", "lun accept", "lun rescan", "lun resize", "lun retire"}

    resize = "Run `pathmesh lun resize vm-01`"
    without = [Step(resize, role) for role in (Role.LOSES_DATA, Role.QUOTED, Role.BY_HAND)]
    for line in (
        "lun retire vm-01 --dead",
        "lun resize vm-01 --dry-run",
        "lun resize vm-01 --ignore-node n2",
        "lun resize vm-01 vm-02",
        "lun rescan --node",
        "lun set vm-01",
        "lun set vm-01 alias=NAME",
        "lun set vm-01 alias=",
        "storage set vg base=STORAGE:WWID",
        "lun accept vm-01",
        "lun rm LUN",
        "storage add lvm ID vgname=vg",
        "storage add lvm vg vgname",
        "san label CT0.FC0",
        "san label PORT --array site-1",
        "accept 0a --reason 'by design'",
        "accept 0a --revoke",
        "san maintenance CT0 on --even-if-unsafe",
        "apply --now --allow-removals",
        "storage activate san vm-1 --allow-active-elsewhere",
        "constructor",
    ):
        without.append(Step(f"Run `pathmesh {line}`"))
    assert offered(modules, without) == [[]] * len(without)
    assert modules.evaluate(OFFERS, [[Step(resize).json() | {"role": role}] for role in ("first", "of-a-later-version")]) == [
        [["lun resize", "vm-01"]],
        [],
    ]


def test_a_step_writes_only_the_change_that_was_shown(cluster: Cluster, visit: Any, axe: Any) -> None:
    n1 = cluster.nodes[0]
    lun = next(row for row in n1.get("/v1/matrix?brief=true")["resources"] if row.get("alias"))
    problems = [with_advice(1, f"If it has one path by design, run `pathmesh lun set {lun['alias']} min-paths=1`")]
    page = visit(n1, "#/overview", routes=reporting(problems), allowed=(STALE,)).page
    page.get_by_role("button", name="Set min-paths=1 …").click()
    dialog = page.get_by_role("dialog")
    expect(dialog).to_contain_text("min-paths 1")
    axe(page, "change of a step")
    other = n1.ask("PATCH", f"/v1/config/wwids/{lun['id']}", {"set": {"comment": "x"}}, if_match=n1.ask("GET", "/v1/config").digest)
    assert other.status == 200
    dialog.get_by_role("button", name="Save").click()
    expect(dialog).to_contain_text("The configuration has changed")
    assert "min-paths" not in sections(n1)[lun["id"]]
    dialog.get_by_role("button", name="Save").click()
    page.wait_for_url("**/#/history?edit=*")
    with judging_writes():
        assert sections(n1).get(lun["id"], {}).items() >= {"min-paths": "1", "comment": "x"}.items()


def test_every_button_writes_what_its_command_says_and_only_when_confirmed(cluster: Cluster, visit: Any, axe: Any) -> None:
    n1 = cluster.nodes[0]
    alias, storage, new = "vmpool-b", "san", "3600a0980383030000000000000000abc"
    wwid = n1.get(f"/v1/config/wwids/{alias}")["wwid"]
    n1.run("lun", "set", alias, "comment=undo-me")
    edit = n1.get("/v1/history?limit=1")["edits"][0]["edit"]
    port = next(part["port"] for part in wait_for("the ports", lambda: n1.get("/v1/san")["parts"]) if part["kind"] == "array-port")
    lun = f"/v1/config/wwids/{alias}"
    # The command, a text of its dialog, and the request that a confirmation sends. A retirement has further confirmations.
    rows: list[tuple[str, str, str, dict[str, Any]]] = [
        ("accept 0000000a --reason TEXT", "one fabric", "/v1/acceptances", {"ids": ["0000000a"], "reason": "why"}),
        (f"config revert {edit}", "undo-me", "/revert", {}),
        ("defaults set polling-interval=7", "polling-interval 7", "/v1/config/defaults", {"set": {"polling-interval": "7"}}),
        (f"lun accept {alias} --node n2", alias, f"/v1/luns/{wwid}/accept", {"nodes": ["n2"], "shown": {"n2": ["a>b"]}}),
        (f"lun add {new}", new, "/v1/config/wwids", {"wwid": new}),
        ("lun rescan --node n2", "Scan", "/v1/tasks/rescan", {"nodes": ["n2"]}),
        (f"lun resize {alias}", alias, "/v1/tasks/resize", {"lun": wwid, "pvresize": False}),
        (f"lun retire {wwid}", alias, "", {}),
        (f"lun rm {alias}", f"Users of {alias}", "/v1/config/edits", {"changes": [{"key": f"wwid/{wwid}", "remove": True}]}),
        (f"lun set {alias} min-paths=1", "min-paths 1", lun, {"set": {"min-paths": "1"}}),
        ("san label PORT --array NAME", "Label ports", "/v1/san/labels", {"ports": [port], "array": "site-1"}),
        ("san maintenance CT0 off", "CT0", "/v1/san/maintenance", {"part": "CT0", "on": False}),
        (
            "storage add lvm v2 vgname=vg9",
            "vgname vg9",
            "/v1/config/storages",
            {"id": "v2", "type": "lvm", "options": {"vgname": "vg9"}},
        ),
        (f"storage set {storage} nodes=n1,n2", "nodes n1,n2", f"/v1/config/storages/{storage}", {"set": {"nodes": "n1,n2"}}),
        ("task cancel 0000000b", "Scan", "/v1/tasks/0000000b/cancel", {}),
    ]
    page = visit(n1, "#/overview", loses=True, allowed=("status of 4",)).page
    assert [name for name, _ in page.evaluate(TABLE)] == [Step(f"`pathmesh {line}`").commands[0].name for line, *_ in rows]
    writes: list[Request] = []

    def refuse_writes(route: Route) -> None:
        sent = route.request
        if sent.method == "GET" or "dry_run=true" in sent.url or sent.url.endswith("/users"):
            return route.continue_()
        writes.append(sent)
        return route.fulfill(status=422, json={"detail": "not sent"})

    page.route(re.compile("/v1/(?!events)"), refuse_writes)
    page.route("**/v1/tasks/0000000b", lambda route: route.fulfill(json={"id": "0000000b", "operation": "rescan"}))
    page.route("**/v1/acceptances?dry_run=true", lambda route: route.fulfill(json=ACCEPTANCE))
    paths = {"accepted": [{"node": "n2", "paths": ["a>b"], "given_up": ["a>c"]}]}
    page.route(f"**/v1/luns/{wwid}/accept?dry_run=true", lambda route: route.fulfill(json=paths))
    show_problems(page, [with_advice(1, *(f"Run `pathmesh {line}`" for line, *_ in rows))])
    buttons, dialog = page.locator(".step-buttons").get_by_role("button"), page.get_by_role("dialog")
    expect(buttons).to_have_count(len(rows))
    for index, (line, shown, path, body) in enumerate(rows):
        buttons.nth(index).click()
        expect(dialog, line).to_contain_text(shown)
        if line.startswith("san label"):
            expect(dialog.locator("[type=submit]")).to_be_disabled()
            dialog.get_by_role("checkbox").first.check()
            dialog.locator("[name=array]").fill("site-1")
            axe(page, "labels of a step")
        assert writes == [], line
        if path:
            for reason in dialog.locator("[name=reason]").all():
                reason.fill("why")
            dialog.locator("[type=submit]").click()
            expect(dialog.get_by_role("alert")).to_have_text("not sent")
            sent: Any = writes.pop()
            assert sent.url.endswith(path) and sent.post_data_json.items() >= body.items(), line
        page.keyboard.press("Escape")
        expect(dialog).to_have_count(0)
    assert writes == []


def test_a_button_opens_its_dialog_filled_in(cluster: Cluster, visit: Any, accessible: Any, axe: Any) -> None:
    n1 = cluster.nodes[0]
    lun = next(row for row in n1.get("/v1/matrix?brief=true")["resources"] if row.get("alias"))
    page = visit(n1, "#/overview", loses=True, allowed=("status of 4",)).page
    writes: list[str] = []
    page.on("request", lambda sent: writes.append(sent.url) if sent.method != "GET" and "dry_run=true" not in sent.url else None)
    dead = Step(f"If it is gone, run `pathmesh lun retire {lun['id']} --dead`", Role.LOSES_DATA)
    problems = [
        with_advice(1, "Run `pathmesh lun rescan --node n2`"),
        with_advice(2, f"Run `pathmesh lun resize {lun['id']} --pvresize`"),
        with_advice(3, f"Run `pathmesh lun retire {lun['alias']}`", dead),
        with_advice(4, "Run `pathmesh san maintenance CT0 off`"),
    ]
    show_problems(page, problems)
    buttons, dialog = page.locator(".step-buttons").get_by_role("button"), page.get_by_role("dialog")
    expect(buttons).to_have_text(["Scan on n2 …", "Resize …", "Retire …", "End the maintenance of CT0 …"])
    expect(page.locator(".problem .command")).to_have_count(5)
    accessible(page)
    axe(page, "steps")
    for index, title, checked in (
        (0, "Scan", ["n2"]),
        (1, lun["alias"], ["on"]),
        (2, lun["alias"], []),
        (3, "CT0", []),
    ):
        buttons.nth(index).press("Enter")
        expect(dialog.locator("h2")).to_contain_text(title)
        assert dialog.locator("input:checked").evaluate_all("(boxes) => boxes.map(({ value }) => value)") == checked
        page.keyboard.press("Escape")
        expect(dialog).to_have_count(0)
        expect(buttons.nth(index)).to_be_focused()
    assert writes == []

    buttons.nth(3).click()
    with page.expect_request("**/v1/san/maintenance") as sent:
        dialog.get_by_role("button", name="End maintenance").click()
    assert sent.value.post_data_json == {"part": "CT0", "on": False}
    expect(dialog.get_by_role("alert")).to_contain_text("CT0")
    page.keyboard.press("Escape")
    expect(dialog).to_have_count(0)

    viewer = n1.get("/v1/whoami") | {"may_write": False}
    page.route("**/v1/whoami", lambda route: route.fulfill(json=viewer))
    page.reload()
    page.wait_for_function("(cluster) => document.title.includes(cluster)", arg=viewer["cluster"])
    expect(page.locator(".problem .command")).to_have_count(5)
    expect(buttons).to_have_count(0)

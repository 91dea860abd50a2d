"""The buttons of typed steps: which commands get one, and that each opens its dialog without writing."""

from typing import Any

from playwright.sync_api import Page, expect

from agent.cli.root import root
from scripts.cluster.nodes import Cluster
from store.codes.advice import Advice, Role, Step, steps_json
from store.codes.hints import fill_placeholders
from store.codes.table import CODE_TABLE
from tests.agent.pasting import parse
from tests.browser.configuration_panel import STALE, sections
from tests.browser.problems import problem, show_problems

OFFERS = """async (hints) => {
  const { offersOf } = await import("/static/steps/operations.js");
  return hints.map((steps) => offersOf(steps).map(({ name, words, options }) => [name, ...words, ...Object.entries(options).flat(2)]));
}"""
TABLE = """async () => {
  const { OPERATIONS } = await import("/static/steps/operations.js");
  return Object.entries(OPERATIONS).map(([name, { options }]) => [name, Object.keys(options)]);
}"""
VALUES = {"LUN": "vm-01", "WWID": "3600a01", "NODE": "n2", "ID": "0000000a"}
OVERRIDES = {"--dead", "--lose-queued-writes", "--with-volumes", "--force", "--even-if-unsafe", "--ignore-node", "--allow-removals"}


def offered(page: Page, steps: list[Step]) -> list[list[list[Any]]]:
    """Return the commands that get a button, for each step."""
    return page.evaluate(OFFERS, [[step.json()] for step in steps])  # type: ignore[no-any-return]


def with_advice(number: int, *steps: Step | str) -> dict[str, Any]:
    advice = Advice.of(*steps)
    return problem(number, hint=advice.text, steps=steps_json(advice))


def test_which_steps_of_all_codes_get_a_button(cluster: Cluster, visit: Any) -> None:
    page = visit(cluster.nodes[0]).page
    table = dict(page.evaluate(TABLE))
    for name, options in table.items():
        command: Any = root
        for word in name.split():
            command = command.get_command(None, word)
        assert set(options) <= {option for parameter in command.params for option in parameter.opts} - OVERRIDES, name

    templates = list({step: None for entry in CODE_TABLE.values() for step in entry.advice.steps})
    assert {offer[0] for offers in offered(page, templates) for offer in offers} == {"defaults set", "lun rescan"}
    filled = [step._replace(template=fill_placeholders(step.template, VALUES)) for step in templates]
    names = set()
    for step, offers in zip(filled, offered(page, filled), strict=True):
        fitting = [
            command
            for command in step.commands
            if command.name in table
            and (command.arguments or command.name == "lun rescan")
            and {word for word in command.arguments if word.startswith("-")} <= set(table[command.name])
        ]
        is_safe = step.role not in (Role.LOSES_DATA, Role.QUOTED, Role.BY_HAND)
        expected = [[command.name, *command.arguments] for command in dict.fromkeys(fitting) if is_safe]
        assert [[word for word in offer if word is not True] for offer in offers] == expected, step
        for name, *arguments in expected:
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
        "accept 0a --reason 'by design'",
        "accept 0a --revoke",
        "san maintenance CT0 on --even-if-unsafe",
        "apply --now --allow-removals",
        "storage activate san vm-1 --allow-active-elsewhere",
        "constructor",
    ):
        without.append(Step(f"Run `pathmesh {line}`"))
    assert offered(page, without) == [[]] * len(without)
    assert page.evaluate(OFFERS, [[Step(resize).json() | {"role": role}] for role in ("first", "of-a-later-version")]) == [
        [["lun resize", "vm-01"]],
        [],
    ]


def test_a_step_writes_only_the_change_that_was_shown(cluster: Cluster, visit: Any, axe: Any) -> None:
    n1 = cluster.nodes[0]
    lun = next(row for row in n1.get("/v1/matrix?brief=true")["resources"] if row.get("alias"))
    page = visit(n1, "#/overview", loses=True, allowed=(STALE,)).page
    show_problems(page, [with_advice(1, f"If it has one path by design, run `pathmesh lun set {lun['alias']} min-paths=1`")])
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
    assert sections(n1)[lun["id"]].items() >= {"min-paths": "1", "comment": "x"}.items()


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

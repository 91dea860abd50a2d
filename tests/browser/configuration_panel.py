"""Actions on the Configuration panel, and on the configuration behind it."""

import re
from typing import Any

from playwright.sync_api import Locator, Page, expect

from scripts.cluster.nodes import Node
from scripts.cluster.patience import patient

STALE = r"status of 412"
DEVICE = 'devices {\n\tdevice {\n\t\tvendor "PURE"\n\t\tproduct "FlashArray"\n\t\tno_path_retry 7\n\t}\n}\n'


def sections(node: Node) -> dict[str, dict[str, str]]:
    return {section["id"]: section["options"] for section in node.get("/v1/config")["sections"]}


def write_overrides(node: Node, text: str) -> None:
    answer = node.ask("PUT", "/v1/overrides", text, if_match=node.ask("GET", "/v1/overrides").digest)
    assert answer.status == 200, answer


def go(page: Page, part: str) -> None:
    page.locator(f".tabs a[data-part={part}]").click()
    page.wait_for_selector(f".tabs a[data-part={part}][aria-current]")
    expect(page.locator(".configuration .panel-head .muted").first).to_have_text(re.compile(r"[0-9a-f]{8}$"))


def option(page: Page, name: str) -> Locator:
    return page.locator(".part:visible").get_by_label(name, exact=True)


def save(page: Page) -> None:
    page.locator(".save-bar button[type=submit]").click()


def saved(page: Page) -> None:
    expect(page.locator(".save-bar")).to_be_hidden()


def field(page: Page, name: str) -> Locator:
    """Return the container of an option, with its name, control, help and errors."""
    return page.locator(".part:visible .option", has=page.get_by_label(name, exact=True))


def agree(page: Page) -> None:
    """Wait until the draft is saved, confirming the dialog if one appears."""
    page.wait_for_selector(".save-bar[hidden], dialog[open]", state="attached")
    if page.get_by_role("dialog").count():
        page.get_by_role("dialog").get_by_role("button", name="Save").click()
    saved(page)


def unfold(page: Page) -> None:
    """Show the options that are not set."""
    folded = page.locator(".part:visible .more-options:not([open]) > summary:visible")
    while folded.count():
        folded.first.click()


def newest(node: Node) -> Any:
    return node.get("/v1/history?limit=1")["edits"][0]


class Held:
    """Delays the dry run that precedes a save until the test releases it."""

    def __init__(self, page: Page) -> None:
        self.page = page
        self.routes: list[Any] = []
        page.route(re.compile("dry_run=true.*|preview=true.*dry_run"), self._take)

    def _take(self, route: Any) -> None:
        if "preview=true" in route.request.url:
            self.routes.append(route)
        else:
            route.continue_()

    def wait(self) -> None:
        expect(self.page.locator(".save-bar button[type=submit]")).to_have_text("Saving …")
        for _ in range(round(patient(100))):
            if self.routes:
                return
            self.page.wait_for_timeout(50)
        raise AssertionError("no dry run came")

    def let_go(self) -> None:
        while self.routes:
            self.routes.pop().continue_()


def seen_wwid(number: int) -> str:
    return f"3600140500000000000000000000{number:05x}"


def see(page: Page, count: int) -> None:
    """Fake a scan result with `count` LUNs."""
    luns = [
        {"wwid": seen_wwid(n), "vendor": "ACME" if n % 2 else "PURE", "product": "Box", "size_bytes": 2**34, "nodes": {"n1": {"paths": 2}}}
        for n in range(count)
    ]
    page.route("**/v1/luns/scan", lambda route: route.fulfill(json={"luns": luns}))

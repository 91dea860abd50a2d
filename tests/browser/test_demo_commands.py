"""The commands on the page of a demo. The browser gets the page's files without an agent."""

from typing import Any
from urllib.parse import urlsplit

import pytest

from agent.base.demo_agent import DEMO_AGENT_VARIABLE
from agent.web.page import page_files
from tests.browser.problems import step

HINT = "Run `systemctl stop pathmesh && pathmesh node take-over` or `pathmesh status`, then `pathmesh demo restore`. pathmesh is a name"
REMOTE_HINT = "Run `pathmesh audit --local` on n3."
PLACES = {
    "Run `pathmesh apply` (on n2), then wait": "Run `pathmesh demo on n2 apply`, then wait",
    "Run `pathmesh apply` on n12, n3": "Run `pathmesh demo on n12 apply` on n12, n3",
    "Run `pathmesh apply` on n2 and 3 more": "Run `pathmesh demo on n2 apply` on n2 and 3 more",
    "Run `multipath -ll` on n2": "Run `multipath -ll` on n2",
    "Run `pathmesh apply && reboot` on n2": "Run `pathmesh demo on n2 apply && reboot` on n2",
}
SHOW = """async ([hint, copy, steps]) => {
  const { commandView } = await import("/static/widgets/command.js");
  return [...commandView(hint, {}, { copy, steps }).childNodes].map((child) => child.textContent).join("`");
}"""


@pytest.mark.parametrize("option", ["", "--demo "])
def test_commands_reach_the_agent_that_serves_the_page(browser: Any, monkeypatch: pytest.MonkeyPatch, option: str) -> None:
    if option:
        monkeypatch.setenv(DEMO_AGENT_VARIABLE, "1")
    files = page_files()
    assert (b"<html data-demo " in files["index.html"].data) == bool(option)

    def serve(route: Any) -> None:
        file = files.get(urlsplit(route.request.url).path.removeprefix("/static/"))
        if file is None:
            route.fulfill(status=401, json={})
        else:
            route.fulfill(body=file.data, content_type=file.media_type)

    with browser.new_page() as page:
        page.route("**/*", serve)
        page.goto("http://127.0.0.1/static/login.html")
        assert page.wait_for_selector("#command").text_content() == f"pathmesh {option}web-login"
        expected = HINT.replace("pathmesh node", f"pathmesh {option}node").replace("pathmesh status", f"pathmesh {option}status")
        assert page.evaluate(SHOW, [HINT, True]) == page.evaluate(SHOW, [HINT, False]) == expected
        remote = "Run `pathmesh demo on n3 audit --local`." if option else REMOTE_HINT
        assert page.evaluate(SHOW, [REMOTE_HINT, True]) == page.evaluate(SHOW, [REMOTE_HINT, False]) == remote
        for hint, in_demo in PLACES.items():
            assert page.evaluate(SHOW, [hint, True]) == (in_demo if option else hint)
        steps = [step("Read `pathmesh status`"), step("Try `pathmesh apply` there", nodes=("n2",))]
        local = f"Read `pathmesh {option}status`. Try `pathmesh {'demo on n2 ' if option else ''}apply` there"
        assert page.evaluate(SHOW, ["Read `pathmesh status`. Try `pathmesh apply` there", True, steps]) == local

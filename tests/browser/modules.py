"""An empty page that can import the web page's modules. It needs no agent, and loads only the modules that a test imports."""

import contextlib
import functools
from collections.abc import Iterator
from urllib.parse import urlsplit

from playwright.sync_api import Browser, Page, Route

from agent.web.headers import CSP
from agent.web.page import page_files
from tests.browser.visit import Visit

_EMPTY = "<!doctype html><title>Modules</title>"
_files = functools.cache(page_files)


def _serve(route: Route) -> None:
    path = urlsplit(route.request.url).path
    if path == "/":
        route.fulfill(body=_EMPTY, content_type="text/html", headers={"content-security-policy": CSP})
    elif file := _files().get(path.removeprefix("/static/")):
        route.fulfill(body=file.data, content_type=file.media_type)
    else:
        route.fulfill(status=404)


@contextlib.contextmanager
def empty_page(browser: Browser, locale: str = "en-GB") -> Iterator[Page]:
    """Yield the page, and fail if it has logged an error. All its requests are answered in this process."""
    with browser.new_page(locale=locale) as page:
        visit = Visit(page)
        visit.listen()
        page.route("**/*", _serve)
        page.goto("http://127.0.0.1/")
        yield page
    assert visit.unexpected() == []

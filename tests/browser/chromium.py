"""The browser of the tests."""

import contextlib
import os
import shutil
from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser, sync_playwright

ARGUMENTS = (
    "--headless",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
)


@contextlib.contextmanager
def running_chromium() -> Iterator[Browser]:
    """Yield Debian's Chromium. Without it the test is skipped, or fails if PATHMESH_REQUIRE_BROWSER=1 is set.

    The headless shell is preferred. It has the same engine but builds no window for each page, which saves 40 % of the CPU time.
    """
    program = shutil.which("chromium-headless-shell") or shutil.which("chromium")
    if program is None:
        if os.environ.get("PATHMESH_REQUIRE_BROWSER") == "1":
            pytest.fail("there is no chromium: apt install chromium")
        pytest.skip("needs chromium: apt install chromium")
    with sync_playwright() as playwright:
        started = playwright.chromium.launch(executable_path=program, args=list(ARGUMENTS))
        yield started
        started.close()

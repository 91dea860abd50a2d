"""An open page, and the errors that it has logged."""

import re
from dataclasses import dataclass, field

from playwright.sync_api import ConsoleMessage, Page


@dataclass
class Visit:
    """An open page. `allowed` lists patterns of console messages that the test causes, such as refusals and lost connections."""

    page: Page
    allowed: list[str] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)

    def listen(self) -> None:
        """Record the page's errors and console warnings."""
        self.page.on("console", self._on_console)
        self.page.on("pageerror", lambda error: self.errors.append(f"error: {error}"))

    def _on_console(self, message: ConsoleMessage) -> None:
        if message.type in ("error", "warning"):
            self.errors.append(f"{message.type}: {message.text} at {message.location['url']}")

    def unexpected(self) -> list[str]:
        """Return the recorded errors that match no allowed pattern."""
        return [error for error in self.errors if not any(re.search(pattern, error) for pattern in self.allowed)]


def status_of(page: Page, method: str, path: str) -> int:
    """Send a request with the page's session, and return the status of the response."""
    script = """async ([method, path]) => {
      const { sessionKeyHeader } = await import("/static/session_key.js");
      return (await fetch(path, { method, headers: sessionKeyHeader() })).status;
    }"""
    return int(page.evaluate(script, [method, path]))

"""A workload that writes edits, records the acknowledged ones, and detects any that a node has lost."""

import contextlib
import itertools
import threading
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException
from typing import Any

from scripts.cluster.client import Answer, Client
from scripts.cluster.nodes import Node, wait_for

DRILL_WAIT_SECONDS = 90.0
"""The timeout of every wait in a drill, in seconds. It is long enough for a busy machine."""


def send_edit(node: Node, method: str, path: str, body: Any) -> Answer:
    """Send a write on a new connection, and retry while concurrent edits make its digest stale."""
    with contextlib.closing(Client(node.socket, DRILL_WAIT_SECONDS)) as client:
        for _ in range(100):
            response = client.ask("GET", "/v1/config")
            if response.status == 200:
                response = client.ask(method, path, body, {"if-match": response.digest})
            if response.status != 412:
                break
        return response


def config_sections(node: Node) -> dict[str, dict[str, str]]:
    """Return the options of each section in a node's configuration."""
    return {section["id"]: section["options"] for section in node.get("/v1/config")["sections"]}


class AcknowledgedEdits:
    """A writer that records acknowledged edits. Each edit adds its own LUN, so that no later edit can hide its loss."""

    def __init__(self) -> None:
        self.acknowledged: dict[str, dict[str, str]] = {}
        self._numbers = itertools.count(1)

    def try_write(self, node: Node, wwid: str = "", **options: str) -> Answer:
        """Attempt an edit that may be rejected, and record it if it is acknowledged."""
        number = next(self._numbers)
        wwid, options = wwid or f"36001405f{number:024x}", {"comment": f"edit {number}", **options}
        response = send_edit(node, "POST", "/v1/config/wwids", {"wwid": wwid, "options": options})
        if response.status == 200:
            self.acknowledged[wwid] = options
        return response

    def write(self, node: Node, wwid: str = "", **options: str) -> None:
        """Write an edit that must be accepted."""
        response = self.try_write(node, wwid, **options)
        assert response.status == 200, f"{node.name} refuses an edit: {response.body!r}"

    def missing(self, nodes: Iterable[Node]) -> set[str]:
        """Return the WWIDs of the acknowledged edits that are missing or different on any of the nodes."""
        expected = self.acknowledged.copy()
        return {wwid for actual in map(config_sections, nodes) for wwid, options in expected.items() if actual.get(wwid) != options}

    def wait_for_more(self, count: int) -> None:
        """Wait until `count` more edits have been acknowledged."""
        goal = len(self.acknowledged) + count
        wait_for(f"{count} more edits are acknowledged", lambda: len(self.acknowledged) >= goal, DRILL_WAIT_SECONDS, 0.01)

    @contextlib.contextmanager
    def writing(self, *nodes: Node, pause: float = 0.1) -> Iterator[None]:
        """Run a background writer against each node. The writers ignore connection errors."""
        stop = threading.Event()

        def keep_writing(node: Node) -> None:
            while not stop.wait(pause):
                with contextlib.suppress(OSError, HTTPException):
                    self.try_write(node)

        with ThreadPoolExecutor(len(nodes)) as pool:
            writers = [pool.submit(keep_writing, node) for node in nodes]
            try:
                yield
            finally:
                stop.set()
            for writer in writers:
                writer.result()

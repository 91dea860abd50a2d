"""Writes edits, remembers those that were acknowledged, and finds those that a node lacks."""

import contextlib
import itertools
import threading
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException
from typing import Any

from scripts.cluster.client import Answer, Client
from scripts.cluster.nodes import Node, wait_for

PATIENCE = 90.0
"""Seconds for anything that is waited for; enough on a busy machine."""


def edit(node: Node, method: str, path: str, body: Any) -> Answer:
    """A write on a connection of its own, tried again while others' edits make its digest stale."""
    with contextlib.closing(Client(node.socket, PATIENCE)) as client:
        for _ in range(100):
            answer = client.ask("GET", "/v1/config")
            if answer.status == 200:
                answer = client.ask(method, path, body, {"if-match": answer.digest})
            if answer.status != 412:
                break
        return answer


def sections(node: Node) -> dict[str, dict[str, str]]:
    """The options of each section of a node's configuration."""
    return {section["id"]: section["options"] for section in node.get("/v1/config")["sections"]}


class Ledger:
    """Each edit adds a LUN of its own, so no later one hides its loss."""

    def __init__(self) -> None:
        self.acknowledged: dict[str, dict[str, str]] = {}
        self._numbers = itertools.count(1)

    def offer(self, node: Node, wwid: str = "", **options: str) -> Answer:
        """An edit that may be refused."""
        number = next(self._numbers)
        wwid, options = wwid or f"36001405f{number:024x}", {"comment": f"edit {number}", **options}
        answer = edit(node, "POST", "/v1/config/wwids", {"wwid": wwid, "options": options})
        if answer.status == 200:
            self.acknowledged[wwid] = options
        return answer

    def write(self, node: Node, wwid: str = "", **options: str) -> None:
        """An edit that must be taken."""
        answer = self.offer(node, wwid, **options)
        assert answer.status == 200, f"{node.name} refuses an edit: {answer.body!r}"

    def missing(self, nodes: Iterable[Node]) -> set[str]:
        """The LUNs of acknowledged edits that one of the nodes lacks, or has otherwise."""
        wanted = self.acknowledged.copy()
        return {wwid for held in map(sections, nodes) for wwid, options in wanted.items() if held.get(wwid) != options}

    def grows(self, count: int) -> None:
        """Until so many more edits are acknowledged."""
        goal = len(self.acknowledged) + count
        wait_for(f"{count} more edits are acknowledged", lambda: len(self.acknowledged) >= goal, PATIENCE, 0.01)

    @contextlib.contextmanager
    def writing(self, *nodes: Node, pause: float = 0.1) -> Iterator[None]:
        """A writer on each node, who goes on whatever happens to it."""
        over = threading.Event()

        def keep_writing(node: Node) -> None:
            while not over.wait(pause):
                with contextlib.suppress(OSError, HTTPException):
                    self.offer(node)

        with ThreadPoolExecutor(len(nodes)) as pool:
            writers = [pool.submit(keep_writing, node) for node in nodes]
            try:
                yield
            finally:
                over.set()
            for writer in writers:
                writer.result()

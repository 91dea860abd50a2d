"""A real SMTP server and a real HTTP server on loopback."""

import contextlib
import ssl
import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from aiosmtpd.controller import Controller

from scripts.cluster.patience import patient
from tests.agent.features.alerts.servers import Hook, Mailbox


@pytest.fixture
def mailbox() -> Iterator[Callable[..., Mailbox]]:
    def start(**options: Any) -> Mailbox:
        box = Mailbox()
        controller = Controller(box, "127.0.0.1", box.port, server_hostname="localhost", ready_timeout=patient(30), **options)
        controller.start()
        stack.callback(controller.stop)
        return box

    with contextlib.ExitStack() as stack:
        yield start


@pytest.fixture
def hook() -> Iterator[Callable[..., Hook]]:
    def start(tls: ssl.SSLContext | None = None) -> Hook:
        server = stack.enter_context(Hook(tls))
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        stack.callback(server.shutdown)
        return server

    with contextlib.ExitStack() as stack:
        yield start

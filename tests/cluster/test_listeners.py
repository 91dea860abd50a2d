"""Availability of a real agent to its clients during a key rotation."""

import contextlib
import http.client
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from agent.cli.client import AgentClient
from scripts.cluster.nodes import Cluster, wait_for
from scripts.cluster.patience import patient

pytestmark = pytest.mark.slow


@pytest.fixture
def node(tmp_path):
    cluster = Cluster(tmp_path, 1, web=True)
    try:
        cluster.start(hosts=False)
        yield cluster.nodes[0]
    finally:
        cluster.stop()


def test_every_client_is_answered_through_a_rotation(node):
    client, done, actors = AgentClient(str(node.socket), 30), threading.Event(), set()

    def poll_socket():
        while not done.wait(0.002):
            actors.add(client.get("/v1/keys")["actor"])

    def poll_page():
        while not done.wait(0.002):
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.web_port, timeout=patient(30))) as page:
                page.request("GET", "/")
                with page.getresponse() as answer:
                    assert answer.status == 303

    with ThreadPoolExecutor() as pool, socket.socket(socket.AF_UNIX) as early, socket.socket(socket.AF_UNIX) as silent:
        polls = [pool.submit(poll_socket), pool.submit(poll_page)]
        try:
            wait_for("the old keys are seen", lambda: actors, 30)
            for each in (early, silent):
                each.settimeout(patient(30))
                each.connect(str(node.socket))
            client.request("POST", "/v1/keys/rotate", body={})
            early.sendall(b"GET /v1/keys HTTP/1.1\r\nHost: localhost\r\n\r\n")
            assert early.recv(12) == b"HTTP/1.1 200", "it had connected, and not asked yet"
            wait_for("the new keys are seen", lambda: len(actors) == 2 or polls[0].done(), 30)
            assert silent.recv(1) == b"", "who never asks holds nothing up"
        finally:
            done.set()
            for poll in polls:
                poll.result()
    assert node.stop() == 0 and not node.socket.exists()

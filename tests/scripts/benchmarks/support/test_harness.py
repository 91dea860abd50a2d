"""The benchmarks' HTTP client, against a server that ends its connections, and their CPU clock."""

import os
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

from scripts.benchmarks.support.harness import TimedClient, cpu_seconds, family_cpu_seconds
from scripts.cluster.patience import patient


def test_cpu_time_is_exact() -> None:
    assert time.process_time() - 1e-6 <= cpu_seconds(os.getpid()) <= time.process_time() + 1e-6


def test_a_connection_is_opened_by_the_first_request_and_again_once_the_server_has_ended_it(tmp_path: Path) -> None:
    ended = threading.Event()

    def serve() -> None:
        for number in (1, 2):
            connection, _ = listening.accept()
            with connection:
                for _ in range(number):
                    connection.recv(4096)
                    connection.sendall(f"HTTP/1.1 200 OK\r\ncontent-length: 1\r\n\r\n{number}".encode())
            ended.set()

    wire = TimedClient(tmp_path / "sock")  # nothing listens yet
    with socket.socket(socket.AF_UNIX) as listening:
        listening.bind(str(tmp_path / "sock"))
        listening.listen()
        server = threading.Thread(target=serve, daemon=True)
        server.start()
        answers = [wire.request("GET", "/").body]
        assert ended.wait(patient(20))
        answers += [wire.request("GET", "/").body, wire.request("GET", "/").body]
        wire.close()
        server.join(patient(20))
    assert answers == [b"1", b"2", b"2"]


def test_a_family_has_the_time_of_its_running_and_of_its_ended_children() -> None:
    program = "import time\nwhile time.process_time() < 0.2: pass\nprint(flush=True)\ninput()"

    def children_seconds() -> float:
        return family_cpu_seconds(os.getpid()) - cpu_seconds(os.getpid())

    before = children_seconds()
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        assert child.stdout is not None
        child.stdout.readline()
        assert children_seconds() - before > 0.15
        child.communicate(b"\n")
    assert children_seconds() - before > 0.15

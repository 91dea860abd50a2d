"""An etcd cluster on loopback, for comparison with edit latency: the time from a put until the last member has applied it."""

import base64
import contextlib
import http.client
import json
import os
import select
import shutil
import subprocess
import time
from collections.abc import Iterator

from scripts.benchmarks.support.debian_programs import debian_program
from scripts.benchmarks.support.harness import WAIT_SECONDS, scratch_directory
from scripts.cluster.nodes import wait_for
from scripts.cluster.ports import free_ports

_MARK = base64.b64encode(b"mark").decode()


class Etcd:
    """A client of etcd's JSON gateway. It writes a small marker key with each value and watches only that, to keep notifications cheap."""

    def __init__(self, ports: list[int], stack: contextlib.ExitStack) -> None:
        self._clients = [stack.enter_context(_connection(port)) for port in ports]
        self._watches = []
        self._rounds = 0
        for port in ports:
            watch = stack.enter_context(_connection(port))
            watch.request("POST", "/v3/watch", json.dumps({"create_request": {"key": _MARK}}))
            self._watches.append(watch.getresponse())
            self._watches[-1].readline()
        for _ in ports:  # Open each client's connection.
            self.round(1)

    def round(self, size: int) -> float:
        """Put `size` bytes on the next member in turn, and return the milliseconds until the last member reports the put."""
        self._rounds += 1
        client = self._clients[self._rounds % len(self._clients)]
        value = {"key": base64.b64encode(b"config").decode(), "value": base64.b64encode(os.urandom(size)).decode()}
        body = json.dumps({"success": [{"request_put": value}, {"request_put": {"key": _MARK}}]})
        waiting, began = set(self._watches), time.monotonic_ns()
        client.request("POST", "/v3/kv/txn", body)
        while waiting:
            ready = select.select(waiting, [], [], WAIT_SECONDS)[0]
            if not ready:
                raise AssertionError(f"{len(waiting)} members of etcd told of no put")
            waiting.difference_update(ready)
        ended = time.monotonic_ns()
        revision = json.load(client.getresponse())["header"]["revision"]
        if any(json.loads(watch.readline())["result"]["header"]["revision"] != revision for watch in self._watches):
            raise AssertionError("etcd told of another put")
        return (ended - began) / 1e6


@contextlib.contextmanager
def etcd_cluster(count: int, *, tls: bool) -> Iterator[Etcd]:
    """Start `count` members of the installed etcd, or else of Debian's, with the default settings.

    With `tls`, the traffic between the members is encrypted. That of the clients never is, like the traffic on an agent's local socket.
    """
    program = shutil.which("etcd") or str(debian_program("etcd-server", "etcd"))
    ports = free_ports(2 * count)
    urls = [f"{'https' if tls and index >= count else 'http'}://127.0.0.1:{port}" for index, port in enumerate(ports)]
    with scratch_directory() as directory, contextlib.ExitStack() as stack:
        for n in range(count):
            options = {
                "name": f"e{n}",
                "peer-auto-tls": str(tls).lower(),
                "data-dir": directory / f"e{n}",
                "initial-cluster": ",".join(f"e{m}={urls[count + m]}" for m in range(count)),
                **dict.fromkeys(("listen-client-urls", "advertise-client-urls"), urls[n]),
                **dict.fromkeys(("listen-peer-urls", "initial-advertise-peer-urls"), urls[count + n]),
            }
            command = [program, *(f"--{name}={value}" for name, value in options.items())]
            stack.callback(
                stack.enter_context(subprocess.Popen(command, env={}, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)).kill
            )
        wait_for("etcd is healthy", lambda: all(map(_healthy, ports[:count])), WAIT_SECONDS)
        yield Etcd(ports[:count], stack)


def _connection(port: int) -> contextlib.closing[http.client.HTTPConnection]:
    return contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_SECONDS))


def _healthy(port: int) -> bool:
    with contextlib.suppress(OSError), _connection(port) as connection:
        connection.request("GET", "/health")
        return connection.getresponse().status == 200
    return False

"""An agent whose multipathd sends invalid replies or none: it reports the problem, changes nothing and keeps running."""

import contextlib
import socket
import socketserver
import struct
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from scripts.cluster.nodes import Node, wait_for
from scripts.cluster.patience import patient
from scripts.cluster.sample import LUN_A

pytestmark = pytest.mark.slow
LENGTH = struct.Struct("@N")


class CorruptingProxy(socketserver.ThreadingUnixStreamServer):
    """A proxy between the agent and the simulated daemon that passes each reply through `corrupt(command, answer)`.

    `corrupt` returns the bytes to send, with or without framing, or None to keep the connection open without replying.
    """

    daemon_threads = True
    block_on_close = False

    def __init__(self, path: Path, upstream: Path) -> None:
        super().__init__(str(path), ProxyHandler)
        self.upstream = upstream
        self.corrupt: Callable[[str, bytes], bytes | None] = lambda _, answer: framed(answer)
        self.released = threading.Event()

    def restore(self) -> None:
        """Forward replies unchanged again and release the stalled connections."""
        self.corrupt = lambda _, answer: framed(answer)
        self.released.set()
        self.released = threading.Event()


class ProxyHandler(socketserver.BaseRequestHandler):
    server: CorruptingProxy

    def handle(self) -> None:
        with contextlib.suppress(OSError), self.request.makefile("rb") as reader:
            while head := reader.read(LENGTH.size):
                request = reader.read(LENGTH.unpack(head)[0])
                command = request.rstrip(b"\0").decode()
                answer = self.server.corrupt(command, self._ask(request))
                if answer is None:
                    self.server.released.wait(patient(30))
                    return
                self.request.sendall(answer)
                if answer[: LENGTH.size] != LENGTH.pack(max(0, len(answer) - LENGTH.size)):
                    return

    def _ask(self, request: bytes) -> bytes:
        with socket.socket(socket.AF_UNIX) as upstream:
            upstream.connect(str(self.server.upstream))
            upstream.sendall(LENGTH.pack(len(request)) + request)
            with upstream.makefile("rb") as reader:
                return reader.read(LENGTH.unpack(reader.read(LENGTH.size))[0])


def framed(answer: bytes) -> bytes:
    return LENGTH.pack(len(answer)) + answer


def only(command_begins: str, corrupted: bytes | None) -> Callable[[str, bytes], bytes | None]:
    """Return a function that corrupts only the replies to commands with this prefix."""
    return lambda command, answer: corrupted if command.startswith(command_begins) else framed(answer)


MISBEHAVIOURS: dict[str, tuple[Callable[[str, bytes], bytes | None], set[str]]] = {
    "never replies": (lambda _, __: None, {"timeout"}),
    "never lists its maps": (only("show maps json", None), {"running", "timeout"}),
    "is too busy": (lambda _, __: framed(b"timeout\n\0"), {"timeout"}),
    "refuses": (lambda _, __: framed(b"fail\n\0"), {"running", "unknown"}),
    "has a permission problem": (lambda _, __: framed(b"permission deny: need to be root\n\0"), {"unknown"}),
    "closes immediately": (lambda _, __: b"", {"garbage"}),
    "announces too much": (lambda _, __: LENGTH.pack(2**40) + b"x", {"garbage"}),
    "announces nothing": (lambda _, __: LENGTH.pack(0), {"garbage"}),
    "closes inside its answer": (lambda _, answer: framed(answer)[: LENGTH.size + 3], {"garbage"}),
    "answers binary": (lambda _, __: framed(bytes(range(256)) * 10 + b"\0"), {"garbage"}),
    "answers its help": (lambda _, __: framed(b"multipath-tools v0.9.4 (12/19, 2022)\nCLI commands reference:\n\0"), {"garbage"}),
    "cuts its JSON": (lambda c, a: framed(a[: len(a) // 2] + b"\0") if c == "show maps json" else framed(a), {"garbage"}),
    "has JSON of another kind": (only("show maps json", framed(b'[1, {"maps": 5}]\0')), {"garbage"}),
    "has maps that are none": (only("show maps json", framed(b'{"major_version":0,"maps":[5,null,{"name":[]}]}\0')), {"garbage"}),
    "has JSON without end": (only("show maps json", framed(b"[" * 200_000 + b"\0")), {"garbage"}),
}


@pytest.fixture(scope="module")
def proxied(tmp_path_factory: pytest.TempPathFactory, nodes_in: Any) -> Iterator[tuple[Node, CorruptingProxy]]:
    """A node with one healthy LUN, and the proxy in front of its daemon."""
    directory = tmp_path_factory.mktemp("daemon")
    settings = {"multipath": {"socket": str(directory / "between.sock"), "query_timeout_ms": 300}}
    [node] = nodes_in(directory, settings=settings)
    node.start_host()
    with CorruptingProxy(directory / "between.sock", node.host_socket) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True)
        thread.start()
        node.run("init", "--manage")
        node.start_agent()
        digest = node.ask("GET", "/v1/config").digest
        assert node.ask("POST", "/v1/config/wwids", {"wwid": LUN_A, "options": {"nodes": "n1"}}, if_match=digest).status == 200
        wait_for("the LUN is healthy", lambda: cell(node)["state"] == "healthy", 30)
        wait_for("the node is in sync", lambda: node.get("/v1/apply")["apply"]["state"] == "in-sync", 30)
        yield node, server
        server.released.set()
        assert node.stop() == 0
        assert "Traceback" not in node.log("agent")
        server.shutdown()


def cell(node: Node) -> Any:
    return node.get(f"/v1/luns/{LUN_A}")["nodes"]["n1"]


@pytest.mark.parametrize("way", MISBEHAVIOURS)
def test_a_misbehaving_daemon_is_reported_and_the_node_recovers(proxied: tuple[Node, CorruptingProxy], way: str) -> None:
    node, server = proxied
    corrupt, daemon = MISBEHAVIOURS[way]
    wait_for("all is well before", lambda: cell(node)["state"] == "healthy", 40)
    files = {path: path.read_bytes() for path in node.etc.rglob("*") if path.is_file()}
    process = node.agent
    server.corrupt = corrupt
    with contextlib.ExitStack() as stack:
        stack.callback(server.restore)
        unknown = wait_for("the cell is unknown", lambda: (found := cell(node))["state"] == "unknown" and found, 20)
        wait_for("the node reports the problem", lambda: node.get("/v1/nodes/n1")["daemon"] in daemon, 20)
        status = node.get("/v1/status")
        assert node.run("status").returncode == 0
    assert unknown["reasons"] and all(reason == reason.lower() for reason in unknown["reasons"]), unknown
    assert unknown["paths"]["usable"] == 0 and unknown["redundancy"] == "none"
    assert status["cluster_state"] == "unknown" and status["luns"][0]["state"] == "unknown"
    assert {path: path.read_bytes() for path in node.etc.rglob("*") if path.is_file()} == files
    wait_for("all is well again", lambda: cell(node)["state"] == "healthy", 40)
    assert node.agent is process and process is not None and process.poll() is None, "the same process all along"


def test_an_edit_made_while_the_daemon_is_silent_is_applied_when_it_responds(proxied: tuple[Node, CorruptingProxy]) -> None:
    node, server = proxied
    server.corrupt = lambda _, __: None
    wait_for("the daemon is mute", lambda: cell(node)["state"] == "unknown", 20)
    digest = node.ask("GET", "/v1/config").digest
    assert node.ask("PATCH", f"/v1/config/wwids/{LUN_A}", {"set": {"alias": "late"}}, if_match=digest).status == 200
    with contextlib.ExitStack() as stack:
        stack.callback(server.restore)

        def reports_cause() -> Any:
            apply = node.get("/v1/apply")["apply"]
            return apply["state"] in ("failed", "pending") and [e for e in apply["errors"] if e["code"] == "daemon-timeout"]

        [error] = wait_for("apply reports the cause", reports_cause, 30)
        assert error["hint"] and str(node.directory.parent) in error["message"]
        assert "late" not in (node.etc / "conf.d" / "90-pathmesh.conf").read_text()
    wait_for("it is applied", lambda: "late" in (node.etc / "conf.d" / "90-pathmesh.conf").read_text(), 60)
    wait_for("it is in sync", lambda: node.get("/v1/apply")["apply"]["state"] == "in-sync", 60)


def test_an_unreadable_configuration_is_reported_as_that_and_hides_no_failed_path(proxied):
    node, server = proxied
    server.corrupt = only("show config local", framed(b"defaults {\n\0"))
    device = node.ask_host('show paths raw format "%w %d"').partition(LUN_A)[2].split()[0]

    def status_with_both_faults():
        """A single status is not enough, because any poll or apply can exceed the short query timeout."""
        text = " ".join(node.run("status").stdout.split())
        return "the configuration that multipathd reports cannot be read" in text and "a path has failed" in text and text

    with contextlib.ExitStack() as stack:
        stack.callback(node.ask_host, f"reinstate path {device}")
        stack.callback(server.restore)
        node.run("apply", "--now", check=False)
        node.ask_host(f"fail path {device}")
        wait_for("the failed path is shown", lambda: cell(node)["state"] == "degraded", 30)
        text = wait_for("the status has both faults", status_with_both_faults, 30)
    assert "not set" not in text
    node.run("apply", "--now", check=False)
    wait_for("it is in sync", lambda: node.get("/v1/apply")["apply"]["state"] == "in-sync", 60)

"""Drills with a misbehaving multipathd, and with configurations that stress a host."""

import contextlib
import itertools
import signal
import socketserver
import string
import sys
import threading
from collections import Counter
from collections.abc import Iterator

from scripts.cluster.client import Answer
from scripts.cluster.nodes import Node, wait_for
from scripts.cluster.sample import LUN_A
from scripts.drills.acknowledged_edits import DRILL_WAIT_SECONDS, config_sections, send_edit
from scripts.drills.drill import drill
from scripts.drills.harness import DrillHarness
from scripts.drills.waits import peak_mib, until, wait_for_maps


@contextlib.contextmanager
def _bad_daemon(node: Node, pieces: list[bytes]) -> Iterator[None]:
    """Replace the simulated multipathd with a server that answers each command with `pieces`, one every 0.1 s."""
    stop = threading.Event()

    class Answering(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with contextlib.suppress(OSError):
                while self.request.recv(1024) and not stop.is_set():
                    for piece in pieces:
                        stop.wait(0.1)
                        self.request.sendall(piece)

    node.stop("host", signal.SIGKILL)
    node.host_socket.unlink()
    with socketserver.ThreadingUnixStreamServer(str(node.host_socket), Answering) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            yield
        finally:
            stop.set()
            server.shutdown()
    node.host_socket.unlink()


@drill(34, "a multipathd that hangs or sends garbage is reported, and the agent keeps running", long=True)
def bad_daemon(rig: DrillHarness) -> str:
    [node] = rig.prepare(1)
    node.settings = {"multipath": {"query_timeout_ms": 1000}}
    node.prepare()
    node.start_host()
    rig.create_cluster()
    rig.edits.write(node, LUN_A, alias="first", nodes="n1")
    wait_for_maps(node, "first")

    def wait_for_states(daemon: str, state: str) -> None:
        until(f"the daemon reads {daemon}", lambda: node.get("/v1/nodes/n1")["daemon"] == daemon)
        until(f"the LUN reads {state}", lambda: node.get(f"/v1/luns/{LUN_A}")["nodes"]["n1"]["state"] == state)

    length = (4096).to_bytes(8, sys.byteorder)
    behaviours = {
        "hung": ([], "timeout"),
        "dripping": ([length, *[b"x"] * 4096], "timeout"),
        "random bytes": ([length + rig.random.randbytes(4096)], "garbage"),
        "announces 4 GiB": ([(2**32).to_bytes(8, sys.byteorder)], "garbage"),
    }
    for pieces, expected in behaviours.values():
        with _bad_daemon(node, pieces):
            wait_for_states(expected, "unknown")
            rig.edits.write(node)
        with rig.timed_recovery():
            node.start_host()
            wait_for_states("running", "healthy")
    return ", ".join(f"{behaviour}: {expected}" for behaviour, (_, expected) in behaviours.items()) + "; the LUN was shown as unknown"


def _write_lun_file(node: Node, wwids: list[str], paths: int) -> None:
    names = map("".join, itertools.product(string.ascii_lowercase, repeat=3))
    lines = []
    for number, wwid in enumerate(wwids):
        lines += ["[[lun]]", f'wwid = "{wwid}"', 'vendor = "PURE"', 'product = "FlashArray"', f"size_bytes = {2**36}"]
        for path in range(paths):
            lines += ["[[lun.path]]", f'dev = "sd{next(names)}"', f'hcil = "{path}:0:0:{number}"']
            lines += [f'host_wwpn = "0x2100000e1e0001{path:02x}"', f'target_wwpn = "0x50014380242b{path:02x}01"']
    node.luns.write_text("\n".join(lines) + "\n")


@drill(
    39,
    "1,000 LUNs of 8 paths and 4,000 sections work; 4,200 are refused",
    how="one of three nodes has the paths; each section counts as an edit",
    long=True,
)
def many_luns(rig: DrillHarness) -> str:
    n1, n2, n3 = nodes = rig.prepare(3)
    wwids = [f"36001405e{number:024x}" for number in range(4200)]
    for node in nodes:
        node.settings = {"multipath": {"poll_interval_ms": 10_000, "query_timeout_ms": 60_000}}
        node.prepare()
    _write_lun_file(n1, wwids[:1000], 8)
    n1.start_host()
    rig.create_cluster("editor", "editor")

    def configure(count: int, status: int) -> Answer:
        wanted = rig.edits.acknowledged | {wwid: {"comment": "one of many"} for wwid in wwids[:count]}
        response = send_edit(
            n2, "PUT", "/v1/config", "".join(f"wwid: {wwid}\n\tcomment {options['comment']}\n\n" for wwid, options in wanted.items())
        )
        assert response.status // 100 == status // 100, f"{count} sections: {response.body[:300]!r}"
        if response.status == 200:
            rig.edits.acknowledged = wanted
        return response

    configure(1000, 200)
    wait_for("a peer sees the maps", lambda: n3.get("/v1/nodes/n1")["cells"].get("healthy", 0) >= 1000, 3 * DRILL_WAIT_SECONDS, 1)
    configure(4000, 200)
    code = configure(4200, 400).json["code"]
    rig.wait_converged()
    return f"a peer saw all maps healthy; 4,200: {code}; at most {max(map(peak_mib, nodes))} MiB an agent"


@drill(40, "quotes, newlines, braces and NUL in values cannot break a host's files")
def odd_values(rig: DrillHarness) -> str:
    [node] = rig.start()
    node.start_host()
    values = ('odd" stray "', "odd\nstray yes", "odd } stray {", "odd\0stray", "odd # stray", "odd\\ stray")
    statuses = Counter(
        rig.edits.try_write(node, **{option: value}).status for option in ("alias", "path-selector", "comment") for value in values
    )
    assert max(statuses) < 500, statuses
    rig.edits.write(node, LUN_A, alias="plain")
    wait_for_maps(node, "plain")
    for line in (node.etc / "conf.d" / "90-pathmesh.conf").read_text().splitlines():
        assert "stray" not in line or line.lstrip().startswith("#"), line
    before, file = config_sections(node), rig.directory / "exported.cfg"
    file.write_text(node.run("config", "export").stdout)
    node.run("config", "apply", str(file))
    assert config_sections(node) == before, "export and apply changed something"
    return f"{statuses.total() - statuses[200]} refused, {statuses[200]} accepted but not rendered; export and apply round-tripped"

"""A guest that boots from a LUN loses all paths to it. It must report that itself, with and without caches, and then recover."""

import json
import time

import pytest

from scripts.cluster.nodes import wait_for
from scripts.cluster.patience import patient
from scripts.hostlab import image, initramfs
from scripts.hostlab.booting.host import MEMORY_MIB, image_in
from scripts.hostlab.booting.lab import BootingLab
from scripts.hostlab.image import RELEASES
from scripts.hostlab.san import lun
from tests.support.certificates import certificate_with_key

REPORT_SECONDS = 20
RECOVERY_SECONDS = 180
ROOT_LUN = lun(255)
MULTIPATH_FILES = {"etc/multipath.conf": "defaults {\n  no_path_retry queue\n}\n", "etc/multipath/wwids": f"/{ROOT_LUN}/\n"}
SHELL_PORT = 7790
# The lab's own server needs the root file system. This shell uses only copies in memory, which keep no page of the agent cached.
START_SHELL = f"""set -e
mkdir /run/rescue
mount -t tmpfs none /run/rescue
cd /run/rescue
install -D "$(command -v busybox)" bin/busybox
ldd bin/busybox | tr -s ' \\t' '\\n' | grep ^/ | xargs -I FILE install -D FILE .FILE
chroot . /bin/busybox --install /bin
for tree in dev proc sys; do mkdir $tree; mount --rbind /$tree $tree; done
systemd-run --setenv PATH=/bin chroot /run/rescue nc -ll -p {SHELL_PORT} -e sh
"""
RECEIVER = """
import http.server, ssl

class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        with open("/run/alerts", "ab") as alerts:
            alerts.write(self.rfile.read(int(self.headers["Content-Length"])) + b"\\n")
        self.send_response(204)
        self.end_headers()

context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("/run/certificate")
server = http.server.HTTPServer(("10.91.0.2", 8443), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""
ALERT_SETTINGS = '\n[alerts]\nwebhook = "/etc/pathmesh/webhook"\ngather_seconds = 1\ngrace_seconds = 5\n'
DROP_CACHES = "echo 3 > /proc/sys/vm/drop_caches"
# The kernel reports an error when it has reclaimed all that it can.
RECLAIM = f"test -e /sys/fs/cgroup/memory.reclaim; echo {MEMORY_MIB}M > /sys/fs/cgroup/memory.reclaim || true; {DROP_CACHES}"
SITUATIONS = {"reclaimed memory": RECLAIM, "dropped caches": DROP_CACHES, "warm caches": "true"}


class BootLunLab(BootingLab):
    """The root file system of the first guest is on a map that queues."""

    def _boot(self, guest, *, multipathd):
        if guest.number > 1:
            super()._boot(guest, multipathd=multipathd)
            return
        early = self.directory / "initramfs"
        initramfs.with_files(image.image(self._release).initramfs, MULTIPATH_FILES, early)
        guest.boot(image_in(self.directory), memory_mib=MEMORY_MIB, root=f"/dev/mapper/{ROOT_LUN}", early=early)


def run_without_disk(host, script):
    with host.guest.network.connect("10.91.0.1", SHELL_PORT) as shell:
        shell.settimeout(patient(120))
        shell.sendall(f"(set -e; {script}) 2>&1; echo status $?; exit\n".encode())
        with shell.makefile() as answer:
            output = answer.read()
    assert output.endswith("status 0\n"), output
    return output


def set_root_paths(host, state):
    run_without_disk(host, f"for model in $(grep -l ROOT /sys/block/*/device/model); do echo {state} > ${{model%model}}state; done")


def replace_in_settings(host, old, new):
    file = "/etc/pathmesh/pathmesh.toml"
    host.guest.write(file, host.guest.read(file).replace(old, new))


def start_receiver(host, peer):
    """Give only `host` a destination. It needs a secret file, a name lookup and a certificate authority."""
    certificate = certificate_with_key().decode()
    peer.guest.write("/run/certificate", certificate)
    peer.guest.write("/run/receiver.py", RECEIVER)
    peer.guest.run("touch /run/alerts; systemd-run python3 /run/receiver.py")
    host.guest.write("/usr/lib/ssl/cert.pem", certificate)
    host.guest.write("/etc/pathmesh/webhook", "https://receiver:8443/\n")
    host.guest.run("chmod 600 /etc/pathmesh/webhook; echo 10.91.0.2 receiver >> /etc/hosts")
    replace_in_settings(host, "\n[alerts]\n", ALERT_SETTINGS)


def alerts(peer):
    return [json.loads(line) for line in peer.guest.read("/run/alerts").splitlines()]


def root_cell(peer):
    return peer.lun(ROOT_LUN)["nodes"]["n1"]


def has_root_error(document):
    return any(problem["severity"] == "error" and ROOT_LUN in problem["ids"] for problem in document["problems"])


def wait_until_sound(peer):
    def is_sound():
        cell = root_cell(peer)
        is_learned = cell["state"] == "healthy" and cell["paths"]["expected"] == 2 and cell["queueing"] == "on"
        has_errors = any(problem["severity"] == "error" for problem in peer.get("/v1/status")["problems"])
        return is_learned and not has_errors and all(alert["severity"] != "error" for alert in alerts(peer)[-1:])

    wait_for("the root LUN is sound", is_sound, RECOVERY_SECONDS, 1)


def check_outage(host, peer, situation):
    wait_until_sound(peer)
    earlier = len(alerts(peer))
    run_without_disk(host, f"sync; {SITUATIONS[situation]}")
    began = time.monotonic()
    set_root_paths(host, "offline")
    try:
        # Without I/O, the host itself notices the loss only at multipathd's next check, up to 20 s later.
        run_without_disk(host, f"dd if=/dev/mapper/{ROOT_LUN} of=/dev/null bs=4096 count=1 iflag=direct > /dev/null 2>&1 &")
        wait_for("the peer shows the error", lambda: has_root_error(peer.get("/v1/status")), REPORT_SECONDS, 0.5)
        shown = time.monotonic() - began
        wait_for("the alert arrives", lambda: any(map(has_root_error, alerts(peer)[earlier:])), REPORT_SECONDS, 0.5)
        alerted = time.monotonic() - began
        if SITUATIONS[situation] == RECLAIM:
            # This problem takes 30 s to appear, so the agent has outlived several polls of each kind.
            wait_for("the hanging disk is reported", lambda: "disk-hangs" in str(peer.get("/v1/status")), 90, 1)
            assert root_cell(peer)["state"] == "failed"
    finally:
        set_root_paths(host, "running")
    restored = time.monotonic()
    wait_until_sound(peer)
    print(f"{situation}: shown after {shown:.1f} s, alert after {alerted:.1f} s, sound after {time.monotonic() - restored:.1f} s")


def check_all_situations(host, peer, apply_state):
    """Use a new agent for each outage. An earlier outage would have loaded its code."""
    for situation in SITUATIONS:
        host.start_agent()
        wait_for("the host is settled", lambda: (host.apply() or {}).get("state") == apply_state, 90, 1)
        # The scan of the users has more to do once it knows of the mount.
        wait_for("the mount is seen", lambda: "mount:/" in str(host.get("/v1/dump?sections=maps")), 90, 1)
        print(apply_state, end=", ")
        check_outage(host, peer, situation)
        assert host.guest.run("systemctl show --value --property NRestarts pathmesh").out == "0\n"
        host.stop_agent()


@pytest.mark.nightly
@pytest.mark.parametrize("release", RELEASES)
def test_the_loss_of_the_boot_lun_is_reported_and_survived(booting):
    with booting("n1", "n2", kind=BootLunLab) as lab:
        host, peer = lab.hosts
        for name, text in MULTIPATH_FILES.items():
            host.guest.write(f"/{name}", text)
        host.reconfigure()
        host.guest.run(START_SHELL)
        peer.run("init", "--cluster", "san", "--monitor", "--address", "10.91.0.2", "--start", seconds=180)
        peer.run("defaults", "set", "learn-window=0", "no-path-retry=queue")
        host.run("join", "-", "--monitor", "--address", "10.91.0.1", stdin=peer.run("token", "create").out, seconds=180)
        start_receiver(host, peer)
        replace_in_settings(host, "\n[multipath]\n", "\n[multipath]\nflap_failures = 100\n")  # the same paths fail in every situation
        check_all_situations(host, peer, "monitor")
        replace_in_settings(host, 'mode = "monitor"', 'mode = "manage"')
        peer.run("lun", "add", ROOT_LUN)
        check_all_situations(host, peer, "in-sync")
        assert host.drop_ins()

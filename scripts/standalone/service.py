"""The checks of the archive's agent under its unit, in a minimal Debian 13 without Python, with the manual's own commands."""

import contextlib
import json
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from scripts.cluster.nodes import wait_for
from scripts.debian.build import CONFFILE, TRIXIE
from scripts.debian.cluster import PEERS, PackagedCluster
from scripts.debian.manual_steps import CLONE, follow
from scripts.debian.root import DebianRoot, booted, bootstrap_root
from scripts.hostlab.cache import TREE, require_tools, run
from scripts.hostlab.packages import Archive
from scripts.manual.real_hosts import INSTALL_ARCHIVE, REMOVE_ARCHIVE, UPGRADE_ARCHIVE
from scripts.standalone import receivers
from scripts.standalone.outputs import Outputs
from scripts.standalone.steps import expect, expect_in, run_steps

_OLDER = "pathmesh-0.0-older"
_ALERTS = f"""
[alerts]
mail_to = ["root"]
smtp = "127.0.0.1:{receivers.MAIL_PORT}"
smtp_tls = "tls"
webhook = "https://127.0.0.1:{receivers.WEB_PORT}/webhook"
notify = "/etc/pathmesh/notify"
program = "/etc/pathmesh/alert"
"""
_ALERT_PROGRAM = "#!/bin/sh\ncat /proc/$$/environ /proc/$$/maps > /run/pathmesh/alert\n"


def check(outputs: Outputs) -> None:
    """Run all checks. Needs root. Raises LabError."""
    require_tools(["perl", "unshare", "nsenter", "mount", "tar"], "checking the archive")
    with tempfile.TemporaryDirectory(prefix="pathmesh-service-") as directory:
        work = Path(directory)
        Archive(work / "archive").unpack(["mmdebstrap"], work / "tools")
        bootstrap_root(TRIXIE.name, work / "tools/usr/bin/mmdebstrap", work / "root")
        with booted(work / "root") as root:
            ServiceTest(root, outputs, work).run()


class ServiceTest:
    """The steps. Each starts from the state that the previous one left."""

    def __init__(self, root: DebianRoot, outputs: Outputs, work: Path) -> None:
        self._root, self._sh, self._outputs, self._work = root, root.sh, outputs, work
        self._cluster = PackagedCluster(root)
        self._copy = root.path / CLONE / outputs.archive.name

    def run(self) -> None:
        steps = [self._install, self._cluster_of_three, self._groups_from_the_name_service, self._all_kinds_of_alerts]
        run_steps("archive", [*steps, self._upgrade, self._remove])

    def _install(self) -> None:
        """Install the same build under the name of an older one."""
        self._root.apt("install passwd libnss-extrausers")
        self._sh(f"mkdir /{CLONE}; ! command -v python3")
        run("tar", "-xzf", self._outputs.archive, "--one-top-level=" + _OLDER, "--strip-components=1", cwd=self._work)
        run("tar", "-c", "--use-compress-program=gzip -1", "-f", self._copy, _OLDER, cwd=self._work)
        follow(self._root, INSTALL_ARCHIVE)
        self._sh("systemd-analyze verify --man=no pathmesh.service")

    def _cluster_of_three(self) -> None:
        self._cluster.create()
        expect("the maps", self._cluster.map_names(), {"vm-a", "vm-b"})
        self._sh("pathmesh status; pathmesh dump; pathmesh metrics; pathmesh backup /srv/backup; pathmesh incidents")
        self._sh("""test -s "$(pathmesh explain path-failed | sed -n 's/^Manual: *//p')" """)

    def _groups_from_the_name_service(self) -> None:
        """Let a user write whose name and group only a module of the host's name service knows."""
        change = "setpriv --reuid=5000 --regid=5001 --groups=pathmesh pathmesh lun set vm-b no-path-retry=5"
        self._sh(f"groupdel pathmesh-admin; ! {change}")
        self._sh(f"""
            echo 'writer:x:5000:5001::/:/bin/sh' > /var/lib/extrausers/passwd; echo 'pathmesh-admin:x:5001:' > /var/lib/extrausers/group
            sed -i -E 's/^(passwd|group):.*/& extrausers/' /etc/nsswitch.conf; systemctl restart pathmesh; {change}
        """)
        expect_in(self._sh("pathmesh config history"), "writer")

    def _all_kinds_of_alerts(self) -> None:
        etc = self._root.path / "etc"
        for name, text, mode in (("notify", f"jsons://127.0.0.1:{receivers.WEB_PORT}/chat\n", 0o600), ("alert", _ALERT_PROGRAM, 0o700)):
            (etc / "pathmesh" / name).write_text(text)
            (etc / "pathmesh" / name).chmod(mode)
        settings = (self._root.path / CONFFILE).read_text()
        (self._root.path / CONFFILE).write_text(settings + _ALERTS)
        with self._receivers():
            self._sh("pathmesh settings check; systemctl restart pathmesh")
            results = json.loads(self._sh("pathmesh alerts test --json || true"))["destinations"]
            expect("without a trusted certificate", [result["destination"] for result in results if result["sent"]], ["program"])
            # Only RHEL has this file, so no library of this root would find it.
            bundle = etc / "pki/ca-trust/extracted/pem/tls-ca-bundle.pem"
            bundle.parent.mkdir(parents=True)
            shutil.copy(self._work / receivers.CERTIFICATE, bundle)
            self._sh("pathmesh alerts test")
        expect("the receivers", set((self._work / receivers.LOG).read_text().split()), {"mail", "/webhook", "/chat"})
        seen = self._sh("tr '\\0' '\\n' < /run/pathmesh/alert")
        expect_in(seen, "LC_ALL=C", "libc.so")
        expect("the program sees the build", [line for line in seen.splitlines() if "/opt/" in line or "SSL" in line], [])
        (self._root.path / CONFFILE).write_text(settings)

    @contextlib.contextmanager
    def _receivers(self) -> Iterator[None]:
        command = ["nsenter", f"--target={self._root.pid}", "--net", sys.executable, "-m", receivers.__name__, self._work]
        with subprocess.Popen(command, cwd=TREE, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
            try:
                wait_for("the receivers listen", (self._work / receivers.LOG).exists, 120)
                yield
            finally:
                process.kill()

    def _upgrade(self) -> None:
        files = f"find /opt/{_OLDER} -type f -printf '%p %i %C@\\n' | sort | sha256sum"
        before, state = self._sh(files), self._cluster.state()
        unpack = next(step.command for step in INSTALL_ARCHIVE.steps() if step.command.startswith("tar -x"))
        self._sh(f"cd /{CLONE}; ! {unpack} 2> /dev/null")
        shutil.copy(self._outputs.archive, self._copy)
        follow(self._root, INSTALL_ARCHIVE)
        expect("the files of the running agent", self._sh(files), before)
        expect_in(self._program(), _OLDER)
        follow(self._root, UPGRADE_ARCHIVE)
        expect("the older build still runs", _OLDER in self._program(), False)
        self._sh(f"systemctl restart {PEERS}")
        self._cluster.wait_in_sync()
        expect("the state", self._cluster.state(), state)
        self._cluster.change()

    def _program(self) -> str:
        return self._sh("readlink /proc/$(systemctl show --value --property=MainPID pathmesh)/exe")

    def _remove(self) -> None:
        files = "find /etc/multipath -type f -exec sha256sum {} + | sort"
        self._sh(f"systemctl stop {PEERS}")
        before = self._sh(files)
        follow(self._root, REMOVE_ARCHIVE)
        expect("/etc/multipath", self._sh(files), before)
        left = self._sh("find /etc /opt /usr /var -name '*pathmesh*' ! -path '/etc/multipath/*' ! -path '/etc/may-run/*'")
        expect("what is left", left, "")

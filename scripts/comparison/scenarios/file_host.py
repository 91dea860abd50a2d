"""A host made of files, on which the real `pathmesh audit --local --strict` runs.

It starts sound: /srv/data is mounted from the map `data` on two iSCSI sessions.
"""

import asyncio
import contextlib
import shutil
import time
from collections.abc import Iterator
from pathlib import Path
from subprocess import CompletedProcess
from typing import Any
from unittest.mock import patch

from scripts.comparison.helpers import MissingHelper, helper
from scripts.comparison.recording import Recorder

WWID = "36001405000000000000000000000000a"
AUDIT = "audit --local --strict"
_FSTAB_GENERATOR = Path("/usr/lib/systemd/system-generators/systemd-fstab-generator")
_DISKS = {1: "sda", 2: "sdb"}
"""The disk of each session."""
_YEARS = 10 * 365 * 86_400
"""How far the virtual clock is set back, so that the host has booted before its files were written."""


def _lun_file() -> str:
    text = f'[[lun]]\nwwid = "{WWID}"\nvendor = "LIO"\nproduct = "disk"\nsize_bytes = 67108864\n'
    for number, disk in _DISKS.items():
        text += f'[[lun.path]]\ndev = "{disk}"\nhcil = "{number}:0:0:0"\nhost_adapter = "127.0.0.{number}"\n'
        text += f'target_wwnn = "iqn.2001-05.com.example:a"\nportal = "10.0.{number}.10:3260"\n'
    return text


class FileHost:
    """The tests' host, as `files`, with a simulated multipathd that has started before any change of the files."""

    def __init__(self, recorder: Recorder, loop: asyncio.AbstractEventLoop, files: Any, settings_file: Path) -> None:
        self.files, self.loop = files, loop
        self._recorder, self._settings_file = recorder, settings_file

    def audit(self, step: str, *, brief: bool = False) -> None:
        """Record the audit as a new step. `brief` leaves out TSV and the verbose text."""
        self._recorder.begin(step)
        for options in ("--json", "") if brief else ("--json", "", "-v", "-o tsv"):
            self._recorder.command(self._run, f"{AUDIT} {options}".strip())

    def _run(self, *words: str) -> CompletedProcess[str]:
        with patch("asyncio.run", self.loop.run_until_complete):
            result = helper("runner")().invoke(helper("root"), ["--config", str(self._settings_file), *words], catch_exceptions=False)
        return CompletedProcess(words, result.exit_code, result.stdout, result.stderr)


@contextlib.contextmanager
def file_host(recorder: Recorder) -> Iterator[FileHost]:
    """Yield a new sound host. Raises MissingHelper."""
    if not _FSTAB_GENERATOR.exists():  # both trees would agree that no mount returns
        raise MissingHelper(f"{_FSTAB_GENERATOR} is missing. Install systemd, which need not run")
    directory = recorder.directory / "n1"
    root, daemon_socket, luns = directory / "multipathd.sock.host", directory / "daemon.sock", directory / "luns.toml"
    etc = root / "etc/multipath"
    settings = helper("make_settings")(directory, multipath={"etc_dir": etc})
    files = helper("LayerHost")(root)
    files.mount({"/srv/data": "dm-0"})
    files.change({"etc/fstab": "/dev/mapper/data /srv/data ext4 _netdev 0 0"})
    shutil.rmtree(root / "sys/block/dm-9")  # a second LUN, which the simulated multipathd does not have
    shutil.rmtree(root / "sys/block/sdc")
    for number, disk in _DISKS.items():
        # The tests' readers do not need the path's device, but a poll does.
        device = Path(f"sys/devices/platform/host{number}/session{number}/target{number}:0:0/{number}:0:0:0")
        files.change({f"sys/block/{disk}/device": device, f"sys/block/{disk}/dev": f"8:{16 * (number - 1)}"})
        # The audit would ask this machine's kernel about any address but a loopback one.
        files.change({f"sys/class/iscsi_host/host{number}/ipaddress": f"127.0.0.{number}"})
    luns.write_text(_lun_file())
    # The simulator writes a host's files beside its socket. Through a link, it leaves those of this host alone.
    (directory / "multipathd.sock").symlink_to(daemon_socket)
    (directory / "multipathd.sock.sys").symlink_to(root / "sys")  # where earlier releases look for it
    with helper("virtual_loop")() as loop:
        clock = time.time
        daemon = loop.create_task(helper("serve_simulated_host")(str(daemon_socket), etc, luns, directory / "multipathd"))
        try:
            loop.run_until_complete(asyncio.sleep(1))
            with patch("time.time", lambda: clock() - _YEARS):
                yield FileHost(recorder, loop, files, settings.source)
        finally:
            daemon.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                loop.run_until_complete(daemon)
    shutil.rmtree(directory)

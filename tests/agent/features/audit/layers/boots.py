"""Past boots and iSCSI logins of a host."""

import os

from agent.features.audit.facts import layers as layer_readers
from apply.volumes.boot.last_boot import LastBoot
from apply.volumes.boot.unit_runs import Run
from tests.agent.features.audit.layers.file_times import moment_after_changes

LOGIN, MOUNT, DEVICE = "open-iscsi.service", "srv-data.mount", "dev-mapper-data.device"
FAILED = Run("failed", tried=17, began=17.1, ended=19, main_began=17.05, main_status=19)


def boot(host, monkeypatch, runs, seconds=30, **more):
    """Pretend that the host has booted with its present files. Those that `host.change` writes afterwards are newer."""
    last = LastBoot(host.root, moment_after_changes(host.root), seconds, True, runs, **more)

    async def read_last_boot(root, tools):
        return last

    monkeypatch.setattr(layer_readers, "read_last_boot", read_last_boot)
    return last


def log_in_at(host, last, *uptimes):
    for number, uptime in enumerate(uptimes, start=1):
        os.utime(host.root / f"sys/class/iscsi_session/session{number}", (0, last.started + uptime))

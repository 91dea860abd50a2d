"""The rule that only the socket gives tasks access to this machine. Nothing here connects to a socket."""

from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from agent.base.settings.schema import MultipathSettings, NodeSettings, Settings
from agent.host.access import HostAccess
from apply.host.scsi.simulated import SimulatedScsiDevices


@pytest.mark.parametrize("tools", ["auto", "off"])
def test_no_setting_gives_a_simulated_host_the_disks_of_this_machine(tmp_path: Path, tools: Any) -> None:
    settings = Settings(node=NodeSettings(state_dir=tmp_path), multipath=MultipathSettings(socket=f"{tmp_path}/sock", storage_tools=tools))
    host = HostAccess("n1", settings, Mock()).task_host
    assert isinstance(host.devices, SimulatedScsiDevices) and host.programs is None and host.root.is_relative_to(tmp_path)

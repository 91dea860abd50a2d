"""The ports of a host."""

from pathlib import Path

import pytest

from agent.host.hba_ports import host_ports
from store.errors import UsageError


def test_all_ports_are_reported_or_none(tmp_path: Path) -> None:
    host = tmp_path / "n1.host/sys/class/fc_host/host3"
    host.mkdir(parents=True)
    with pytest.raises(UsageError, match="host3/port_name"):
        host_ports(tmp_path / "n1.host")
    (host / "port_name").write_text("0x2100000e1e000101\n")
    assert host_ports(tmp_path / "n1.host") == {"0x2100000e1e000101"}


def test_the_real_host_has_its_addresses() -> None:
    assert "127.0.0.1" in host_ports(None)

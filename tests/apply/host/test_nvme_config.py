"""The paths and the host's names in nvme-cli's files."""

import json

import pytest

from apply.host.nvme_config import StoredHost, default_host, stored_controllers


def write(root, hosts, **files):
    (root / "etc/nvme").mkdir(parents=True)
    for name, text in {"config.json": json.dumps(hosts), **files}.items():
        (root / "etc/nvme" / name).write_text(text)


@pytest.mark.parametrize(
    ("port", "path"),
    [
        ({"transport": "tcp", "traddr": "10.0.0.10"}, "nvme:tcp:->10.0.0.10:4420"),
        ({"transport": "tcp", "traddr": "10.0.0.10", "trsvcid": "4421"}, "nvme:tcp:->10.0.0.10:4421"),
        ({"transport": "fc", "traddr": "nn-0x1:pn-0x2", "host_traddr": "nn-0x3:pn-0x4"}, "nvme:fc:nn-0x3:pn-0x4>nn-0x1:pn-0x2"),
    ],
)
def test_an_entry_has_the_identity_that_its_controller_gets(tmp_path, port, path):
    write(tmp_path, [{"subsystems": [{"ports": [port]}]}])
    assert [entry.path for entry in stored_controllers(tmp_path)] == [path]


@pytest.mark.parametrize(
    ("hosts", "files", "expected"),
    [
        ([{"hostnqn": "nqn.a", "hostid": "1"}], {"hostnqn": "nqn.b", "hostid": "2"}, StoredHost("nqn.a", "1")),
        ([{"hostid": "1"}], {"hostnqn": "nqn.b", "hostid": "2"}, StoredHost("nqn.b", "2")),
        ([], {"hostnqn": "nqn.b:uuid:3"}, StoredHost("nqn.b:uuid:3", "3")),
        ([], {"hostid": "2"}, StoredHost("nqn.2014-08.org.nvmexpress:uuid:2", "2")),
    ],
)
def test_the_first_named_host_comes_before_the_files_and_each_name_can_follow_from_the_other(tmp_path, hosts, files, expected):
    write(tmp_path, hosts, **files)
    assert default_host(tmp_path) == expected

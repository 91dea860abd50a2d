"""The maps that would not return under their names after a reboot, their users, and their queueing time."""

import pytest

from apply.cells.audit.boot import NOT_ALLOWED, RENAMED, UNLIMITED
from apply.files.host_paths import HostPaths
from apply.reconcile.maps.persistence import has_users, map_obstacles, queue_seconds
from apply.volumes.inventory.reader import Inventory
from tests.apply.reconcile.maps.fake_daemon import QUEUES, make_map, make_snapshot
from tests.apply.reconcile.restartable_host import A
from tests.apply.volumes.disk_host import DiskHost


def obstacles(root, *, name=A, allowed=f"/{A}/\n", text=""):
    paths = HostPaths(root / "multipath", root / "state")
    paths.conf_dir.mkdir(parents=True)
    paths.wwids.write_text(allowed)
    paths.main_conf.write_text(text)
    return map_obstacles(make_snapshot(make_map(name=name)), paths)


@pytest.mark.parametrize(("fields", "expected"), [({}, {}), ({"allowed": ""}, {A: NOT_ALLOWED}), ({"name": "db"}, {A: RENAMED})])
def test_a_map_returns_only_with_its_line_and_a_name_from_the_files(tmp_path, fields, expected):
    assert obstacles(tmp_path, **fields) == expected


def test_there_is_no_verdict_if_the_drop_ins_are_in_another_directory(tmp_path):
    with pytest.raises(OSError, match="config_dir"):
        obstacles(tmp_path, text=f'defaults {{\nconfig_dir "{tmp_path}/other"\n}}\n')


@pytest.mark.parametrize("mounted", [(), ("253:0",)])
def test_a_mount_is_a_user_of_a_map(tmp_path, mounted):
    host = DiskHost(tmp_path)
    host.add_map("")
    host.mount(*mounted)
    inventory = Inventory(tmp_path)
    assert has_users(inventory, inventory.device("dm-0")) is bool(mounted)


@pytest.mark.parametrize(
    ("queueing", "features", "seconds"), [("off", "0", 0), ("on", QUEUES, UNLIMITED), ("12 chk", QUEUES, 60), ("12 sec", QUEUES, None)]
)
def test_the_queueing_time_of_a_map(queueing, features, seconds):
    live = make_snapshot(make_map(queueing=queueing, features=features), config="defaults {\npolling_interval 5\n}\n")
    assert queue_seconds(live) == {A: seconds}

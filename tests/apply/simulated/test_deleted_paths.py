"""The queueing of a map in use whose path devices are deleted and return, as it was measured on the real multipathd."""

import pytest

from tests.apply.simulated.harness import make_lun

WWID = "3600a"
QUEUES = "1 queue_if_no_path"


def own_section(options):
    return f"multipaths {{\nmultipath {{\nwwid {WWID}\n{options}\n}}\n}}\n"


def plug(host, state="ready"):
    host.luns[0]["path"] = [{"dev": "sda", "hcil": "0:0:0:1", "state": state}]
    host.save_luns()


@pytest.fixture(params=["0.9.4", "0.11.1"])
def used(host, request):
    """A host whose map is in use, and has 5 retries in its own section."""
    host.release = request.param
    host.write_luns(make_lun(WWID, "sda", "sdb", open=True))
    host.allow([WWID])
    host.conf(own_section("no_path_retry 5"))
    return host.start()


def test_flush_on_last_del_ends_the_queueing_until_a_path_returns(used):
    used.conf("defaults {\nflush_on_last_del yes\n}\n", "conf.d/60.conf")
    used.reconfigure()
    used.unplug("sda")
    assert used.maps("%Q|%f") == [f"5 chk|{QUEUES}"]
    used.unplug("sdb")
    assert used.maps("%Q|%f") == ["off|0"]
    plug(used)
    assert used.maps("%Q|%f") == [f"5 chk|{QUEUES}"]


def test_a_later_section_turns_flush_on_last_del_off(used):
    used.conf(own_section("flush_on_last_del yes"), "conf.d/60.conf")
    used.conf(own_section("flush_on_last_del no"), "conf.d/zz.conf")
    used.reconfigure()
    used.unplug("sda", "sdb")
    assert used.maps("%Q|%f") == [f"26 sec|{QUEUES}"]


def test_a_reconfigure_leaves_a_map_without_devices_queueing_without_a_timer(used):
    used.unplug("sda", "sdb")
    used.conf(own_section("no_path_retry fail\nflush_on_last_del yes"))
    used.reconfigure()
    used.now += 600
    assert used.maps("%Q|%f") == [f"-|{QUEUES}"]


@pytest.mark.parametrize(
    ("defaults", "state", "queueing"),
    [
        ("", "ready", "-|0"),
        ("no_path_retry fail", "faulty", "off|0"),
        ("no_path_retry 2", "ready", f"2 chk|{QUEUES}"),
        ("no_path_retry 2", "faulty", f"11 sec|{QUEUES}"),
    ],
)
def test_such_a_map_lacks_its_own_section_from_the_return_of_a_path_until_the_next_reconfigure(used, defaults, state, queueing):
    used.unplug("sda", "sdb")
    used.conf(f"defaults {{\n{defaults}\n}}\n", "conf.d/60.conf")
    used.reconfigure()
    plug(used, state)
    assert used.maps("%Q|%f") == [queueing]
    used.set_path("sda", state="ready")
    used.reconfigure()
    assert used.maps("%Q|%f") == [f"5 chk|{QUEUES}"]

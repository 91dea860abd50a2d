"""The side effects of `reconfigure` on maps that no file changed, as they were measured on the real multipathd."""

from typing import Any

import pytest

from tests.apply.simulated.harness import make_lun

WWID = "3600a"
LARGER, SMALLER = 96 << 20, 32 << 20


@pytest.fixture
def started(host: Any) -> Any:
    """A host with one map that has 5 retries, on an array whose default is to queue indefinitely."""
    host.release = "0.11.1"
    host.write_luns(make_lun(WWID, "sda", "sdb"))
    host.allow([WWID])
    host.conf(f"defaults {{\nno_path_retry queue\n}}\nmultipaths {{\nmultipath {{\nwwid {WWID}\nalias data\nno_path_retry 5\n}}\n}}\n")
    return host.start()


def test_an_unused_map_whose_paths_differ_in_size_is_removed_until_it_is_added(started: Any) -> None:
    started.set_path("sda", size_bytes=LARGER)
    assert started.ask("resize map data") == "fail\n"
    started.reconfigure()
    assert (started.maps(), started.ask(f"add map {WWID}")) == ([], "fail\n")
    started.set_path("sdb", size_bytes=LARGER)
    assert started.maps() == []
    assert started.ask(f"add map {WWID}") == "ok\n"
    assert started.maps("%n %S %Q") == ["data 96M 5 chk"]


def test_a_used_map_whose_paths_differ_in_size_loses_its_own_settings(started: Any) -> None:
    started.luns[0]["open"] = True
    started.set_path("sda", size_bytes=LARGER)
    started.reconfigure()
    assert started.maps("%S %Q %f") == ["64M - 0"]
    started.set_path("sdb", size_bytes=LARGER)
    assert started.ask("resize map data") == "ok\n"
    assert started.maps("%S %Q") == ["96M on"]
    started.reconfigure()
    assert started.maps("%S %Q") == ["96M 5 chk"]


@pytest.mark.parametrize(("first", "second", "size"), [(SMALLER, SMALLER, "32M"), (0, 0, "64M"), (0, LARGER, "96M")])
def test_a_map_gets_the_size_of_its_paths_unless_that_is_zero(started: Any, first: int, second: int, size: str) -> None:
    started.set_path("sda", size_bytes=first)
    started.set_path("sdb", size_bytes=second)
    started.reconfigure()
    assert started.maps("%S") == [size]


def test_a_new_path_of_another_size_is_left_out_until_it_is_added(started: Any) -> None:
    started.luns[0]["path"].append({"dev": "sdc", "hcil": "2:0:0:1", "size_bytes": LARGER})
    started.save_luns()
    assert "sdc" not in started.ask("show paths")
    assert started.ask("add path sdc") == "fail\n"
    started.luns[0]["size_bytes"] = LARGER
    started.save_luns()
    assert (started.ask("resize map data"), started.maps("%N")) == ("ok\n", ["2"])
    assert (started.ask("add path sdc"), started.maps("%N")) == ("ok\n", ["3"])


def test_a_marginal_path_is_normal_again(started: Any) -> None:
    started.set_path("sdb", marginal=True)
    assert started.ask('show paths raw format "%M"').split() == ["normal", "marginal"]
    started.reconfigure()
    assert started.ask('show paths raw format "%M"').split() == ["normal", "normal"]


def test_retries_that_ran_out_start_again(started: Any) -> None:
    started.set_path("sda", state="faulty")
    started.set_path("sdb", state="faulty")
    assert started.maps("%Q") == ["26 sec"]
    started.now += 60
    assert started.maps("%Q %3") == ["off 26"]
    started.reconfigure()
    assert started.maps("%Q %f") == ["26 sec 1 queue_if_no_path"]


def test_add_map_does_not_need_a_line_in_the_allow_list(host: Any) -> None:
    host.write_luns(make_lun(WWID, "sda", "sdb"))
    host.start()
    assert host.maps() == []
    assert host.ask(f"add map {WWID}") == "ok\n"
    added = host.maps("%w")
    host.reconfigure()
    assert added == host.maps("%w") == [WWID], "the daemon has added the line"

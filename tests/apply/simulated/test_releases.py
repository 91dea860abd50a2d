"""Differences between releases of multipath-tools, as measured on the real ones."""

import json
from collections.abc import Callable
from typing import Any

import pytest

from tests.apply.simulated.harness import make_lun

W = "35000c500a0b00001"


@pytest.fixture
def started(host: Any) -> Callable[[str], Any]:
    def start(release: str) -> Any:
        host.release = release
        host.write_luns(make_lun(W, "sda", "sdb", 1))
        host.allow([W])
        host.conf('defaults {\n path_grouping_policy "group_by_prio"\n}\n')
        return host.start()

    return start


def groups(host: Any) -> list[int]:
    (found,) = json.loads(host.ask("show maps json"))["maps"]
    return [len(group["paths"]) for group in found["path_groups"]]


@pytest.mark.parametrize(
    ("release", "device"), [("", "LAB,SAN"), ("0.9.4", "LAB,SAN"), ("0.9.9", "LAB,SAN,1.0"), ("0.11.1", "LAB,SAN,1.0")]
)
def test_the_revision_of_a_path_is_reported_since_0_9_9(started: Callable[[str], Any], release: str, device: str) -> None:
    host = started(release)
    reported = host.ask('show paths raw format "%s"').splitlines()[0]
    assert reported.split(",")[:2] == host.ask('show maps raw format "%v,%p"').strip().split(",")
    assert len(reported.split(",")) == len(device.split(","))
    assert f"multipath-tools v{release or '0.9.4'} (" in host.ask("show maps version")


@pytest.mark.parametrize(("release", "left"), [("", [2]), ("0.9.4", [1, 1]), ("0.11.1", [1, 1])])
def test_a_table_built_without_a_path_keeps_it_apart_until_the_map_is_reloaded(
    started: Callable[[str], Any], release: str, left: list[int]
) -> None:
    host = started(release)
    host.set_path("sda", state="faulty")
    assert groups(host) == [2]
    host.reconfigure()
    host.set_path("sda", state="ready")
    assert groups(host) == left
    assert (host.ask(f"reload map {W}"), groups(host)) == ("ok\n", [2])


@pytest.mark.parametrize(("release", "after"), [("", [1, 1]), ("0.9.4", [2]), ("0.11.1", [1, 1])])
def test_the_table_of_a_renamed_map_lags_up_to_0_9_4(started: Callable[[str], Any], release: str, after: list[int]) -> None:
    host = started(release)
    options = 'alias "a"\npath_grouping_policy "failover"\nno_path_retry 5\n'
    host.conf(f"multipaths {{\nmultipath {{\nwwid {W}\n{options}}}\n}}\n", "conf.d/60.conf")
    host.reconfigure()
    assert (host.maps("%n %Q %f"), groups(host)) == (["a 5 chk 1 queue_if_no_path"], after)
    host.reconfigure()
    assert groups(host) == [1, 1]


def test_an_externally_removed_map_makes_one_listing_fail(started: Callable[[str], Any]) -> None:
    host = started("0.11.1")
    host.luns[0]["removed"] = True
    host.save_luns()
    assert host.ask("show maps json") == "fail\n"
    assert json.loads(host.ask("show maps json"))["maps"] == []


def test_loading_a_map_brings_back_the_queueing_that_is_configured(started: Callable[[str], Any]) -> None:
    host = started("0.11.1")
    host.conf('defaults {\n no_path_retry "queue"\n}\n')
    host.reconfigure()
    host.ask(f"disablequeueing map {W}")
    assert host.maps("%f") == ["0"]
    host.ask(f"reload map {W}")
    assert host.maps("%f") == ["1 queue_if_no_path"]
    host.conf("")
    host.reconfigure()
    assert host.maps("%Q %f") == ["- 1 queue_if_no_path"]
    host.ask(f"reload map {W}")
    assert host.maps("%Q %f") == ["- 0"]
    assert host.ask("reload map nothing") == "fail\n"


@pytest.mark.parametrize(
    ("release", "defaults", "expected"),
    [
        ("0.9.4", "", [1, 1, 1]),
        ("0.11.1", "", [3]),
        ("0.11.1", "detect_pgpolicy no", [1, 1, 1]),
        ("0.11.1", "detect_prio no", [1, 1, 1]),
        ("0.11.1", "detect_pgpolicy_use_tpg yes", [2, 1]),
        ("0.11.1", "detect_pgpolicy no\npath_grouping_policy group_by_tpg", [2, 1]),
        ("0.11.1", "detect_prio no\npath_grouping_policy group_by_tpg", [1, 1, 1]),
    ],
)
def test_alua_decides_the_groups_since_0_9_6(host: Any, release: str, defaults: str, expected: list[int]) -> None:
    paths = [{"dev": dev, "port_group": port_group} for dev, port_group in (("sda", 1), ("sdb", 1), ("sdc", 2))]
    host.release = release
    host.write_luns({**make_lun(W, "sda", "sdb", hwhandler="1 alua"), "path": paths})
    host.allow([W])
    host.conf(f"defaults {{\n{defaults}\n}}\n")
    assert groups(host.start()) == expected


def test_a_built_in_entry_takes_precedence_over_the_defaults(host: Any) -> None:
    host.write_luns(make_lun(W, "sda", "sdb", vendor="NETAPP", product="LUN C-Mode"))
    host.allow([W])
    host.conf("defaults {\nno_path_retry 5\n}\n")
    assert host.start().maps("%Q|%f") == ["on|3 queue_if_no_path pg_init_retries 50"]


def test_product_blacklist_hides_the_disks_of_that_vendor(host: Any) -> None:
    host.write_luns(make_lun(W, "sda", "sdb"))
    host.allow([W])
    assert len(host.start().maps()) == 1
    host.conf("devices {\ndevice {\nvendor LAB\nproduct OTHER\nproduct_blacklist SAN\n}\n}\n")
    host.reconfigure()
    assert host.maps() == []

"""Path checkers that an array rejects, and the queue mode of a map."""

from typing import Any

import pytest

from tests.apply.simulated.harness import make_lun

W = "35000c500a0b00001"


def start(host: Any, defaults: str = "", **lun: Any) -> None:
    host.write_luns(make_lun(W, "sda", "sdb", **lun))
    host.allow([W])
    host.conf(f"defaults {{\n{defaults}\n}}\n")
    host.start()


def change(host: Any, defaults: str) -> None:
    host.conf(f"defaults {{\n{defaults}\n}}\n")
    host.reconfigure()


def paths(host: Any) -> set[str]:
    return set(host.ask('show paths raw format "%c %t %T"').splitlines())


def test_paths_fail_while_a_rejected_checker_is_in_effect(host: Any) -> None:
    start(host, rejected_checkers="rdac readsector0")
    change(host, "path_checker readsector0")
    assert paths(host) == {"readsector0 failed faulty"}
    host.set_path("sda", prio=2)
    assert host.maps("%N") == ["0"]
    change(host, "path_checker directio")
    assert paths(host) == {"directio active ready"}
    assert host.maps("%N") == ["2"]


def test_an_alua_array_gets_tur_unless_the_detection_is_off(host: Any) -> None:
    start(host, "path_checker readsector0", rejected_checkers="readsector0", hwhandler="1 alua")
    assert paths(host) == {"tur active ready"}
    change(host, "path_checker readsector0\ndetect_checker no")
    assert paths(host) == {"readsector0 failed faulty"}


@pytest.mark.parametrize(("mode", "features"), [("bio", "2 queue_mode bio"), ("mq", "0"), ("rq", "0")])
def test_only_the_mode_bio_is_shown_and_a_map_keeps_its_mode(host: Any, mode: str, features: str) -> None:
    start(host, f'features "2 queue_mode {mode}"')
    assert host.maps("%f") == [features]
    change(host, 'features "0"' if mode == "bio" else 'features "2 queue_mode bio"')
    assert host.maps("%f") == [features]

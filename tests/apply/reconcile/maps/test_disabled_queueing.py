"""Distinguishing an admin's `disablequeueing` from the other reasons for which multipathd prints `off`."""

import pytest

from apply.multipathd.map_states import MapState
from apply.reconcile.maps.disabled_queueing import must_disable_again, queueing_settings, record_not_queueing
from apply.syntax.reader import read_conf


@pytest.mark.parametrize(
    ("settings", "active_paths", "queued_seconds", "after", "expected"),
    [
        pytest.param(("5", "5"), 2, 500, "5 chk", True, id="paths were up"),
        pytest.param(("5", "5"), 0, 0, "26 sec", True, id="disabled before the paths failed"),
        pytest.param(("5", "5"), 0, 7, "26 sec", True, id="disabled during the countdown"),
        pytest.param(("queue", "queue"), 0, 500, "on", True, id="no countdown is configured"),
        pytest.param(("5", "5"), 0, 26, "26 sec", False, id="the retries had run out"),
        pytest.param(("5", "5"), 0, 26, "51 sec", False, id="the retries had run out and the polling interval is longer now"),
        pytest.param(("5", "5"), 0, 26, "5 chk", False, id="the retries had run out and a path has returned"),
        pytest.param(("5", "5"), 2, 0, "off", False, id="still disabled"),
        pytest.param(("5", "queue"), 2, 0, "on", False, id="a working map gets a new setting"),
        pytest.param(("5", "queue"), 0, 7, "on", True, id="a dead map gets a new setting"),
        pytest.param(("queue", "5"), 0, 0, "26 sec", True, id="a dead map that queued indefinitely gets a new setting"),
        pytest.param(("5", "queue"), 0, 26, "on", False, id="a map without retries left gets a new setting"),
        pytest.param(("fail", "queue"), 0, 0, "on", False, id="the setting was fail"),
    ],
)
def test_whether_queueing_must_be_disabled_again(
    settings: tuple[str, str], active_paths: int, queued_seconds: int, after: str, expected: bool
) -> None:
    config = read_conf(f"defaults {{\npolling_interval 5\nno_path_retry {settings[0]}\n}}\n")
    before = MapState("a", "dm-0", 512, "off", False, active_paths, queued_seconds, False)
    record = record_not_queueing(config, {"361": before}, {"361": ("LAB", "SAN")}).get("361")
    state = before._replace(queueing=after, queues=after != "off")
    assert (record is not None and must_disable_again(record, state, settings[1])) is expected


def test_the_setting_follows_the_precedence_of_multipathd() -> None:
    device = 'device {{\nvendor "{}"\nproduct ".*"\nno_path_retry {}\n}}\n'.format
    devices = f"devices {{\n{device('^NET', 'queue')}{device('NETAPP', 30)}{device('PURE', 'fail')}}}\n"
    text = f"defaults {{\nno_path_retry 3\n}}\n{devices}multipaths {{\nmultipath {{\nwwid 361\nno_path_retry 5\n}}\n}}\n"
    arrays = {"361": ("PURE", "X"), "362": ("NETAPP", "LUN"), "363": ("PURE", "X"), "364": ("LAB", "SAN")}
    assert list(queueing_settings(read_conf(text), arrays).values()) == ["5", "30", "fail", "3"]
    assert list(queueing_settings(read_conf(text + "overrides {\nno_path_retry 9\n}\n"), arrays).values()) == ["5", "9", "9", "9"]

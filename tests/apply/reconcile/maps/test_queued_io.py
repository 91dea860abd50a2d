"""Detection of maps that would lose queued I/O, and the settings that preserve it."""

import pytest

from apply.files.main_file import MainFile
from apply.multipathd.topology import DaemonPath, DaemonSnapshot, Map, PathGroup, Topology
from apply.reconcile.maps.queued_io import overrides_drop_queueing, queued_io_at_risk, queued_io_errors, with_retained_queueing
from apply.syntax.reader import EMPTY_CONF

W = "361"


def waiting(queueing: str, checked: str = "faulty", features: str = "1 queue_if_no_path") -> DaemonSnapshot:
    path = DaemonPath(dev="sda", dev_t="8:0", dm_st="failed" if checked == "faulty" else "active", dev_st="running", chk_st=checked)
    found = Map(uuid=W, name="a", queueing=queueing, features=features, path_groups=(PathGroup(paths=(path,)),))
    return DaemonSnapshot(7, EMPTY_CONF, Topology((found,)), {})


def main_file(**options: str) -> MainFile:
    return MainFile(luns={W: {"wwid": W, **options}})


@pytest.mark.parametrize(
    ("queueing", "before", "value"),
    [
        ("on", main_file(no_path_retry="queue"), "queue"),
        ("12 sec", main_file(no_path_retry="5"), "5"),
        ("on", MainFile({"no_path_retry": "5"}, {W: {"wwid": W}}), "queue"),
        ("-", main_file(), "queue"),
    ],
)
def test_a_map_keeps_its_current_queueing(queueing: str, before: MainFile, value: str) -> None:
    assert queued_io_at_risk(before, main_file(), waiting(queueing), writes=True) == {W: value}
    assert with_retained_queueing(main_file(alias="a"), {W: value, "362": "queue"}) == main_file(alias="a", no_path_retry=value)


def test_no_setting_is_retained_if_none_is_removed() -> None:
    queue = main_file(no_path_retry="queue")
    assert queued_io_at_risk(queue, queue, waiting("on"), writes=True) == {}
    assert queued_io_at_risk(main_file(), main_file(), waiting("on"), writes=True) == {}, "the array's own value"
    assert queued_io_at_risk(main_file(), main_file(), waiting("-"), writes=False) == {}, "an outage alone writes nothing"
    assert queued_io_at_risk(queue, main_file(), waiting("on", "ready"), writes=True) == {}
    assert queued_io_at_risk(queue, main_file(), waiting("off", features="0"), writes=True) == {}


def test_queueing_may_have_come_from_the_overrides() -> None:
    text = 'overrides {\n\tno_path_retry "queue"\n}\n'
    assert overrides_drop_queueing(text, "")
    assert not any([overrides_drop_queueing(text, text), overrides_drop_queueing("", text), overrides_drop_queueing("", "")])
    assert queued_io_at_risk(main_file(), main_file(), waiting("on"), writes=True, overrides_lose=True) == {W: "queue"}


def test_only_the_command_for_the_host_has_the_name_of_the_map():
    [error] = queued_io_errors({"3600a": "mpathb"})
    assert "`pathmesh lun retire 3600a --dead`" in error.hint and "`multipathd disablequeueing map mpathb`" in error.hint

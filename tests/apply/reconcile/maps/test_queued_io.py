"""Which maps would lose I/O that waits, and what keeps it waiting."""

import pytest

from apply.files.main_file import MainFile
from apply.multipathd.topology import DaemonPath, DaemonSnapshot, Map, PathGroup, Topology
from apply.reconcile.maps.queued_io import overrides_drop_queueing, queued_io_at_risk, with_retained_queueing
from apply.syntax.reader import EMPTY_CONF

W = "361"


def waiting(queueing: str, checked: str = "faulty", features: str = "1 queue_if_no_path") -> DaemonSnapshot:
    path = DaemonPath(dev="sda", dev_t="8:0", dm_st="failed" if checked == "faulty" else "active", dev_st="running", chk_st=checked)
    found = Map(uuid=W, name="a", queueing=queueing, features=features, path_groups=(PathGroup(paths=(path,)),))
    return DaemonSnapshot(7, EMPTY_CONF, Topology((found,)), {})


def ours(**options: str) -> MainFile:
    return MainFile(luns={W: {"wwid": W, **options}})


@pytest.mark.parametrize(
    ("queueing", "before", "value"),
    [
        ("on", ours(no_path_retry="queue"), "queue"),
        ("12 sec", ours(no_path_retry="5"), "5"),
        ("on", MainFile({"no_path_retry": "5"}, {W: {"wwid": W}}), "queue"),
        ("-", ours(), "queue"),
    ],
)
def test_a_map_goes_on_with_what_it_does(queueing: str, before: MainFile, value: str) -> None:
    assert queued_io_at_risk(before, ours(), waiting(queueing), writes=True) == {W: value}
    assert with_retained_queueing(ours(alias="a"), {W: value, "362": "queue"}) == ours(alias="a", no_path_retry=value)


def test_nothing_is_kept_where_nothing_goes() -> None:
    queue = ours(no_path_retry="queue")
    assert queued_io_at_risk(queue, queue, waiting("on"), writes=True) == {}
    assert queued_io_at_risk(ours(), ours(), waiting("on"), writes=True) == {}, "the array's own value"
    assert queued_io_at_risk(ours(), ours(), waiting("-"), writes=False) == {}, "an outage alone writes nothing"
    assert queued_io_at_risk(queue, ours(), waiting("on", "ready"), writes=True) == {}
    assert queued_io_at_risk(queue, ours(), waiting("off", features="0"), writes=True) == {}


def test_overrides_may_have_been_what_made_it_wait() -> None:
    text = 'overrides {\n\tno_path_retry "queue"\n}\n'
    assert overrides_drop_queueing(text, "")
    assert not any([overrides_drop_queueing(text, text), overrides_drop_queueing("", text), overrides_drop_queueing("", "")])
    assert queued_io_at_risk(ours(), ours(), waiting("on"), writes=True, overrides_lose=True) == {W: "queue"}

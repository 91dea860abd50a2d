"""Drift between a running map and the configuration of its LUN, and differences that do not count as drift."""

import pytest

from apply.files.main_file import MainFile
from apply.multipathd.topology import DaemonPath, DaemonSnapshot, Map, PathGroup, Topology
from apply.reconcile.maps.drift import find_drift, selector_drift, wrong_queueing
from apply.reconcile.maps.repair import _drift_note
from apply.syntax.reader import read_conf
from apply.volumes.names.model import Blocker
from tests.apply.reconcile.maps.fake_daemon import QUEUES, make_map, make_snapshot

W = "361"


def differences(
    options: dict[str, str], *groups: int, failed: int = 0, effective: dict[str, str] | None = None, **fields: str
) -> dict[str, str]:
    """Return the drift message for a map with the given number of paths per group. The first `failed` paths are faulty."""
    left, made = failed, []
    for number, count in enumerate(groups):
        paths = []
        for n in range(count):
            words = ("failed", "faulty") if left > 0 else ("active", "ready")
            left -= 1
            paths.append(DaemonPath(dev=f"sd{number}{n}", dev_t="8:0", dm_st=words[0], dev_st="running", chk_st=words[1]))
        made.append(PathGroup(selector=fields.get("selector", "service-time 0"), paths=tuple(paths)))
    words = {"queueing": "-", "features": "0", **{key: value for key, value in fields.items() if key != "selector"}}
    live = Map(uuid=W, name="a", path_groups=tuple(made), **words)  # type: ignore[arg-type]
    block = "".join(f'{key} "{value}"\n' for key, value in (options if effective is None else effective).items())
    config = read_conf(f'multipaths {{\nmultipath {{\nwwid "{W}"\n{block}}}\n}}\n')
    return find_drift(MainFile(luns={W: options}), DaemonSnapshot(7, config, Topology((live,)), {})).get(W, {})


@pytest.mark.parametrize(
    ("wanted", "queueing", "features", "failed"),
    [
        ("5", "5 chk", "1 queue_if_no_path", 0),
        ("5", "12 sec", "1 queue_if_no_path", 2),
        ("5", "off", "0", 2),
        ("queue", "on", "1 queue_if_no_path", 0),
        ("queue", "on", "1 queue_if_no_path", 2),
        ("fail", "off", "0", 0),
        ("fail", "off", "0", 2),
    ],
)
def test_automatic_changes_by_multipathd_are_not_drift(wanted: str, queueing: str, features: str, failed: int) -> None:
    assert drift_message({"no_path_retry": wanted}, 2, queueing=queueing, features=features, failed=failed) == ""


def test_queueing_that_is_not_as_configured() -> None:
    assert "fails I/O when no path is usable, although no_path_retry is '5'" in drift_message({"no_path_retry": "5"}, 2, queueing="off")
    queues = {"features": "1 queue_if_no_path"}
    assert "queues I/O when no path is usable, although no_path_retry is 'fail'" in drift_message(
        {"no_path_retry": "fail"}, 2, queueing="off", **queues
    )
    assert "12 retries instead of 5" in drift_message({"no_path_retry": "5"}, 2, queueing="12 chk", **queues)
    assert "still queues" in drift_message({}, 2, **queues)
    assert "`multipathd disablequeueing map a` stops the queueing" in drift_message({}, 2, failed=2, **queues)


@pytest.mark.parametrize("groups", [(), (2,)])
def test_queueing_that_multipathd_has_forgotten_is_drift_without_a_usable_path(groups: tuple[int, ...]) -> None:
    for wanted in ("queue", "5"):
        assert "fails I/O when no path is usable" in drift_message({"no_path_retry": wanted}, *groups, failed=2)
    assert drift_message({"no_path_retry": "5"}, *groups, failed=2, queueing="off") == ""
    assert drift_message({"no_path_retry": "fail"}, *groups, failed=2) == ""


def test_tables_that_are_not_as_configured() -> None:
    assert "path_selector is 'service-time 0' instead of 'round-robin 0'" in drift_message({"path_selector": "round-robin 0"}, 2)
    assert drift_message({"path_selector": "service-time 0"}, 1, 1) == ""
    assert "in 2 groups instead of one" in drift_message({"path_grouping_policy": "multibus"}, 1, 1)
    assert "2 paths are in 1 groups instead of one each" in drift_message({"path_grouping_policy": "failover"}, 2)
    assert drift_message({"path_grouping_policy": "failover"}, 1, 1) == drift_message({"path_grouping_policy": "multibus"}, 2) == ""
    assert drift_message({"path_grouping_policy": "group_by_prio"}, 1, 1) == ""
    assert "features do not include pg_init_retries 50" in drift_message({"features": "2 pg_init_retries 50"}, 2)
    assert drift_message({"features": "3 queue_if_no_path pg_init_retries 50"}, 2, features="2 pg_init_retries 50") == ""


@pytest.mark.parametrize(
    ("mode", "printed", "differs"),
    [("mq", "0", False), ("rq", "0", False), ("bio", "2 queue_mode bio", False), ("bio", "0", True), ("mq", "2 queue_mode bio", True)],
)
def test_the_kernel_prints_only_the_queue_mode_bio(mode, printed, differs):
    message = drift_message({"features": f"2 queue_mode {mode}"}, 2, features=printed)
    assert message == ("it keeps the queue_mode with which it was created" if differs else "")


def test_only_settings_that_the_daemon_loaded_from_the_managed_file_are_expected() -> None:
    assert drift_message({"path_selector": "round-robin 0"}, 2, effective={"path_selector": "service-time 0"}) == ""
    assert drift_message({"path_selector": "round-robin 0"}, 2, dm_st="suspend") == drift_message({"path_selector": "round-robin 0"}) == ""


@pytest.mark.parametrize(
    ("wanted", "queueing", "failed", "text"),
    [
        ("5", "on", 0, "without a time limit"),
        ("5", "on", 2, "without a time limit"),
        ("5", "-", 0, "without a time limit"),
        ("queue", "30 chk", 0, "only for a limited time"),
        ("queue", "12 sec", 2, "only for a limited time"),
        ("fail", "on", 2, "queues I/O when no path is usable"),
    ],
)
def test_the_value_of_the_queueing_is_compared(wanted: str, queueing: str, failed: int, text: str) -> None:
    assert text in drift_message({"no_path_retry": wanted}, 2, queueing=queueing, features="1 queue_if_no_path", failed=failed)


def drift_message(*arguments, **fields):
    return "; ".join(differences(*arguments, **fields).values())


@pytest.mark.parametrize(
    ("options", "mentions_alua", "needs_boot"),
    [
        ({"path_grouping_policy": "failover"}, True, False),
        ({"features": "2 queue_mode bio"}, False, True),
        ({"features": "2 queue_mode bio", "no_path_retry": "queue"}, False, False),
    ],
)
def test_the_hint_follows_the_settings_that_differ_in_any_wording(options, mentions_alua, needs_boot):
    hint = _drift_note(W, "a", dict.fromkeys(differences(options, 2), "other words"), None).hint
    assert ("ALUA" in hint, "next boots" in hint) == (mentions_alua, needs_boot)


def test_the_hint_warns_before_a_reload_that_may_activate_a_pool():
    hint = _drift_note(W, "a", {"table": "it differs"}, Blocker("LVM may activate san/pool", "Exclude the pool")).hint
    assert hint.index("san/pool") < hint.index("Exclude the pool") < hint.index("multipathd reload map a")


def test_a_map_without_path_groups_has_no_wrong_selector():
    assert selector_drift("round-robin 0", Map()) == ""


@pytest.mark.parametrize(
    ("options", "fields", "is_wrong"),
    [
        pytest.param({"no_path_retry": "5"}, {}, True, id="unlimited"),
        pytest.param({}, {}, False, id="set by the host"),
        pytest.param({"no_path_retry": "5"}, {"queueing": "off", "features": "0"}, False, id="disabled by an admin"),
        pytest.param({"no_path_retry": "5"}, {"dm_st": "suspend"}, False, id="being reloaded"),
    ],
)
def test_the_queueing_that_needs_a_reconfigure(options, fields, is_wrong):
    mpath = make_map(**{"queueing": "on", "features": QUEUES} | fields)
    live = make_snapshot(mpath, config=MainFile(luns={mpath.uuid: {"wwid": mpath.uuid, "no_path_retry": "5"}}).text())
    assert bool(wrong_queueing(MainFile(luns={mpath.uuid: options}), live, [mpath.uuid])) is is_wrong

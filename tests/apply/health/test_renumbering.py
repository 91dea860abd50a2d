"""SAS paths without a SAS address, whose identities contain the number of their SCSI host."""

import pytest

from agent.cluster.events.path_events import path_events
from apply.health.baseline import Acceptance, Baseline, adopt_paths, apply_acceptance
from apply.host.identity.path_identity import without_host_number
from apply.host.sysfs import Sysfs
from apply.multipathd.topology import DaemonPath
from tests.apply.health.maps.views import W, a_map, cell, model, poll, view


def name(slot, host, port=0):
    return f"other:pci0000:00/0000:00:0{slot}.0/host/port-{host}:{port}/end_device-{host}:{port}/target:0:0/:0:0:0"


@pytest.fixture
def boot(tmp_path_factory):
    """Return a function that polls a host once. Each path is a PCI slot, a host number and optionally a port."""

    def boot(baseline, *paths, empty_hosts=(), now=0.0, window=60):
        root, listed = tmp_path_factory.mktemp("sys"), []
        (root / "block").mkdir()
        for slot, host in empty_hosts:
            (root / f"devices/pci0000:00/0000:00:0{slot}.0/host{host}").mkdir(parents=True)
        for dev, (slot, host, *rest) in zip(("sda", "sdb"), paths, strict=False):
            port = f"{host}:{rest[0] if rest else 0}"
            device = root / f"devices/pci0000:00/0000:00:0{slot}.0/host{host}/port-{port}/end_device-{port}/target{host}:0:0/{host}:0:0:0"
            (device / "block" / dev).mkdir(parents=True)
            (device / "block" / dev / "device").symlink_to("../..")
            (root / "block" / dev).symlink_to(device / "block" / dev)
            listed.append(DaemonPath(dev=dev, dev_t="8:0", dm_st="active", chk_st="ready", dev_st="running"))
        inputs = view([a_map(*listed)], now, facts=Sysfs(root), model=model(learn_window_seconds=window))
        (derived,) = poll(inputs, baselines={W: baseline})
        return cell(derived), derived.baselines[W]

    return boot


LEARNED = Baseline((name(4, 2), name(5, 3)))
TWINS = Baseline((name(4, 2), name(4, 3)))


@pytest.mark.parametrize("hosts", [(2, 3), (3, 2), (3, 4), (9, 10)])
@pytest.mark.parametrize("window", [0, 60])
def test_renumbering_loses_no_path_and_adds_none(boot, hosts, window):
    report, baseline = boot(LEARNED, (4, hosts[0]), (5, hosts[1]), window=window)
    assert (report.state, report.detail["missing_paths"], report.detail["paths"]["expected"]) == ("healthy", [], 2)
    assert baseline.identities == (name(4, hosts[0]), name(5, hosts[1]))


@pytest.mark.parametrize("paths", [[(4, 3)], [(4, 3), (6, 2)], [(4, 3), (5, 2, 1)]])
def test_a_lost_path_is_not_replaced_by_another_adapter_or_port(boot, paths):
    report, _ = boot(LEARNED, *paths)
    assert report.detail["missing_paths"] == [name(5, 3)] and "path-lost" in report.reasons


def test_a_path_that_was_learned_twice_or_that_peers_remember_counts_once(boot):
    twice = adopt_paths(LEARNED, [name(4, 3), name(5, 2)])
    report, baseline = boot(twice, (4, 2), (5, 7))
    assert (report.state, baseline.identities) == ("healthy", (name(4, 2), name(5, 7)))


def test_two_hosts_of_one_adapter_stay_two_paths(boot):
    report, baseline = boot(TWINS, (4, 3), (4, 4))
    assert (report.state, baseline.identities) == ("healthy", (name(4, 3), name(4, 4)))
    for host in (3, 7):
        report, baseline = boot(TWINS, (4, host), empty_hosts=[(4, 8)])
        assert "path-lost" in report.reasons and len(baseline.identities) == 2


def test_a_path_that_is_being_learned_does_not_replace_its_twin(boot):
    report, _ = boot(Baseline((name(4, 2),), {name(4, 3): 1e9}), (4, 3), empty_hosts=[(4, 2)])
    assert report.detail["missing_paths"] == [name(4, 2)]


def test_an_acceptance_and_its_expiry_follow_the_numbers(boot):
    accepted = apply_acceptance(LEARNED, Acceptance("edit", (name(4, 2),), expires=1e9 + 100), 1e9)
    report, baseline = boot(accepted, (4, 7))
    assert (report.detail["missing_paths"], baseline.source) == ([], "accepted")
    report, _ = boot(baseline, (4, 8), now=200.0)
    assert report.detail["missing_paths"] == [name(5, 3)]
    report, _ = boot(baseline, (4, 8), (5, 9), now=200.0)
    assert (report.state, report.detail["paths"]["expected"]) == ("healthy", 2)


def test_the_events_report_a_return_and_no_change_of_the_expected_paths(boot):
    before, lost, after = (boot(LEARNED, *paths)[0] for paths in ([(4, 2), (5, 3)], [(4, 2)], [(4, 6), (5, 7)]))
    assert path_events(before, after) == []
    assert [(event.kind, event.paths) for event in path_events(lost, after)] == [("path-back", (name(5, 7),))]


def test_only_the_host_number_is_ignored():
    place = "other:pci0000:00/host/port-{0}:0/expander-{0}:1/port-{0}:1:4/end_device-{0}:1:4/target:0:2/:0:2:0,1"
    assert without_host_number(place.format(12)) == place.format("")
    assert without_host_number("iscsi:a>b/port-1:0/end_device-1:0") == "iscsi:a>b/port-1:0/end_device-1:0"

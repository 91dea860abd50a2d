"""The plan of a run depends only on its seed, and keeps the mutants of one boot independent."""

from scripts.hostlab.mutation.disks import Manager
from scripts.hostlab.mutation.generator import Change, Stored
from scripts.hostlab.mutation.links import OWN_LINKS
from scripts.hostlab.mutation.rounds import WHOLE_HOST, Mutant, Round, StoredStep, plan
from scripts.hostlab.mutation.setups import HOSTS, Layer

STORED = {
    manager: [
        StoredStep(name, layer, (Stored("file", f"/etc/{name}/{layer}", ("key = 1",)),))
        for name in (WHOLE_HOST, *(setup.name for setup in host.setups))
        for layer in (Layer.NETWORK, Layer.MAP)
    ]
    for manager, host in HOSTS.items()
}


def mutants_of(seed, count):
    return [(each.manager, mutant) for each in plan(seed, count, STORED) for mutant in each.mutants]


def test_the_setups_cover_every_layer_and_link_before_and_after_the_last_boot():
    assert set(HOSTS) == set(Manager)
    for late in (False, True):
        setups = [(host.manager, setup) for host in HOSTS.values() for setup in host.setups if setup.late == late]
        assert len(setups) == 12
        assert {step.layer for manager, setup in setups for step in setup.steps(manager)} == set(Layer)
        assert {setup.link for _, setup in setups} == set(OWN_LINKS)
    for host in HOSTS.values():
        assert sorted(setup.link.name for setup in host.setups) == sorted(link.name for link in OWN_LINKS)


def test_a_seed_determines_the_mutants_and_a_larger_count_extends_them():
    assert [mutant.number for _, mutant in mutants_of(1, 50)] == list(range(1, 51))
    assert mutants_of(1, 50)[:9] == mutants_of(1, 9) != mutants_of(2, 9)
    assert len({(manager, mutant.change) for manager, mutant in mutants_of(1, 100)}) == 100


def test_every_run_tests_all_unchanged_setups():
    assert [(each.manager, len(each.setups)) for each in plan(1, 0, STORED)] == [(manager, 6) for manager in Manager]


def test_mutants_share_a_boot_only_with_a_control_and_on_different_setups():
    for each in plan(1, 50, STORED):
        setups = [mutant.setup for mutant in each.mutants]
        if len(setups) > 1:
            assert each.controls and WHOLE_HOST not in setups and len(set(setups)) == len(setups)
            assert sorted([*setups, *each.controls]) == sorted(each.setups)


def test_a_split_isolates_the_suspects_or_else_halves_the_round():
    layers = (Layer.MAP, Layer.NETWORK, Layer.MOUNT, Layer.NETWORK)
    whole = Round(Manager.NETPLAN, tuple(Mutant(number, "a", layer, Change("remove", "/a")) for number, layer in enumerate(layers)))
    for suspected, parts in ((Layer.NETWORK, [[1], [3], [0, 2]]), (Layer.MD, [[0, 1], [2, 3]])):
        assert [[mutant.number for mutant in part.mutants] for part in whole.split(suspected)] == parts

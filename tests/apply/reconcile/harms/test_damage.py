"""The maps that a `reconfigure` must not grow."""

import pytest

from apply.multipathd.map_states import MapState, MapStates, PathState
from apply.reconcile import probes
from apply.reconcile.harms.damage import damage_decision
from apply.reconcile.plan import Action
from apply.volumes.names.model import Blocker
from tests.apply.reconcile.planning import answered, observed, planned
from tests.apply.reconcile.restartable_host import A, desired


@pytest.mark.parametrize(
    ("path_size", "is_rollback", "action"), [(1024, False, Action.POSTPONE), (1024, True, Action.WRITE), (512, False, Action.WRITE)]
)
def test_only_a_rollback_may_grow_a_map_on_which_lvm_would_activate_a_pool(path_size, is_rollback, action):
    states = MapStates({A: MapState("db", "dm-0", 512, "off", False, 1, 0, False)}, {A: {"sda": PathState(path_size)}})
    danger = {probes.PROVEN_ACTIVATION: lambda wwids: dict.fromkeys(wwids, Blocker("LVM would activate san/pool", "Prevent that"))}
    planning = damage_decision(planned(desired(), observed()), states, (), is_rollback=is_rollback)
    assert answered(planning, danger).action is action

"""The queueing of maps in use while a conflict is open."""

from dataclasses import replace

import pytest

from apply.cells.apply_outcome import ApplyState
from apply.config.model import Lun, Model
from apply.files.render import render_drop_ins
from apply.reconcile.desired import Choices, DesiredState

pytestmark = pytest.mark.anyio

A = "360014050000000000000000000000001"
ARRAY = 'devices {\n\tdevice {\n\t\tvendor "LAB"\n\t\tproduct "SAN"\n\t\tno_path_retry 120\n\t}\n}\n'


@pytest.fixture
async def host(old_host):
    old_host.visible(A)
    async with old_host.running():
        yield old_host


def state(own=None, defaults=None, overrides="", *, contested=(), **intervals):
    lun = Lun(A, alias="db", options={"no_path_retry": own} if own else {})
    model = Model(defaults=intervals | ({"no_path_retry": defaults} if defaults else {}), luns={A: lun}, overrides=overrides, empty=False)
    rendered = render_drop_ins(model, digest="d", tools_version=(0, 9, 4))
    return DesiredState("d", rendered, model.enabled_wwids, may_remove=True, choices=Choices(model.luns, frozenset(contested)))


async def apply(host, desired):
    """Return the LUN's own value in multipathd, and whether the outcome has the note."""
    agent = host.agent()
    outcome = await agent.converge(desired)
    assert outcome.state is ApplyState.IN_SYNC
    return agent.last_snapshot.luns[A].get("no_path_retry"), "queueing-kept" in [note.code for note in outcome.notes]


@pytest.mark.parametrize(
    ("before", "winner", "value"),
    [
        ({"own": "120"}, {}, "120"),
        ({"own": "120"}, {"own": "12"}, "120"),
        ({"own": "120"}, {"own": "fail"}, "120"),
        ({"own": "queue"}, {"own": "120"}, "queue"),
        ({"defaults": "120"}, {"defaults": "5"}, "120"),
        ({"overrides": ARRAY}, {}, "120"),
        ({"defaults": "60", "polling_interval": "10"}, {"defaults": "30", "polling_interval": "2"}, "300"),
        ({"defaults": "60", "polling_interval": "10"}, {"defaults": "70", "polling_interval": "7"}, "86"),
        ({"defaults": "60", "polling_interval": "10"}, {"defaults": "60"}, "120"),
        ({"defaults": "60"}, {"defaults": "60", "max_polling_interval": "8"}, "150"),
        ({"own": "queue"}, {"own": "5", "polling_interval": "2"}, "queue"),
    ],
)
async def test_a_map_in_use_keeps_its_longer_queueing_until_the_conflict_ends(host, before, winner, value):
    await apply(host, state(**before))
    host.used[A] = "open 1 times"
    contested = state(**winner, contested=[A])
    assert "queueing-kept" in [note.code for note in (await host.agent().preview(contested)).deferred]
    assert await apply(host, contested) == (value, True)
    host.asked.clear()
    host.points.clear()
    assert await apply(host, contested) == (value, True) and host.reconfigures == 0 and not host.points
    assert await apply(host, replace(contested, choices=Choices())) == (winner.get("own"), False)


@pytest.mark.parametrize(
    ("winner", "use"),
    [
        ({"own": "5"}, ""),
        ({"own": "queue"}, "open"),
        ({"own": "1000"}, "open"),
        ({"defaults": "120"}, "open"),
        ({"own": "60", "polling_interval": "10"}, "open"),
    ],
)
async def test_the_winner_applies_to_an_unused_map_and_if_it_shortens_nothing(host, winner, use):
    await apply(host, state(own="120"))
    host.used[A] = use
    assert await apply(host, state(**winner, contested=[A])) == (winner.get("own"), False)


async def test_a_luns_own_count_lasts_as_long_at_the_winners_interval_and_an_admin_can_turn_it_off(host):
    await apply(host, state(own="60", polling_interval="10"))
    host.used[A] = "open"
    for own, expected in (("60", ("300", True)), ("60", ("300", True)), ("400", ("400", False)), ("fail", ("fail", False))):
        wanted = state(own=own, polling_interval="2")
        choices = replace(wanted.choices, is_shared_contested=True, is_interval_contested=True)
        assert await apply(host, replace(wanted, choices=choices)) == expected


async def test_an_admin_can_shorten_a_luns_own_count_if_the_interval_is_not_in_conflict(host):
    await apply(host, state(own="60"))
    host.used[A] = "open"
    wanted = state(own="6")
    assert await apply(host, replace(wanted, choices=replace(wanted.choices, is_shared_contested=True))) == ("6", False)


async def test_a_conflict_about_another_lun_keeps_nothing(host):
    await apply(host, state(own="60", polling_interval="10"))
    host.used[A] = "open"
    assert await apply(host, state(own="60", polling_interval="2", contested=["another"])) == ("60", False)

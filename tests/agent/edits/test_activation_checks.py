"""The refusals and warnings of a write that makes LVM activate volumes."""

import pytest

from agent.cluster.view.reported_cells import GivenCells
from agent.edits.activation_checks import PLAIN, REFUSED, WARNED, MapEvent, activation_findings, login_warnings, lun_findings, map_events
from agent.edits.renames import find_renames
from apply.cells.audit.current_mounts import CurrentMount, CurrentMountFacts
from apply.cells.audit.facts import facts_cell
from apply.cells.tasks import Activation, LunInspection
from apply.config.login_portals import PORTAL_PREFIX
from apply.volumes.activation.exclusive import ExclusiveVolume, Kind
from store.codes.entry import Severity
from store.document import ADMIN_TASK_PREFIX
from tests.agent.edits.reporting import WWID, lun_cell

KEY = f"wwid/{WWID}"
POOL = "vg/pool"
RENAME, NEW_MAP = MapEvent.RENAME, MapEvent.NEW_MAP
HELD_BY_N2 = {WWID: [ExclusiveVolume("n2", Kind.POOL, POOL)]}
LOGIN = {"type": "iscsi", "portals": "10.0.0.1", "login": "yes"}


def answer(**activation):
    return LunInspection(activation=Activation(**activation))


def pool_on_n2(*wwids):
    pool = CurrentMount([(wwid, "") for wwid in wwids], POOL)
    return GivenCells({"n1": [], "n2": [facts_cell(CurrentMountFacts.SUBJECT, CurrentMountFacts(pools=[pool]))]})


@pytest.mark.parametrize(
    ("before", "changes", "events"),
    [
        ({}, {KEY: {"alias": "db"}}, {"n2": NEW_MAP}),
        ({KEY: {"alias": "db"}}, {KEY: {"alias": "new"}}, {"n1": RENAME}),
        ({KEY: {"alias": "db"}}, {KEY: None}, {"n1": RENAME}),
        ({KEY: {"alias": "db"}}, {KEY: None, f"{ADMIN_TASK_PREFIX}0000000a": {}}, {}),
    ],
)
def test_the_events_of_a_write(before, changes, events):
    cells = GivenCells({"n1": [lun_cell(alias="db", used_by=["pv:vg"])], "n2": []})
    assert map_events(find_renames(before, changes, cells), changes, cells).get(WWID, {}) == events


@pytest.mark.parametrize(
    ("event", "volumes", "reply", "code", "text"),
    [
        (RENAME, HELD_BY_N2, "no reply", WARNED, "may have to wait (no reply)"),
        (RENAME, HELD_BY_N2, LunInspection(), REFUSED, "LVM may activate"),
        (NEW_MAP, HELD_BY_N2, LunInspection(), WARNED, "LVM may activate"),
        (NEW_MAP, HELD_BY_N2, answer(endangered=[POOL]), REFUSED, "LVM would activate"),
        (RENAME, HELD_BY_N2, answer(unknown="a timeout"), WARNED, "will wait"),
        (NEW_MAP, HELD_BY_N2, answer(unknown="a timeout"), WARNED, "may be unsafe"),
        (RENAME, {}, answer(volumes=["vg/data"]), PLAIN, "vg/data"),
    ],
)
def test_the_finding_follows_the_answer_of_the_node(event, volumes, reply, code, text):
    [finding] = lun_findings(WWID, {"n1": event}, volumes, {"n1": reply})
    assert finding.code == code and text in finding.message
    assert (finding.severity is Severity.ERROR) == (code == REFUSED)


@pytest.mark.parametrize("reply", ["no reply", LunInspection(), answer(unknown="a timeout"), answer(exclusive=[POOL])])
def test_one_node_may_activate_a_pool_that_no_other_has_active(reply):
    assert lun_findings(WWID, {"n1": RENAME}, {}, {"n1": reply}) == []


def test_two_nodes_must_not_activate_the_same_idle_pool():
    events = {"n1": RENAME, "n3": RENAME}
    findings = lun_findings(WWID, events, {}, dict.fromkeys(events, answer(exclusive=[POOL])))
    assert [(finding.code, finding.severity) for finding in findings] == [(REFUSED, Severity.ERROR)] * 2


def test_no_node_is_told_to_skip_the_step_for_a_pool_that_is_active_elsewhere():
    events = {"n1": RENAME, "n3": RENAME}
    findings = lun_findings(WWID, events, HELD_BY_N2, dict.fromkeys(events, answer(exclusive=[POOL], endangered=[POOL])))
    assert len(findings) == 2 and not any("Skip this step" in finding.hint for finding in findings)


@pytest.mark.anyio
async def test_the_first_lun_with_an_error_ends_the_check():
    inspected = []

    async def inspect(wwid, seconds):
        inspected.append(wwid)
        return {"n1": answer(endangered=[POOL])}

    events = {wwid: {"n1": RENAME} for wwid in (WWID, "36other")}
    findings = await activation_findings(events, pool_on_n2(*events), inspect, dry_run=False)
    assert [finding.code for finding in findings] == [REFUSED] and inspected == [WWID]


@pytest.mark.parametrize(
    ("before", "changes", "codes"),
    [
        ({}, {"storage/san": LOGIN}, [WARNED]),
        ({"storage/san": LOGIN}, {"storage/san": LOGIN | {"comment": "x"}}, []),
        ({}, {"storage/san": LOGIN | {"disable": "1"}}, []),
        ({}, {f"{PORTAL_PREFIX}10.0.0.1:3260": {"login": "yes"}}, []),
    ],
)
def test_only_a_write_that_may_start_a_login_warns_of_a_pool(before, changes, codes):
    assert [warning.code for warning in login_warnings(before, changes, pool_on_n2(WWID))] == codes

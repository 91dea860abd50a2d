"""A problem of several nodes keeps its ID when one of them falls silent."""

from hypothesis import given
from hypothesis import strategies as st

from agent.cluster.diagnosis.grouped.attribution import attribute
from agent.cluster.diagnosis.grouping import group_findings
from store.codes.finding import Subject, finding
from store.codes.maps import PATH_FAILED
from tests.agent.features.incidents.night import running_night

NODES = ("n1", "n2", "n3")


def failed(node, lun, message=""):
    return finding(PATH_FAILED, message, about=Subject.LUN, ids=[lun], nodes=[node])


def ids_by_place(findings, last_leads=()):
    groups = attribute(findings, (), last_leads=last_leads)
    assert all(group.leads for group in groups)
    return {(lead.nodes, lead.ids): group.id for group in groups for lead in group.leads}


@given(st.sets(st.tuples(st.sampled_from(NODES), st.sampled_from("abc"))), st.sampled_from(NODES))
def test_the_other_nodes_keep_their_ids_and_the_silent_node_is_not_shown(places, silent):
    findings = [failed(*place) for place in sorted(places)]
    current = [item for item in findings if item.nodes != (silent,)]
    last = [item for item in findings if item.nodes == (silent,)]
    assert ids_by_place(current, last) == {place: name for place, name in ids_by_place(findings).items() if place[0] != (silent,)}


def test_a_different_problem_of_the_silent_node_changes_no_id():
    current = [failed("n2", "a", "one path has failed")]
    assert ids_by_place(current, [failed("n1", "a", "two paths have failed")]) == ids_by_place(current)


def test_a_problem_that_its_source_has_merged_keeps_its_id():
    def merged(message, *nodes):
        return group_findings([finding(PATH_FAILED, message, nodes=nodes)], str)

    def id_of(general, last_leads=()):
        return attribute((), general, last_leads=last_leads)[0].id

    assert id_of(merged("same", "n2"), merged("same", "n1")) == id_of(merged("same", "n1", "n2"))
    assert id_of(merged("same", "n2"), merged("other", "n1")) == id_of(merged("same", "n2"))


def test_a_failed_path_of_a_lun_that_was_dead_on_the_silent_node_stays_a_warning_with_its_id():
    with running_night() as night:
        night.set_down(night.hosts.paths("n1", "vm-01", "refused")[0], *night.hosts.paths("n2", "vm-01", "refused"), seconds=20)
        [before] = night.json("status")["problems"]
        night.cluster.stop("n2", "agent")
        night.cluster.wait(20)
        [after] = [problem for problem in night.json("status")["problems"] if problem["nodes"] == ["n1"]]
        assert (after["id"], after["cause"], after["severity"]) == (before["id"], before["cause"], "warning")

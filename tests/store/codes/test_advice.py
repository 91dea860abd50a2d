"""Advice: the roles of steps decide, and their words do not."""

from store.codes.advice import Advice, Role, Step
from store.codes.finding import Subject, finding
from store.codes.maps import ALL_PATHS_FAILED, PATH_FAILED
from store.codes.table import advice_for, hint_for

DISCARD = Step("Give up. Run `discard MAP`", Role.LOSES_DATA)


def of_lun(advice, nodes=("n1",), ids=("36a",)):
    arguments = tuple((node, "MAP", f"map-{node}") for node in nodes)
    return finding(PATH_FAILED, hint=advice, about=Subject.LUN, ids=ids, nodes=nodes)._replace(arguments=arguments)


def test_the_first_steps_omit_a_loss_of_data_and_end_before_the_way_by_hand():
    item = of_lun(Advice.of("Wait", DISCARD, "Look", Step("type", Role.BY_HAND), "Rest"))
    assert item.instructions() == "Wait. Give up. Run `discard map-n1`. Look. By hand: type. Rest"
    assert item.first_steps().text == "Wait. Look"
    assert of_lun(Advice.of(DISCARD)).first_steps().text == "Give up. Run `discard map-n1`", "nothing else is left"


def test_the_command_for_another_node_loses_data_if_its_step_does():
    item = of_lun(Advice.of("Wait", DISCARD), nodes=("n1", "n2"))
    assert "`discard map-n2`" in item.instructions() and item.first_steps().text == "Wait"
    assert "`look map-n2`" in of_lun("Run `look MAP`", nodes=("n1", "n2")).first_steps().text


def test_a_pointer_to_details_is_not_repeated_for_each_node():
    assert of_lun(Advice.of(Step("See `look NODE`", Role.DETAILS)), nodes=("n1", "n2")).instructions() == "See `look n1`"
    assert "n2" in of_lun("See `look NODE`", nodes=("n1", "n2")).instructions()


def test_an_offer_gets_its_ids_or_is_removed():
    item = of_lun(Advice.of("Note the ID", Step("Is it intended? Good. Run `pathmesh accept --reason TEXT ID`", Role.ACCEPT)))
    filled = item.with_problem_ids(["a1", "b2"])
    assert filled.hint == "Note the ID. Is it intended? Good. Run `pathmesh accept --reason TEXT a1 b2`"
    assert item.offers_acceptance and not filled.offers_acceptance
    assert item.with_problem_ids([]).hint == "Note the ID"


def test_the_words_of_a_string_give_it_no_role():
    item = of_lun("Wait. By hand: run `pathmesh accept ID --reason TEXT`")
    assert not item.offers_acceptance and item.first_steps().text == item.hint


def test_advice_is_general_by_its_origin_and_not_by_its_words():
    assert of_lun("").has_general_advice and of_lun(Advice.of("Look", is_general=True)).has_general_advice
    assert of_lun(advice_for(PATH_FAILED).rewritten(str.upper)).has_general_advice
    for special in (hint_for(PATH_FAILED), advice_for(ALL_PATHS_FAILED), Advice.of("Stop", advice_for(PATH_FAILED))):
        assert not of_lun(special).has_general_advice


def test_a_translation_is_dropped_with_a_further_step():
    advice = Advice.of("Wait", DISCARD, key="lun")
    assert of_lun(advice).first_steps().key == "lun"
    assert of_lun(advice, ids=("36a", "36b")).first_steps().key == ""


def test_findings_share_the_advice_of_the_table():
    assert finding(PATH_FAILED).advice is finding(PATH_FAILED).advice is advice_for(PATH_FAILED)

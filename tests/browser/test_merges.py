"""Properties of the page's three-way merges: no change of either side is lost or overridden without confirmation."""

from collections.abc import Iterator
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from playwright.sync_api import Browser, Page

from tests.browser.modules import empty_page

LINES = st.lists(st.sampled_from(["a", "b", "c", "}", ""]), max_size=7).map("\n".join)
SECTION = st.dictionaries(st.sampled_from(["alias", "comment", "nodes"]), st.sampled_from(["1", "2", "3"]), max_size=3)
DOCUMENT = st.dictionaries(st.sampled_from(["defaults", "wwid/a", "storage/s"]), SECTION, max_size=3)
BROWSER = settings(max_examples=40, suppress_health_check=[HealthCheck.too_slow, HealthCheck.function_scoped_fixture])

MERGE_TEXT = """async ([base, mine, theirs]) => {
  const { mergeText } = await import("/static/configuration/merge.js");
  return mergeText(base, mine, theirs, { mine: "m", theirs: "t" });
}"""
MERGE = """async ([base, mine, theirs, keep]) => {
  const { threeWay, rebaseChanges } = await import("/static/configuration/merge.js");
  const { Draft } = await import("/static/configuration/draft.js");
  const map = (object) => new Map(Object.entries(object));
  const rows = threeWay(map(base), map(mine), map(theirs));
  const clashes = rows.filter(({ kind }) => kind === "clash").map(({ id }) => id);
  const draft = new Draft();
  draft.rebase(map(theirs), "", rebaseChanges(rows, map(theirs), new Set(keep ? clashes : [])));
  return { rows, clashes, result: Object.fromEntries(draft.document()), changes: draft.changes() };
}"""
WRITTEN = """async ([base, sent, later, theirs]) => {
  const { Draft } = await import("/static/configuration/draft.js");
  const map = (object) => new Map(Object.entries(object));
  const want = (draft, wanted) => {
    for (const key of new Set([...draft.keys(""), ...wanted.keys()])) draft.put(key, wanted.get(key) ?? null);
  };
  const draft = new Draft();
  draft.rebase(map(base), "0");
  want(draft, map(sent));
  const snapshot = draft.snapshot();
  want(draft, map(later));
  const isIn = draft.isSavedIn(snapshot, map(theirs ?? sent));
  if (isIn || theirs === null) draft.markSaved(snapshot, map(theirs ?? sent), "1");
  return { isIn, digest: draft.digest, result: Object.fromEntries(draft.document()), touched: draft.touched };
}"""


@pytest.fixture(scope="module")
def page(browser: Browser) -> Iterator[Page]:
    """A page on which the tests can call JavaScript modules."""
    with empty_page(browser) as made:
        yield made


def three_way(base: Any, mine: Any, theirs: Any, keep: bool) -> Any:
    """Return the expected merge of one option or section. If both sides changed it, `keep` selects `mine`."""
    if mine in (base, theirs):
        return theirs
    return mine if theirs == base or keep else theirs


@BROWSER
@given(LINES, LINES, LINES)
def test_texts(page: Page, base: str, mine: str, theirs: str) -> None:
    def merge(*texts: str) -> Any:
        return page.evaluate(MERGE_TEXT, list(texts))

    assert merge(base, mine, base) == {"text": mine, "clashes": 0}
    assert merge(base, base, theirs) == {"text": theirs, "clashes": 0}
    assert merge(base, mine, mine) == {"text": mine, "clashes": 0}
    found, mirrored = merge(base, mine, theirs), merge(base, theirs, mine)
    assert found["clashes"] == mirrored["clashes"] == found["text"].split("\n").count("<<<<<<< m")
    if not found["clashes"]:
        assert found == mirrored
    added = [set(text.split("\n")) - set(base.split("\n")) for text in (mine, theirs)]
    assert set().union(*added) <= set(found["text"].split("\n"))


@BROWSER
@given(DOCUMENT, DOCUMENT, DOCUMENT, st.booleans())
def test_documents(page: Page, base: Any, mine: Any, theirs: Any, keep: bool) -> None:
    found = page.evaluate(MERGE, [base, mine, theirs, keep])
    expected = {}
    for key in {*base, *mine, *theirs}:
        b, m, t = (document.get(key) for document in (base, mine, theirs))
        if m is not None and t is not None:
            before = b or {}
            names = {*before, *m, *t}
            values = {name: three_way(before.get(name), m.get(name), t.get(name), keep) for name in names}
            expected[key] = {name: value for name, value in values.items() if value is not None}
        else:
            value = three_way(b, m, t, keep)
            if value is not None:
                expected[key] = value
    # A section of defaults without options and none at all are the same.
    assert {k: v for k, v in found["result"].items() if k != "defaults" or v} == {k: v for k, v in expected.items() if k != "defaults" or v}
    if mine == base:
        assert found["changes"] == [] and not found["clashes"]


@BROWSER
@given(DOCUMENT, DOCUMENT)
def test_the_changes_of_a_draft_produce_the_wanted_document(page: Page, base: Any, wanted: Any) -> None:
    changes = page.evaluate(MERGE, [base, wanted, base, True])["changes"]
    result = {key: dict(options) for key, options in base.items()}
    for change in changes:
        if change.get("remove"):
            del result[change["key"]]
            continue
        options = result.setdefault(change["key"], {})
        for name in change["delete"]:
            del options[name]
        options |= change["set"]
    assert {k: v for k, v in result.items() if k != "defaults" or v} == {k: v for k, v in wanted.items() if k != "defaults" or v}


def normalized(document: Any) -> Any:
    """Return the document without an empty defaults section, which is equivalent to a missing one."""
    return {key: options for key, options in document.items() if key != "defaults" or options}


@BROWSER
@given(DOCUMENT, DOCUMENT, DOCUMENT)
def test_changes_made_during_a_save_are_rebased_on_the_saved_state(page: Page, base: Any, sent: Any, later: Any) -> None:
    base, sent, later = normalized(base), normalized(sent), normalized(later)
    found = page.evaluate(WRITTEN, [base, sent, later, None])
    assert found["digest"] == "1" and normalized(found["result"]) == later
    assert set(found["touched"]) == {key for key in {*sent, *later} if sent.get(key) != later.get(key)}


@BROWSER
@given(DOCUMENT, DOCUMENT, DOCUMENT, DOCUMENT)
def test_a_draft_counts_as_saved_only_if_the_remote_state_contains_all_sent_changes(
    page: Page, base: Any, sent: Any, later: Any, theirs: Any
) -> None:
    base, sent, later, theirs = normalized(base), normalized(sent), normalized(later), normalized(theirs)
    found = page.evaluate(WRITTEN, [base, sent, later, theirs])
    if not found["isIn"]:
        assert found["digest"] == "0" and normalized(found["result"]) == later
        return
    merged = page.evaluate(MERGE, [base, sent, theirs, False])
    assert normalized(merged["result"]) == theirs  # nothing that was sent is wanted beyond theirs
    again = page.evaluate(MERGE, [sent, later, theirs, False])
    assert not again["clashes"] and normalized(found["result"]) == normalized(again["result"])

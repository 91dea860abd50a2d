"""The diff of an edit: applying it to the old text yields the new text, and large documents are fast."""

import re
import time

from hypothesis import given
from hypothesis import strategies as st

from agent.cluster.view.config_text_cache import ConfigText
from agent.edits import diff as module
from store.document import OVERRIDES, WWID_PREFIX, Document, changed_keys
from store.section_config import format_document


def difference(before: Document, after: Document) -> str:
    return module.edit_diff(ConfigText({}).updated_for(before), ConfigText({}).updated_for(after), changed_keys(before, after))


_HUNK = re.compile(r"@@ -(\d+)(?:,(\d+))? \+(\d+)(?:,(\d+))? @@")

sections = st.dictionaries(
    st.sampled_from(["defaults", *(f"{WWID_PREFIX}3600{number}" for number in range(8))]),
    st.dictionaries(st.sampled_from(["alias", "prio", "failback", "nodes"]), st.sampled_from(["a", "b", "c"]), max_size=4),
)


def patched(text: str, diff: str) -> str:
    """Apply a diff as patch(1) would, and assert that every context line and removed line matches."""
    old, new, at = text.splitlines(), [], 0
    for line in diff.splitlines()[2:]:
        if (hunk := _HUNK.fullmatch(line)) is not None:
            start = int(hunk[1]) - (hunk[2] != "0")
            new += old[at:start]
            at = start
        elif line[0] == "+":
            new.append(line[1:])
        else:
            assert old[at] == line[1:]
            new += [line[1:]] if line[0] == " " else []
            at += 1
    return "".join(f"{line}\n" for line in [*new, *old[at:]])


@given(sections, sections)
def test_applying_the_diff_to_the_old_text_gives_the_new_text(before: Document, after: Document) -> None:
    diff = difference(before, after)
    assert patched(format_document(before), diff) == format_document(after)
    assert bool(diff) == (format_document(before) != format_document(after))


def test_both_documents_are_shown_with_context_lines() -> None:
    before = {WWID_PREFIX + "3600a": {"alias": "a", "prio": "alua"}, OVERRIDES: {"text": "one\n"}}
    after = {WWID_PREFIX + "3600a": {"alias": "b", "prio": "alua"}, OVERRIDES: {"text": "two\n"}}
    assert difference(before, after).splitlines() == [
        "--- config (now)",
        "+++ config (after)",
        "@@ -1,4 +1,4 @@",
        " wwid: 3600a",
        "-\talias a",
        "+\talias b",
        " \tprio alua",
        " ",
        "--- overrides (now)",
        "+++ overrides (after)",
        "@@ -1 +1 @@",
        "-one",
        "+two",
    ]


def test_a_change_of_every_lun_takes_linear_time() -> None:
    before = {f"{WWID_PREFIX}3600{number:028x}": {"alias": f"l{number}x", "prio": "alua", "no-path-retry": "12"} for number in range(4096)}
    after = {key: {**options, "no-path-retry": "13"} for key, options in before.items()}
    begun = time.process_time()
    assert difference(before, after).count("\n+\tno-path-retry 13") == 4096
    assert time.process_time() - begun < 5, "lines of different LUNs were compared with each other"

"""The texts of the web page: each has one English source and one translation, and each is used."""

import ast
import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from agent.base.german import CATALOGUE, german_texts
from agent.cluster.diagnosis import cause_hints
from agent.cluster.diagnosis.reasons.wording import OTHER_PATHS, STEPS, WITH_AGENT
from agent.cluster.events.kinds import EVENT_KINDS
from agent.features.audit.checks.table import CHECKS
from agent.features.audit.report.answer_phrases import BEYOND_THE_HOST, TEMPLATES
from agent.features.audit.report.blind_spots import BLIND_SPOTS
from agent.features.audit.report.conclusion import CONCLUSIONS
from agent.features.audit.report.document import DOUBT_TITLE
from agent.web.page import AGENT_TEXTS, CODES, GERMAN, agent_texts, page_files
from apply.cells.audit.layers import Kind
from store.codes.advice import Advice
from store.codes.table import CONDITIONS

Text = str | dict[str, str]
SOURCES = {name: file.data.decode() for name, file in page_files().items()}
ROOT = Path(__file__).parents[3]
WORDS_OF_A_REPEAT = 6
OWN_LABELS = {
    "api.late-write-hint": "the browser's own timeout",
    "configuration.uncertain-what": "the browser's own timeout",
    "problem.omitted": "the end of a list that the page has cut",
    "multipath.none-add": "a button",
    "configuration.maps-released": "a heading",
    "audit.help": "the question below the title of a panel",
    "san.stop.yes": "the heading of an answer, which only resembles the summary of its route",
    "san.stop.would-lose": "the heading of a list, with its number",
    "conflicts.trial": "explains the page's buttons",
    "conflicts.trials-ended": "explains the page's buttons",
    "tasks.resize.what": "explains a dialog before the agent is asked",
    "tasks.retire.what": "explains a dialog before the agent is asked",
    "tasks.resize.pvresize": "a checkbox",
    "tasks.retire.unknown-what": "explains checkboxes",
}
"""The texts of en.js that may share words with a string in Python."""
CAUSE_VALUES = {"part", "parts", "paths", "luns", "nodes", "n"}
"""The values that san/causes.js passes."""


def own_texts() -> dict[str, Text]:
    """Return the texts of en.js."""
    entries = re.findall(r'^  "([^"]+)": (.*),$', SOURCES["strings/en.js"], re.MULTILINE)
    assert len(dict(entries)) == SOURCES["strings/en.js"].count('": '), "every line is a key with its text, and no key is there twice"
    return {key: json.loads(text.replace('{ one: "', '{ "one": "').replace('", other: "', '", "other": "')) for key, text in entries}


def audit_texts() -> dict[str, Text]:
    """Return the English texts that the audit's report sends."""
    texts: dict[str, Text] = {"check-warning.doubt": DOUBT_TITLE}
    texts |= {f"check.{check.code}": check.title for check in CHECKS}
    texts |= {f"check-warning.{check.code}": check.fault for check in CHECKS if check.fault}
    texts |= {f"audit.phrase.{key}": template for key, template in TEMPLATES.items()}
    texts |= {f"audit.conclusion.{key}": forms for key, forms in CONCLUSIONS.items()}
    texts |= {f"audit.beyond.{code}": words for code, words in BEYOND_THE_HOST.items()}
    return texts | {f"blind-spot.{spot.topic}": spot.text for spot in BLIND_SPOTS}


def step_texts() -> dict[str, Text]:
    """Return the next steps. The agent sends them in English, with the key and the values for a translation."""
    texts: dict[str, Text] = {f"reason.step.{key}": " ".join([*sentences, WITH_AGENT.get(key, "")]) for key, sentences in STEPS.items()}
    texts["reason.others"] = OTHER_PATHS
    hints = [*vars(cause_hints).values(), *cause_hints.ON_WORKING_LINKS.values(), *(entry.advice for entry in CONDITIONS.values())]
    return texts | {f"problem.next.{hint.key}": hint.text for hint in hints if isinstance(hint, Advice) and hint.key}


def title_parts() -> dict[str, Text]:
    """Return the parts from which the page builds the German title of a problem. The English title is the agent's message."""
    parts = german_texts("san.cause.", "problem.hanging")
    del parts["san.cause.show"]
    return parts


def generated(name: str) -> Any:
    return json.loads(SOURCES[name].partition("export default ")[2].rstrip(";\n"))


def forms(text: Text) -> dict[str, str]:
    return text if isinstance(text, dict) else {"": text}


def placeholders(text: Text) -> set[str]:
    return set(re.findall(r"{(\w+)}", " ".join(forms(text).values())))


def test_every_text_has_one_source_and_a_translation_with_the_same_placeholders() -> None:
    entries = [*own_texts().items(), *agent_texts().items(), *audit_texts().items(), *step_texts().items(), *title_parts().items()]
    german = german_texts()
    assert sorted(key for key, _ in entries) == sorted(re.findall(r'^  "([^"]+)": ', CATALOGUE.read_text(), re.MULTILINE)) == sorted(german)
    for key, text in entries:
        assert placeholders(text) == placeholders(german[key]), key
        assert list(forms(text)) == list(forms(german[key])) in ([""], ["one", "other"]), key
        assert all(forms(german[key]).values()), key


def test_the_parts_of_a_german_title_use_only_the_values_of_a_cause() -> None:
    assert {name for text in title_parts().values() for name in placeholders(text)} == CAUSE_VALUES


def phrases(text: str) -> set[tuple[str, ...]]:
    """Return each run of consecutive words that is long enough to count as a repeat."""
    words = re.findall(r"[\w'-]+", re.sub(r"{[^}]*}", " ", text).lower())
    return {tuple(words[start : start + WORDS_OF_A_REPEAT]) for start in range(len(words) - WORDS_OF_A_REPEAT + 1)}


def python_strings() -> Iterator[str]:
    """Yield the strings of the four packages, without docstrings."""
    for package in ("agent", "apply", "gossip", "store"):
        for file in (ROOT / package).rglob("*.py"):
            docstrings = set()
            for node in ast.walk(ast.parse(file.read_text())):
                if isinstance(node, ast.Expr):
                    docstrings.add(node.value)
                elif isinstance(node, ast.Constant) and isinstance(node.value, str) and node not in docstrings:
                    yield node.value


def test_the_page_repeats_no_sentence_of_the_agent() -> None:
    written = {phrase for text in python_strings() for phrase in phrases(text)}
    repeats = {key for key, text in own_texts().items() if any(phrases(form) & written for form in forms(text).values())}
    assert repeats == OWN_LABELS.keys(), "show the agent's text, or list the sentence in `agent_texts`"


def test_the_page_gets_the_texts_of_the_agent_and_the_severity_of_every_code() -> None:
    assert generated(AGENT_TEXTS) == agent_texts() and generated(GERMAN) == german_texts()
    assert generated(CODES) == {code: entry.severity for code, entry in CONDITIONS.items()}


def test_the_translation_of_a_code_has_the_form_of_its_description() -> None:
    german = german_texts("code.")
    for code, entry in CONDITIONS.items():
        text = german[f"code.{code}"]
        assert text != entry.description and "\n" not in text and not text.endswith(".") and text.count("`") % 2 == 0, code


def test_the_page_has_a_noun_for_every_kind_of_layer() -> None:
    assert list(german_texts("layer.")) == [f"layer.{kind}" for kind in Kind]
    assert (agent_texts()["layer.guest"], german_texts()["layer.guest"]) == ("guest", "Gast")


def test_the_template_of_an_event_uses_its_documented_fields() -> None:
    for name, kind in EVENT_KINDS.items():
        if kind.template:
            assert placeholders(kind.template.text) <= set(re.findall(r"`(\w+)`", kind.about)) | {"node", "wwid", "paths", "count"}, name
            assert bool(kind.template.singular) is bool(kind.count_field), name


def test_every_referenced_text_exists_and_every_text_is_used() -> None:
    keys = [*own_texts(), *agent_texts(), *step_texts(), *title_parts()]
    pages = "".join(text for name, text in SOURCES.items() if name.endswith(".html"))
    code = "".join(text for name, text in SOURCES.items() if name.endswith(".js") and not name.startswith("strings/"))
    asked = set(re.findall(r'\bt\("([^"]+)"', code)) | set(re.findall(r'data-(?:text|label|placeholder)="([^"]+)"', pages))
    assert asked - set(keys) == set()
    parts = set(re.findall(r"`([a-z.-]+\.)\$\{", code))
    quoted = set(re.findall(r'"([a-z][\w-]*\.[\w.-]+)"', code))
    unused = [key for key in keys if key not in asked | quoted and not any(key.startswith(part) for part in parts)]
    assert unused == []

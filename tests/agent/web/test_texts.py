"""The texts of the web page: each has one English source and one translation, and each is used."""

import json
import re
from typing import Any

from agent.base.german import CATALOGUE, german_texts
from agent.cluster.events.kinds import EVENT_KINDS
from agent.features.audit.checks.table import CHECKS
from agent.features.audit.report.blind_spots import BLIND_SPOTS
from agent.features.audit.report.document import DOUBT_TITLE
from agent.web.page import AGENT_TEXTS, CODES, GERMAN, agent_texts, page_files
from apply.cells.audit.layers import Kind
from store.codes.table import CONDITIONS

Text = str | dict[str, str]
SOURCES = {name: file.data.decode() for name, file in page_files().items()}


def own_texts() -> dict[str, Text]:
    """Return the texts of en.js."""
    entries = re.findall(r'^  "([^"]+)": (.*),$', SOURCES["strings/en.js"], re.MULTILINE)
    assert len(dict(entries)) == SOURCES["strings/en.js"].count('": '), "every line is a key with its text, and no key is there twice"
    return {key: json.loads(text.replace('{ one: "', '{ "one": "').replace('", other: "', '", "other": "')) for key, text in entries}


def audit_texts() -> dict[str, Text]:
    """Return the English texts of the fields that the audit's report also has in German."""
    texts: dict[str, Text] = {"check-warning.doubt": DOUBT_TITLE}
    texts |= {f"check.{check.code}": check.title for check in CHECKS}
    texts |= {f"check-warning.{check.code}": check.fault for check in CHECKS if check.fault}
    return texts | {f"blind-spot.{spot.topic}": spot.text for spot in BLIND_SPOTS}


def generated(name: str) -> Any:
    return json.loads(SOURCES[name].partition("export default ")[2].rstrip(";\n"))


def forms(text: Text) -> dict[str, str]:
    return text if isinstance(text, dict) else {"": text}


def placeholders(text: Text) -> set[str]:
    return set(re.findall(r"{(\w+)}", " ".join(forms(text).values())))


def test_every_text_has_one_source_and_a_translation_with_the_same_placeholders() -> None:
    entries = [*own_texts().items(), *agent_texts().items(), *audit_texts().items()]
    german = german_texts()
    assert sorted(key for key, _ in entries) == sorted(re.findall(r'^  "([^"]+)": ', CATALOGUE.read_text(), re.MULTILINE)) == sorted(german)
    for key, text in entries:
        assert placeholders(text) == placeholders(german[key]), key
        assert list(forms(text)) == list(forms(german[key])) in ([""], ["one", "other"]), key
        assert all(forms(german[key]).values()), key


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
    english = own_texts()
    pages = "".join(text for name, text in SOURCES.items() if name.endswith(".html"))
    code = "".join(text for name, text in SOURCES.items() if name.endswith(".js") and not name.startswith("strings/"))
    asked = set(re.findall(r'\bt\("([^"]+)"', code)) | set(re.findall(r'data-(?:text|label|placeholder)="([^"]+)"', pages))
    assert asked - english.keys() - agent_texts().keys() == set()
    parts = set(re.findall(r"`([a-z.-]+\.)\$\{", code))
    quoted = set(re.findall(r'"([a-z][\w-]*\.[\w.-]+)"', code))
    unused = [key for key in english if key not in asked | quoted and not any(key.startswith(part) for part in parts)]
    assert unused == []

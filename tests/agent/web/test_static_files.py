"""The static files of the web page: completeness, no external or inline content, and matching translations."""

import graphlib
import json
import posixpath
import re
from pathlib import Path

import pytest

from agent.cluster.events.kinds import EVENT_KINDS
from agent.web.page import CODES, EVENTS, LAYERS, badge_icons, page_files
from agent.web.static_files import MEDIA_TYPES, STATIC, load_files
from apply.cells.audit.layers import Kind
from store.codes.table import CONDITIONS

FILES = page_files()
TEXT = {name: file.data.decode() for name, file in FILES.items()}
SCRIPTS = [name for name in TEXT if name.endswith(".js")]
PAGES = [name for name in FILES if name.endswith(".html")]


def test_every_file_is_served() -> None:
    made = {CODES, EVENTS, LAYERS, *badge_icons()}
    assert {path.relative_to(STATIC).as_posix() for path in STATIC.rglob("*") if path.is_file()} == set(FILES) - made
    assert {"index.html", "login.html", "main.js", "style.css"} <= set(FILES)
    assert all(file.etag.startswith('"') and file.media_type in MEDIA_TYPES.values() for file in FILES.values())


def imports_of(module: str) -> list[str]:
    targets = re.findall(r'^(?:import|export) .*from "([^"]+)";', TEXT[module], re.MULTILINE)
    return [posixpath.normpath(posixpath.join(posixpath.dirname(module), target)) for target in targets]


def with_imports(module: str) -> set[str]:
    """Return a module and all modules that it imports statically."""
    needed, todo = set(), [module]
    while todo:
        name = todo.pop()
        if name not in needed:
            needed.add(name)
            todo += imports_of(name)
    return needed


def test_the_scripts_have_no_import_cycle() -> None:
    graph = {name: imports_of(name) for name in SCRIPTS}
    assert set(graphlib.TopologicalSorter(graph).static_order()) == set(SCRIPTS)


@pytest.mark.parametrize("panel", ["overview", "multipath"])
def test_the_first_paint_preloads_exactly_the_files_it_needs(panel: str) -> None:
    shell = with_imports("main.js")
    assert set(re.findall(r'"/static/([^"]+\.js)"', TEXT["index.html"])) == shell, "see the modulepreload links of index.html"
    listed = TEXT["prefetch.js"].partition(f"{panel.upper()}_MODULES = [")[2].partition("]")[0]
    assert set(re.findall(r'"([^"]+)"', listed)) == with_imports(f"panels/{panel}.js") - shell, "see the lists of prefetch.js"


def test_only_files_of_the_page_are_served(tmp_path: Path) -> None:
    (tmp_path / "a").mkdir()
    for name in ("a/b.js", "c.py", "d.js~", ".e"):
        (tmp_path / name).write_text("x")
    assert set(load_files(tmp_path)) == {"a/b.js"}


@pytest.mark.parametrize("name", PAGES)
def test_pages_have_no_inline_or_external_content(name: str) -> None:
    text = TEXT[name]
    assert not re.search(r"<script(?![^>]*\bsrc=)|<style|\sstyle=|\son\w+=|javascript:", text)
    for address in re.findall(r'(?:src|href)="([^"]*)"', text):
        assert address == "#main" or address.removeprefix("/static/") in FILES, address


@pytest.mark.parametrize("name", SCRIPTS)
def test_scripts_import_existing_files_and_write_no_markup(name: str) -> None:
    text = TEXT[name]
    code = re.sub(r"^\s*//.*$", "", text, flags=re.MULTILINE)
    for target in re.findall(r'(?:[}\w] from|^import|import\()\s*"([^"]+)"(?=[;)])', code, re.MULTILINE):
        assert target.startswith("."), target
        found = (STATIC / name).parent.joinpath(target).resolve()
        assert found.relative_to(STATIC).as_posix() in FILES, target
    assert not re.search(r"innerHTML|outerHTML|insertAdjacentHTML|document\.write|\beval\(|new Function|DOMParser|srcdoc", code)
    assert text.startswith("//"), "a module starts with a description"


@pytest.mark.parametrize("name", [name for name in FILES if name.endswith(".css")])
def test_styles_load_nothing(name: str) -> None:
    assert not re.search(r"url\(|@import", TEXT[name])


def catalogue(language: str) -> dict[str, str]:
    """Return the keys of a translation catalogue with the source text of their values."""
    return dict(re.findall(r'^  "([^"]+)": (.*),$', TEXT[f"strings/{language}.js"], re.MULTILINE))


def test_both_languages_have_matching_entries() -> None:
    english, german = catalogue("en"), catalogue("de")
    assert list(english) == list(german), "the same keys in the same order"
    assert len(english) == TEXT["strings/en.js"].count('": '), "every line is a key with its text, and no key is there twice"
    for key, text in english.items():
        assert set(re.findall(r"{(\w+)}", text)) == set(re.findall(r"{(\w+)}", german[key])), key
        assert text.startswith("{") == german[key].startswith("{"), key
        assert not text.startswith("{") or ("one:" in text and "other:" in text and "other:" in german[key]), key


def test_the_page_has_a_text_and_a_severity_for_every_code() -> None:
    found = json.loads(TEXT[CODES].partition("export default ")[2].rstrip(";\n"))
    assert found == {code: {"severity": entry.severity, "en": entry.description, "de": entry.german} for code, entry in CONDITIONS.items()}


def test_the_page_has_a_noun_for_every_kind_of_layer() -> None:
    nouns = json.loads(TEXT[LAYERS].partition("export default ")[2].rstrip(";\n"))
    assert list(nouns) == list(Kind) and nouns["guest"] == {"en": "guest", "de": "Gast"}


def test_the_page_has_a_text_for_every_event_kind() -> None:
    found = json.loads(TEXT[EVENTS].partition("export default ")[2].rstrip(";\n"))
    assert list(found) == list(EVENT_KINDS)
    for name, kind in EVENT_KINDS.items():
        assert found[name]["en"]["name"] == kind.english and found[name]["de"]["name"] == kind.german
        members = [set(re.findall(r"{(\w+)}", output.text)) for output in kind.templates or ()]
        assert not members or members[0] == members[1] <= set(re.findall(r"`(\w+)`", kind.about)) | {"node", "wwid", "paths", "count"}, name
        assert all(bool(output.singular) is bool(kind.count_field) for output in kind.templates or ()), name


def test_every_referenced_text_exists_and_every_text_is_used() -> None:
    english = catalogue("en")
    pages = "".join(TEXT[name] for name in PAGES)
    code = "".join(TEXT[name] for name in SCRIPTS if not name.startswith("strings/"))
    asked = set(re.findall(r'\bt\("([^"]+)"', code)) | set(re.findall(r'data-(?:text|label|placeholder)="([^"]+)"', pages))
    assert asked <= set(english), asked - set(english)
    parts = set(re.findall(r"`([a-z.-]+\.)\$\{", code))
    quoted = set(re.findall(r'"([a-z][\w-]*\.[\w.-]+)"', code))
    unused = [key for key in english if key not in asked | quoted and not any(key.startswith(part) for part in parts)]
    assert unused == []

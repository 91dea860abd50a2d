"""The static files of the web page: completeness, and no external or inline content."""

import graphlib
import posixpath
import re
from pathlib import Path

import pytest

from agent.web.page import AGENT_TEXTS, CODES, EVENTS, GERMAN, badge_icons, page_files
from agent.web.static_files import MEDIA_TYPES, STATIC, load_files

FILES = page_files()
TEXT = {name: file.data.decode() for name, file in FILES.items()}
SCRIPTS = [name for name in TEXT if name.endswith(".js")]
PAGES = [name for name in FILES if name.endswith(".html")]


def test_every_file_is_served() -> None:
    made = {AGENT_TEXTS, CODES, EVENTS, GERMAN, *badge_icons()}
    assert {path.relative_to(STATIC).as_posix() for path in STATIC.rglob("*") if path.is_file()} == set(FILES) - made | {"strings/de.json"}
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


def test_one_module_marks_old_data_and_one_creates_the_dialogs_that_it_marks() -> None:
    assert {name for name, text in TEXT.items() if "is-stale" in text} == {"freshness.js", "style.css"}
    assert [name for name in SCRIPTS if re.search(r'h\("dialog"|showModal|showPopover', TEXT[name])] == ["widgets/dialog.js"]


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

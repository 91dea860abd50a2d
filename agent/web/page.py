"""The complete file set of the web page: static files, icons, and modules generated from the tables of codes, events and layers."""

import json

from agent.base.demo_agent import is_demo_agent
from agent.cluster.events.kinds import EVENT_KINDS
from agent.features.audit.layers.nouns import NOUNS
from agent.web.static_files import StaticFile, load_files, make_static_file
from store.codes.table import CONDITIONS

CODES, EVENTS, LAYERS = "strings/codes.js", "strings/events.js", "strings/layers.js"
_STYLES = {"failed": ("#b1231c", "#fff", 3), "degraded": ("#f1bb4e", "#000", 16)}
"""Background colour, text colour and corner radius per state. One is a square and one a disc, so they differ in more than colour."""
_COUNTS = {**{str(count): str(count) for count in range(1, 10)}, "many": "9+"}


def page_files() -> dict[str, StaticFile]:
    """Return all files of the page, by path."""
    generated = {CODES: _codes_module(), EVENTS: _events_module(), LAYERS: _layers_module()}
    icons = {name: make_static_file(".svg", text.encode()) for name, text in badge_icons().items()}
    files = {**load_files(), **icons, **{name: make_static_file(".js", text.encode()) for name, text in generated.items()}}
    if is_demo_agent():
        files |= {name: _page_of_the_demo(file) for name, file in files.items() if name.endswith(".html")}
    return files


def _page_of_the_demo(page: StaticFile) -> StaticFile:
    """Return an HTML page whose commands reach the demo. Its attribute `data-demo` tells widgets/command.js to do the same."""
    data = page.data.replace(b"<html ", b"<html data-demo ").replace(b">pathmesh ", b">pathmesh --demo ")
    return make_static_file(".html", data)


def _codes_module() -> str:
    codes = {code: {"severity": entry.severity, "en": entry.description, "de": entry.german} for code, entry in CONDITIONS.items()}
    return _js_module("The severity and the translated description of each code, generated from the agent's code table.", codes)


def _events_module() -> str:
    kinds = {}
    for name, kind in EVENT_KINDS.items():
        english, german = kind.templates or (None, None)
        words = {"en": {"name": kind.english, "says": english}, "de": {"name": kind.german, "says": german}}
        kinds[name] = {"subject": kind.subject, "number": kind.count_field, **words}
    return _js_module("The group and the translated description of each kind of event, generated from the agent's event table.", kinds)


def _layers_module() -> str:
    nouns = {kind: {"en": noun.english, "de": noun.german} for kind, noun in NOUNS.items()}
    return _js_module("The translated noun of each kind of layer, generated from the audit's table.", nouns)


def _js_module(comment: str, content: object) -> str:
    return f"// {comment}\n\nexport default {json.dumps(content, ensure_ascii=False, separators=(',', ':'))};\n"


def badge_icons() -> dict[str, str]:
    """Return the SVG source of each favicon with a problem count, by path. The page may not display images that it generates itself."""
    return {
        f"icons/{state}-{name}.svg": (
            f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32"><rect width="32" height="32" rx="{radius}" fill="{background}"/>'
            f'<text x="16" y="24" text-anchor="middle" font-family="sans-serif" font-size="22" font-weight="700" fill="{foreground}">'
            f"{count}</text></svg>"
        )
        for state, (background, foreground, radius) in _STYLES.items()
        for name, count in _COUNTS.items()
    }

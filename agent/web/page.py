"""The complete file set of the web page: static files, icons, and modules generated from the tables of codes and event kinds."""

import json

from agent.events.kinds import KINDS
from agent.web.files import File, file_of, load_files
from agent.web.icons import counting_icons
from store.codes.table import TABLE

CODES, EVENTS = "strings/codes.js", "strings/events.js"


def page_files() -> dict[str, File]:
    """Return all files of the page, by path."""
    generated = {CODES: _codes(), EVENTS: _events()}
    icons = {name: file_of(".svg", text.encode()) for name, text in counting_icons().items()}
    return {**load_files(), **icons, **{name: file_of(".js", text.encode()) for name, text in generated.items()}}


def _codes() -> str:
    codes = {code: {"severity": entry.severity, "en": entry.words, "de": entry.german} for code, entry in TABLE.items()}
    return _module("What the agent's codes mean, from its own table: how grave each is, and its words in each language.", codes)


def _events() -> str:
    kinds = {}
    for name, kind in KINDS.items():
        english, german = kind.says or (None, None)
        words = {"en": {"name": kind.english, "says": english}, "de": {"name": kind.german, "says": german}}
        kinds[name] = {"subject": kind.subject, "number": kind.number, **words}
    return _module("The kinds of events, from the agent's own table: what they are about, and their words in each language.", kinds)


def _module(about: str, content: object) -> str:
    return f"// {about}\n\nexport default {json.dumps(content, ensure_ascii=False, separators=(',', ':'))};\n"

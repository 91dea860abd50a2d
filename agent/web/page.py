"""The complete file set of the web page: static files, icons, and modules generated from the agent's tables and from de.json."""

import json

from agent.base.demo_agent import is_demo_agent
from agent.base.german import german_texts
from agent.base.shared_texts import SharedText
from agent.base.value_sources import VALUE_SOURCES
from agent.cluster.diagnosis.reasons.wording import NAMES as REASON_NAMES
from agent.cluster.events.direct_use_events import DIRECT_USE_ENDED
from agent.cluster.events.kinds import EVENT_KINDS
from agent.features.accept.endings import Ending
from agent.features.audit.layers.nouns import NOUNS
from agent.reports.san.ok_to_stop import SCOPE
from agent.web.static_files import StaticFile, load_files, make_static_file
from apply.cells.audit.boot import UNLIMITED
from apply.config.nvme_targets import describe_wait
from store.codes.table import CONDITIONS
from store.wording import capitalized, with_full_stop

AGENT_TEXTS, GERMAN, CODES, EVENTS = "strings/agent.js", "strings/de.js", "strings/codes.js", "strings/events.js"
_STYLES = {"failed": ("#b1231c", "#fff", 3), "degraded": ("#f1bb4e", "#000", 16)}
"""Background colour, text colour and corner radius per state. One is a square and one a disc, so they differ in more than colour."""
_COUNTS = {**{str(count): str(count) for count in range(1, 10)}, "many": "9+"}


def page_files() -> dict[str, StaticFile]:
    """Return all files of the page, by path."""
    icons = {name: make_static_file(".svg", text.encode()) for name, text in badge_icons().items()}
    files = {**load_files(), **icons, **{name: make_static_file(".js", text.encode()) for name, text in _generated_modules().items()}}
    if is_demo_agent():
        files |= {name: _page_of_the_demo(file) for name, file in files.items() if name.endswith(".html")}
    return files


def _page_of_the_demo(page: StaticFile) -> StaticFile:
    """Return an HTML page whose commands reach the demo. Its attribute `data-demo` tells widgets/command.js to do the same."""
    data = page.data.replace(b"<html ", b"<html data-demo ").replace(b">pathmesh ", b">pathmesh --demo ")
    return make_static_file(".html", data)


def agent_texts() -> dict[str, str | dict[str, str]]:
    """Return the English texts that the page takes from the agent's tables, by their keys in the German catalogue."""
    texts: dict[str, str | dict[str, str]] = {f"code.{code}": entry.description for code, entry in CONDITIONS.items()}
    texts |= {f"layer.{kind}": noun.english for kind, noun in NOUNS.items()}
    texts |= {f"reason.name.{reason}": name for reason, name in REASON_NAMES.items()}
    texts |= {f"value-source.{source}": words for source, words in VALUE_SOURCES.items()}
    texts |= {"san.stop.scope": SCOPE, "events.text.direct-use-ended": DIRECT_USE_ENDED}
    texts |= {f"accept.ends.{ending.key}": with_full_stop(ending) for ending in Ending}
    texts["configuration.waits-forever"] = describe_wait(UNLIMITED)
    for shared in SharedText:
        ended = shared if shared.endswith(":") else with_full_stop(shared)
        texts[f"shared.{shared.name.lower().replace('_', '-')}"] = capitalized(ended)
    for name, kind in EVENT_KINDS.items():
        texts[f"event-name.{name}"] = kind.english
        if template := kind.template:
            texts[f"event.{name}"] = {"one": template.singular, "other": template.text} if template.singular else template.text
    return texts


def _generated_modules() -> dict[str, str]:
    severities = {code: entry.severity for code, entry in CONDITIONS.items()}
    kinds = {name: {"subject": kind.subject, "number": kind.count_field} for name, kind in EVENT_KINDS.items()}
    return {
        AGENT_TEXTS: _js_module("The English texts of the agent's tables.", agent_texts()),
        GERMAN: _js_module("The German texts, from de.json.", german_texts()),
        CODES: _js_module("The severity of each code.", severities),
        EVENTS: _js_module("The group of each kind of event, and the field that selects its singular.", kinds),
    }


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

"""The changes of the configuration that can select another path checker. One that the array rejects fails every path."""

from apply.syntax.reader import read_conf
from store.document import DEFAULTS, OVERRIDES, Options

CHECKER_SECTIONS = (DEFAULTS, OVERRIDES)
"""The section of a LUN cannot select a checker."""
_KEYWORDS = ("path_checker", "detect_checker")


def changes_checker(key: str, before: Options | None, after: Options | None) -> bool:
    """Return whether two versions of a section differ in a setting of the checker."""
    return key in CHECKER_SECTIONS and _settings(key, before or {}) != _settings(key, after or {})


def _settings(key: str, options: Options) -> list[object]:
    if key == DEFAULTS:
        return [options.get(keyword.replace("_", "-")) for keyword in _KEYWORDS]
    root = read_conf(options.get("text", ""))
    settings: list[object] = []
    for section in (*root.sections("defaults", "overrides"), *root.devices()):
        if values := section.values(*_KEYWORDS):
            settings.append((section.keyword, section.values("vendor", "product", "revision"), values))
    return settings

"""The files that a configuration stands for according to the manual, written without Pathmesh's renderer.

The real tools read them in a dry run. That shows which values, names and paths the maps should get, so the judge needs no model of
multipathd's precedence.
"""

from tests.support.configurations.keywords import DEFAULTS, DEVICE, KEYWORDS, MULTIPATH, OLD, OVERRIDES, SYNONYMS
from tests.support.configurations.model import MAIN_FILE

PATHMESH_FILE = "conf.d/90-pathmesh.conf"

# The rows of "Which option wins" in docs/how-to/configuration.md.
_OF_PORTS = {"fast_io_fail_tmo", "dev_loss_tmo", "eh_deadline"}
_OF_ARRAYS = {"path_grouping_policy", "prio", "prio_args", "features"}
_OLD_SPELLINGS = {"always": "yes", "unused": "no", "never": "no"}


def settings_of(options, release):
    """Return Pathmesh's options as keywords and values, without those that the release does not know."""
    settings = {}
    for name, written in options.items():
        keyword = name.replace("-", "_")
        value = f"{written} 0" if keyword == "path_selector" else written
        if keyword == "flush_on_last_del" and release == OLD:
            value = _OLD_SPELLINGS.get(value, value)
        elif keyword == "flush_on_last_del":
            value = {"yes": "always", "no": "unused"}.get(value, value)
        is_known = keyword in KEYWORDS and value in (*KEYWORDS[keyword].values_in(release), *KEYWORDS[keyword].risky_values)
        if is_known or keyword == "alias":
            settings[keyword] = value
    return settings


def merged(sections):
    """Return the last value of each keyword in these sections."""
    return {SYNONYMS.get(keyword, keyword): value for section in sections for keyword, value in section.settings}


def pathmesh_sections(configuration):
    """Return the settings of Pathmesh's main file: `defaults`, `overrides`, and those of each LUN by WWID."""
    free_form = configuration.overrides
    for_devices = merged([*free_form.at(OVERRIDES), *free_form.at(DEVICE)])
    sections = {DEFAULTS: {}, OVERRIDES: {}}
    for_luns = {}
    for keyword, written in settings_of(configuration.defaults, configuration.release).items():
        value = merged(free_form.at(DEFAULTS)).get(keyword, written)
        is_per_lun = MULTIPATH in KEYWORDS[keyword].places and keyword not in {*_OF_ARRAYS, "reservation_key"}
        if keyword not in for_devices and is_per_lun:
            for_luns[keyword] = value
        elif keyword not in for_devices and keyword in _OF_PORTS:
            sections[OVERRIDES][keyword] = value
        else:
            sections[DEFAULTS][keyword] = value
    for wwid, options in configuration.luns.items():
        sections[wwid] = {**for_luns, **settings_of(options, configuration.release)}

    sections[DEFAULTS]["user_friendly_names"] = "no"
    of_host = merged(section for file in configuration.host_files.values() for section in file.at(DEFAULTS))
    if of_host.get("find_multipaths") not in ("no", "off", "greedy"):
        sections[DEFAULTS]["find_multipaths"] = "strict"
    if not any("recheck_wwid" in merged([*file.at(DEFAULTS), *file.at(OVERRIDES)]) for file in configuration.files.values()):
        sections[DEFAULTS].setdefault("recheck_wwid", "yes")
    return sections


def reference_files(configuration):
    """Return the texts of all drop-ins by name."""
    sections = pathmesh_sections(configuration)
    luns = [_block("multipath", {"wwid": wwid, **sections[wwid]}) for wwid in configuration.luns]
    exceptions = [f'wwid "^{wwid}$"\n' for wwid in configuration.luns]
    main = _block(DEFAULTS, sections[DEFAULTS]) + _block(OVERRIDES, sections[OVERRIDES])
    main += "blacklist_exceptions {\n" + "".join(exceptions) + "}\nmultipaths {\n" + "".join(luns) + "}\n"
    return {PATHMESH_FILE: main, **{name: file.text for name, file in configuration.files.items() if name != MAIN_FILE}}


def _block(name, settings):
    lines = "".join(f'{keyword} "{value}"\n' for keyword, value in settings.items())
    return f"{name} {{\n{lines}}}\n"

"""The evidence that each refusal, error and problem needs. A code without a rule here counts as false."""

import re
from itertools import pairwise

from tests.host.configurations.case import disk_of, luns_in, matches, path_of
from tests.host.configurations.maps import map_differences
from tests.host.configurations.reference import merged, settings_of
from tests.support.configurations.keywords import DEFAULTS, DEVICE, FIXED_BY_PATHMESH, GROUPS, MULTIPATH, OVERRIDES

_MARGINAL, _SAN_PATH_ERR = ({keyword.replace("_", "-") for keyword in group} for group in GROUPS)
_PLACES = {"multipaths": MULTIPATH, "overrides": OVERRIDES, "storage device": DEVICE, "defaults": DEFAULTS}
"""The places of a file, by the words with which the tools name an origin."""


def is_true(case, finding):
    """Return whether there is evidence for a finding, which has a `code`, a `message` and perhaps a `hint`."""
    rule = _RULES.get(finding["code"])
    return rule is not None and bool(rule(case, finding))


def _named_luns(case, finding):
    """Return the LUNs that a finding names by WWID or by the name of their map."""
    text = f"{finding['message']} {finding.get('key', '')} {finding.get('ids', '')}"
    words = {word.strip(".:") for word in re.findall(r"[\w.+:-]+", text)}
    return {*luns_in(text), *(wwid for wwid, kernel in case.host.maps.items() if kernel.name in words)}


def _for_each_lun(condition):
    def rule(case, finding):
        luns = _named_luns(case, finding)
        return luns and all(condition(case, wwid, finding) for wwid in luns)

    return rule


# -- refusals ---------------------------------------------------------------------------------------------------------


def _options(case, finding):
    luns = luns_in(finding["key"])
    return case.configuration.luns[luns[0]] if luns else case.configuration.defaults


def _line_of_overrides(case, finding):
    number = int(re.match(r"line (\d+)", finding["message"])[1])
    return case.configuration.overrides.text.splitlines()[number - 1].split()[0]


def _is_fixed(case, finding):
    return _line_of_overrides(case, finding) in FIXED_BY_PATHMESH


def _overrides_hide(case, wwid, finding):
    """The overrides go to all nodes, so an exception in one host's own files does not count."""
    if case.dry_run.is_blacklisted(wwid):
        return True
    named = re.search(r"this (\w+) rule", finding["message"])
    if named is None:
        return False
    criterion = named[1]
    own_exception = re.search(rf"^blacklist_exceptions {{\n(?:\s.*\n)*?\s+{criterion}\s", case.configuration.overrides.text, re.MULTILINE)
    return case.dry_run.is_excepted(wwid, criterion) and not own_exception


def _lacks_marginal_options(case, finding):
    return set() < _MARGINAL & {*case.configuration.defaults, *_options(case, finding)} < _MARGINAL


def _has_two_error_detections(case, finding):
    options = _options(case, finding)
    has_fpin = case.configuration.defaults.get("marginal-pathgroups") == "fpin"
    return has_fpin + bool(_MARGINAL & set(options)) + bool(_SAN_PATH_ERR & set(options)) > 1


def _is_detected(case, wwid, finding):
    option, value = re.search(r"([\w-]+) (\w+) has no effect", finding["message"]).groups()
    choice = case.dry_run.choices(wwid)[option.replace("-", "_")]
    return "autodetected" in choice.origin and choice.value != value == case.configuration.luns[wwid][option]


def _has_impossible_timeouts(case, _):
    """The kernel accepts at most 600 seconds while fast_io_fail_tmo is off."""
    return case.configuration.defaults.get("fast-io-fail-tmo") == "off" and case.configuration.defaults.get("dev-loss-tmo") == "infinity"


def _has_impossible_intervals(case, _):
    defaults = case.configuration.defaults
    return int(defaults["max-polling-interval"]) < int(defaults.get("polling-interval", 5))


# -- errors and problems ----------------------------------------------------------------------------------------------


def _is_overridden(case, finding):
    message = finding["message"]
    if "user_friendly_names" in message:
        return any(_names_the_friendly_line(case, wwid, message) for wwid in case.configuration.luns)
    if any(re.search(rf"\b{found.keyword}\b", message) and found.path in message for found in case.overridden()):
        return True
    setters = [path_of(name) for name, file in case.configuration.files.items() if "max_polling_interval" in merged(file.at(DEFAULTS))]
    return case.is_polling_capped() and "max_polling_interval" in message and any(path in message for path in setters[-1:])


def _names_the_friendly_line(case, wwid, message):
    """Return whether a LUN gets a friendly name, and the message has the file and the line that cause it."""
    named = re.search(r"(/etc/[\w./-]+\.conf)(?:, line |:)(\d+)", message)
    if not case.dry_run.gets_friendly_name(wwid) or named is None or case.line(*named.groups()) != ("user_friendly_names", "yes"):
        return False
    return named[1] in files_that_set(case, wwid, "user_friendly_names")


def files_that_set(case, wwid, keyword):
    """Return the generated files that give a LUN the value that the tools select, in the kind of section that the tools name."""
    choice = case.dry_run.choices(wwid)[keyword]
    place = next((place for words, place in _PLACES.items() if words in choice.origin), "")
    paths = []
    for name, file in case.configuration.files.items():
        for settings in (merged([section]) for section in file.at(place)):
            if settings.get(keyword) == choice.value and matches(settings, disk_of(wwid)) and settings.get("wwid", wwid) == wwid:
                paths.append(path_of(name))
    return paths


def _has_named_obstacle(case, wwid, finding):
    obstacle = case.obstacle(wwid)
    return obstacle and obstacle in f"{finding['message']} {finding.get('hint', '')}"


def _kernel_rejects_map(case, wwid, finding):
    blames_another_cause = "was not created:" in finding["message"]
    return case.obstacle(wwid) == "selector" and wwid not in case.host.maps and not blames_another_cause


def _is_or_was_blacklisted(case, wwid, finding):
    is_about_the_past = "when the configuration was loaded" in finding["message"]
    return case.dry_run.is_blacklisted(wwid) and (wwid not in case.host.maps or is_about_the_past)


def _checker_is_rejected(case, wwid, finding):
    named = re.search(r"with the path checker (\w+)", finding["message"])
    return case.dry_run.fails_checks(wwid) and (named is None or named[1] == case.dry_run.choices(wwid)["path_checker"].value)


def _is_unsupported(case, finding):
    configuration = case.configuration
    for options in (configuration.defaults, *configuration.luns.values()):
        for name, value in options.items():
            if f"{name} {value}" in finding["message"] and not settings_of({name: value}, configuration.release):
                return True
    return False


def _awaits_restart(case, _):
    loaded, wanted = (config.defaults["marginal_pathgroups"] for config in (case.host.config, case.dry_run.config))
    return loaded != wanted


def _name_is_taken(case, wwid, _):
    wanted = case.configuration.luns.get(wwid, {}).get("alias", wwid)
    return any(kernel.name == wanted for other, kernel in case.host.maps.items() if other != wwid)


def _loses_map_or_name(case, wwid, _):
    return wwid in case.before and case.dry_run.name(wwid) != case.before[wwid].name


def _has_no_working_path(case, wwid, _):
    return case.is_dead(wwid)


def _map_differs(case, wwid, finding):
    """Without the hardware handler, the write cannot know that the tools detect ALUA, so only the map shows that."""
    policy = case.configuration.luns[wwid].get("path-grouping-policy")
    is_detected = "autodetected" in case.dry_run.choices(wwid)["path_grouping_policy"].origin
    groups = len(case.host.maps[wwid].groups)
    names_policy = f"in {groups} groups" in finding["message"] and f"(path_grouping_policy {policy})" in finding["message"]
    return map_differences(case, wwid) or (is_detected and names_policy)


def _queueing_has_changed(case, wwid, finding):
    """A new device section moves the entry that it extends behind the others, so that the entry's other values take precedence too."""
    message = finding["message"]
    for old, new in pairwise(maps[wwid] for maps in case.queueing if wwid in maps):
        if f"from `{old}` to `{new}`" in message:
            return True
        if (old == "off") != (new == "off") and ("now queues" if old == "off" else "no longer queues") in message:
            return True
    return False


_RULES = {
    "overrides-pinned": _is_fixed,
    "overrides-access": _is_fixed,
    "overrides-multipaths": lambda case, _: case.configuration.overrides.at(MULTIPATH),
    "overrides-blacklist": _for_each_lun(_overrides_hide),
    "marginal-path-incomplete": _lacks_marginal_options,
    "marginal-path-excludes": _has_two_error_detections,
    "detected-instead": _for_each_lun(_is_detected),
    "dev-loss-tmo": _has_impossible_timeouts,
    "polling-interval": _has_impossible_intervals,
    "overridden-locally": _is_overridden,
    "reconfigure-failed": _for_each_lun(_has_named_obstacle),
    "wwid-blacklisted": _for_each_lun(_is_or_was_blacklisted),
    "checker-rejected": _for_each_lun(_checker_is_rejected),
    "wwid-create-failed": _for_each_lun(_kernel_rejects_map),
    "alias-conflict": _for_each_lun(_name_is_taken),
    "foreign-map-affected": _for_each_lun(_loses_map_or_name),
    "render-unsupported-option": _is_unsupported,
    "restart-required": _awaits_restart,
    "map-differs": _for_each_lun(_map_differs),
    "map-harmed": _for_each_lun(_queueing_has_changed),
    "missing": _for_each_lun(lambda case, wwid, _: wwid not in case.host.maps),
    "all-paths-failed": _for_each_lun(_has_no_working_path),
    "paths-settling": _for_each_lun(lambda case, wwid, _: case.host.is_unchecked(wwid) or case.is_dead(wwid)),
    "io-hangs": _for_each_lun(_has_no_working_path),
}

"""The checks that the audit's warnings are true, and that it shows the values that the maps have."""

import re

from tests.host.configurations.bench import ASYMMETRIC_DISK
from tests.host.configurations.case import Mistake, disk_of, matches
from tests.host.configurations.causes import files_that_set, is_true
from tests.support.configurations.model import DISKS

_OF_THE_GUEST = ("adapter tcm_loopback: a program must set this adapter up", "paths of unknown origin on n1")
"""What the audit cannot check in this guest, whatever the configuration."""
_OF_A_DEAD_MAP = ("the LUN has no working path", "no path is known to be up", "the state of the map is pending")
_ORIGINS = {
    "detected": ("autodetected",),
    "fallback without ALUA": ("emergency fallback",),
    "built in": ("storage device configuration",),
    "default": ("multipath internal", "defaults"),
}


def check_audit(case, report):
    """Yield the mistakes in the audit after an applied write."""
    checks = {check["code"]: check for check in report["checks"]}
    for code, check in checks.items():
        for warning in check["warnings"]:
            if not (code in _RULES and _RULES[code](case, warning)):
                yield Mistake(f"false warning {code}", warning["evidence"])
        for gap in check["not_checked"]:
            if not _is_true_gap(case, gap["reason"]):
                yield Mistake(f"not checked: {code}", gap["reason"])
    for wwid in case.configuration.luns:
        if wwid in case.host.maps and not case.is_dead(wwid) and case.dry_run.name(wwid) and not case.host.is_unchecked(wwid):
            yield from _check_settings(case, wwid, _notes(checks["array-settings"], wwid))
            yield from _check_queueing_time(case, wwid, _notes(checks["outage-tolerance"], wwid))


def _is_true_gap(case, reason):
    if reason in _OF_A_DEAD_MAP:
        return any(case.is_dead(wwid) or case.host.is_unchecked(wwid) for wwid in case.host.maps)
    if reason == "a path is down or has no priority":
        return any(path.priority < 0 for wwid in case.host.maps for path in case.host.paths[wwid])
    return reason in _OF_THE_GUEST


def _notes(check, wwid):
    return "; ".join(note["text"] for note in check["notes"] if wwid in note["luns"])


def _check_settings(case, wwid, notes):
    shown = {keyword: (value, origin) for keyword, value, origin in re.findall(r"(\w+) (\w+) \(([^)]*)\)", notes)}
    choices = case.dry_run.choices(wwid)
    for keyword in ("path_grouping_policy", "prio", "detect_prio", "failback", "no_path_retry"):
        value, origin = shown.get(keyword, ("nothing", ""))
        wanted = choices[keyword].value.replace("undef", "fail")
        if value != wanted:
            yield Mistake("the audit shows a wrong value", f"{wwid}: {keyword} {value} ({origin}) instead of {choices[keyword]}")
        elif not _is_origin(case, wwid, keyword, origin):
            yield Mistake("the audit shows a wrong origin", f"{wwid}: {keyword} {value} ({origin}) instead of {choices[keyword]}")


def _is_origin(case, wwid, keyword, origin):
    choice = case.dry_run.choices(wwid)[keyword]
    files = files_that_set(case, wwid, keyword)
    if "feature" in choice.origin:
        return True  # The tools do not say which line has the feature.
    if origin in _ORIGINS:
        is_of_a_file = origin == "default" and files
        return any(words in choice.origin for words in _ORIGINS[origin]) and not is_of_a_file
    path, _, place = origin.partition(", ")
    if place.startswith("line ") and case.line(path, place.removeprefix("line ")) != (keyword, choice.value):
        return place.startswith("line ") and "queue_if_no_path" in case.line(path, place.removeprefix("line "))[1]
    return path in files or (path.endswith("90-pathmesh.conf") and "multipath.conf" in choice.origin)


def _check_queueing_time(case, wwid, notes):
    queueing = case.host.queueing[wwid]
    expected = "is not queued"
    if queueing == "on":
        expected = "is queued without a time limit"
    elif queueing.endswith(" chk"):
        expected = f"is queued for {int(queueing.split()[0]) * int(case.host.config.defaults['polling_interval'])} s"
    if expected not in notes:
        yield Mistake("the audit shows a wrong queueing time", f"{wwid}: {notes!r} instead of {expected!r}")


# -- warnings ---------------------------------------------------------------------------------------------------------


def _is_true_host_problem(case, warning):
    message, code = re.fullmatch(r"(.*) \(([\w-]+)\)", warning["evidence"], re.DOTALL).groups()
    return is_true(case, {"code": code, "message": message, "hint": warning["cure"], "ids": warning["luns"]})


def _parser_complains(case, warning):
    path, number = re.match(r"(\S+), line (\d+)", warning["evidence"]).groups()
    keyword, _ = case.line(path, number)
    # The parser mentions a deprecated keyword only once.
    return re.search(rf'{re.escape(path)} line {number}\b|deprecated option "{keyword}"', case.dry_run.warnings)


def _setting_misses(case, warning):
    """multipathd has read every file in this guest, so only the other two claims can be true."""
    if unmatched := re.search(r'section for vendor "(.*?)" and product "(.*?)" matches no LUN', warning["evidence"]):
        return not any(matches({"vendor": unmatched[1], "product": unmatched[2]}, disk) for disk in DISKS)
    hidden = re.search(r"(\w+) (\w+) in defaults reaches no LUN", warning["evidence"])
    return hidden and all(_array_value(case, wwid, hidden[1]) not in (None, hidden[2]) for wwid in case.host.maps)


def _array_value(case, wwid, keyword):
    values = [device[keyword] for device in case.host.config.devices if keyword in device and matches(device, disk_of(wwid))]
    return values[-1] if values else None


def _ignores_alua(case, warning):
    return all(disk_of(wwid).alua and case.dry_run.choices(wwid)["prio"].value not in ("alua", "sysfs") for wwid in warning["luns"])


def _mixes_paths(case, warning):
    return warning["luns"] == [ASYMMETRIC_DISK.wwid] and case.host.maps[ASYMMETRIC_DISK.wwid].groups == [2]


def _has_larger_requests(case, warning):
    sizes = case.host.request_kb
    return all(sizes[case.host.maps[wwid].device] > min(sizes[path] for path in case.devices[wwid]) for wwid in warning["luns"])


def _would_not_return(case, warning):
    return all(case.dry_run.name(wwid) != case.host.maps[wwid].name for wwid in warning["luns"])


_RULES = {
    "host-problem": _is_true_host_problem,
    "local-file-broken": _parser_complains,
    "setting-misses-lun": _setting_misses,
    "alua-ignored": _ignores_alua,
    "mixed-path-group": _mixes_paths,
    "requests-too-large": _has_larger_requests,
    "map-not-persistent": _would_not_return,
}

"""The checks that the maps have what an applied configuration asks for."""

from tests.host.configurations.case import Mistake, disk_of
from tests.host.configurations.evidence import is_same
from tests.host.configurations.reference import pathmesh_sections
from tests.support.configurations.keywords import OLD

_QUEUES = "queue_if_no_path"
_DECLINED = ("emergency fallback", "implied by", "overridden by marginal_path_fpin")
"""The origins with which the tools replace a value that does not fit the disk or the other values."""


def check_maps(case, problems):
    """Yield the mistakes in calling a write applied, given the problems of the status."""
    for section, keyword, loaded, wanted in case.host.config.differences(case.dry_run.config):
        awaits_restart = keyword == "marginal_pathgroups" and "restart-required" in str(case.write.apply)
        if not awaits_restart and not _is_own_value_of_the_tool(case, keyword, loaded):
            yield Mistake("multipathd has another value", f"{section}: {keyword} is {loaded} instead of {wanted}")
    for overridden in case.overridden():
        if _has_effect(case, overridden):
            yield Mistake("applied although overridden", str(overridden))
    if case.is_polling_capped() and "polling-interval" in case.configuration.defaults:
        yield Mistake("applied although overridden", "max_polling_interval caps polling-interval")
    for wwid in case.lost_maps():
        yield Mistake("applied, but a working map is lost", f"{wwid}: {case.obstacle(wwid)}")
    for wwid in case.configuration.luns:
        if wwid not in case.host.maps or case.dry_run.name(wwid) is None:
            yield Mistake("applied without a map", f"{wwid}: {case.obstacle(wwid)}")
            continue
        yield from _check_lun(case, wwid, problems)
        yield from _check_own_options(case, wwid, problems)


def _is_own_value_of_the_tool(case, keyword, loaded):
    """Return whether multipathd has the written value of a keyword for which `multipath` 0.9.4 always uses and prints its own."""
    usual = {"force_sync": "no", "retrigger_tries": "3"}
    return keyword in usual and loaded == case.last_values().get(("defaults", keyword), ("", usual[keyword]))[1]


def _has_effect(case, overridden):
    """Return whether an overridden value matters. Names are compared for each map, and a section may match no disk."""
    is_global = overridden.section in ("defaults", "overrides")
    return overridden.keyword != "user_friendly_names" and (is_global or overridden.section in case.configuration.luns)


def _check_lun(case, wwid, problems):
    kernel = case.host.maps[wwid]
    if kernel.name != case.dry_run.name(wwid) or case.dry_run.gets_friendly_name(wwid):
        yield Mistake("applied with a wrong name", f"{wwid}: {kernel.name}")
    if kernel.name not in case.host.readable:
        # `check_maps` reports a map that worked before. Otherwise, the checker may be the host's own, and the status must show the result.
        if case.obstacle(wwid) != "checker":
            yield Mistake("applied, but reads fail", f"{wwid}: {case.obstacle(wwid)}")
        return
    reported = [note["message"] for note in case.write.apply["notes"] if note["code"] == "map-differs"]
    for keyword, actual, wanted in map_differences(case, wwid):
        if keyword == "path_grouping_policy" and _reload_waits_for_a_path(case, wwid, problems):
            continue
        # The kernel cannot change the queue mode of an existing map, so a report is all that Pathmesh can give.
        if not (keyword == "queue_mode" and (any(kernel.name in message for message in reported) or not _sets_queue_mode(case, wwid))):
            yield Mistake("the map has another value", f"{wwid}: {keyword} is {actual} instead of {wanted}")


def _reload_waits_for_a_path(case, wwid, problems):
    """Return whether 0.9.4 has only renamed a map, and the status says that none of its paths is known to work.

    A reload could lose waiting I/O, so it follows when a path works. As in an outage, the groups are temporary until then.
    """
    name = case.host.maps[wwid].name
    is_renamed = wwid in case.before and case.before[wwid].name != name
    has_checked_path = any(path.state != "undef" for path in case.host.paths[wwid])
    is_reported = any(problem["code"] == "paths-settling" and name in problem["message"] for problem in problems)
    return case.configuration.release == OLD and is_renamed and not has_checked_path and is_reported


def _sets_queue_mode(case, wwid):
    return "queue_mode" in case.configuration.luns[wwid].get("features", "")


def map_differences(case, wwid):
    """Return the keyword, the actual and the wanted value of each option in which a map differs from the dry run."""
    kernel, host = case.host.maps[wwid], case.host
    chosen = {keyword: choice.value for keyword, choice in case.dry_run.choices(wwid).items()}
    retry = chosen.get("no_path_retry", "undef")
    queues = retry not in ("undef", "fail")
    written_features = pathmesh_sections(case.configuration).get(wwid, {}).get("features", "")
    pairs = {
        "path_selector": (kernel.selectors, {chosen["path_selector"].split()[0]}),
        "features": (_arguments(kernel.features), _arguments(chosen["features"].split())),
        "queue_mode": ("bio" in kernel.features, "bio" in (written_features if "queue_mode" in written_features else chosen["features"])),
        "queueing": (_QUEUES in kernel.features, queues),
        "path_checker": ({path.checker for path in host.paths[wwid]}, {chosen["path_checker"]}),
        "path_grouping_policy": (len(kernel.groups), _group_count(chosen["path_grouping_policy"], disk_of(wwid), host.paths[wwid])),
    }
    # multipathd 0.9.4 shows a delay only while it counts down.
    if not (chosen["failback"].isdecimal() and case.configuration.release == OLD):
        pairs["failback"] = (host.failback[wwid].replace("-", "manual"), chosen["failback"])
    if queues and not host.is_unchecked(wwid) and not case.is_dead(wwid):  # Otherwise, the retries are counting down.
        pairs["no_path_retry"] = (host.queueing[wwid], "on" if retry == "queue" else f"{retry} chk")
    if chosen["prio"] == "const" or (chosen["prio"] == "alua" and disk_of(wwid).alua):
        pairs["prio"] = (max(path.priority for path in host.paths[wwid]), 1 if chosen["prio"] == "const" else 50)
    return [(keyword, actual, wanted) for keyword, (actual, wanted) in pairs.items() if actual != wanted]


def _arguments(features):
    return {word: features[index + 1] for index, word in enumerate(features) if word.startswith("pg_init")}


def _group_count(policy, disk, paths):
    """Return the number of groups. A disk's two paths have one serial number and no node name. With ALUA, they are in two port groups."""
    if policy == "group_by_prio":
        return len({path.priority for path in paths})
    return len(paths) if policy == "failover" or (policy == "group_by_tpg" and disk.alua) else 1


def _check_own_options(case, wwid, problems):
    """Yield the values in a LUN's section that the tools do not select, unless the status reports that."""
    choices = case.dry_run.choices(wwid)
    names = (wwid, case.host.maps[wwid].name)
    reported = " ".join(problem["message"].replace("-", "_") for problem in problems if any(name in problem["message"] for name in names))
    for keyword in ("path_selector", "path_grouping_policy", "prio", "failback", "no_path_retry", "skip_kpartx", "flush_on_last_del"):
        value = pathmesh_sections(case.configuration)[wwid].get(keyword)
        is_reported = f"{keyword} {value} has no effect" in reported or f"({keyword} {value})" in reported
        if value is None or is_reported or any(words in choices[keyword].origin for words in _DECLINED):
            continue
        ranks_alike = "autodetected" in choices[keyword].origin and {value, choices[keyword].value} == {"alua", "sysfs"}
        if not is_same(keyword, value, choices[keyword].value) and not ranks_alike:
            yield Mistake("an option has no effect", f"{wwid}: {keyword} {value}, but the tools select {choices[keyword]}")

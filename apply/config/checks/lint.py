"""Advisory checks for questionable settings. They never reject an edit."""

from collections.abc import Iterator, Mapping, Sequence
from functools import cache, partial

from apply.config.backports import oldest_without_backport
from apply.config.host_facts import NO_HOST_FACTS, HostFacts
from apply.config.message_aliases import section_finding
from apply.config.model import Lun, Model
from apply.config.option_conflicts import SAN_PATH_ERR, fast_io_fail_conflict
from apply.options.lookup import spelling_for_version
from apply.options.option import format_release
from apply.options.tables import OPTIONS_BY_KEYWORD
from apply.options.wwid import DM_WWID_LIMIT, AliasType
from apply.syntax.reader import read_conf
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.codes.host import RESTART_REQUIRED
from store.codes.multipath_options import MAP_REMOVED, SHARED_KEY
from store.codes.table import hint_for
from store.document import DEFAULTS, WWID_PREFIX
from store.errors import abbreviate_list
from store.replica.feature_level import BACKPORTS_LEVEL
from store.shell import shell_command

SHARED_KEY_REASON = "each node needs its own key, because fencing one node with a shared key cuts all nodes off from the LUN"
KEY_PER_NODE_HINT = hint_for(SHARED_KEY)
_PER_NODE_VALUES = (None, "file")
_warning = partial(finding_at, severity=Severity.WARNING)
_info = partial(finding_at, severity=Severity.INFO)


def lint(model: Model) -> list[Finding]:
    """Return all advice about a model. The result is deterministic, so the advice for two models can be compared."""
    problems = [*_lint_defaults(model)]
    for lun in model.luns.values():
        problems += _lint_lun(lun, model)
    return [*problems, *check_shared_keys(model)]


def advise_change(before: Model, after: Model, hosts: HostFacts = NO_HOST_FACTS) -> list[Finding]:
    """Return advice about the transition from one model to another."""
    problems: list[Finding] = []
    keeping = hosts.nodes_keeping_find_multipaths() if before.enabled_wwids - after.enabled_wwids else ()
    for wwid in sorted({*before.luns, *after.luns}):
        old, new = (model.luns.get(wwid) for model in (before, after))
        if old is not None and old.enabled:
            problems += _check_rename(old, new, hosts) if new is not None and new.enabled else _check_removal(old, hosts, keeping)
        elif new is not None and new.enabled:
            problems += _check_adoption(new, hosts)
    uses_fpin = [model.defaults.get("marginal_pathgroups") == "fpin" for model in (before, after)]
    if uses_fpin[0] != uses_fpin[1]:
        message = "a change to or from marginal-pathgroups fpin takes effect when multipathd is restarted"
        problems.append(_warning(RESTART_REQUIRED, DEFAULTS, message, "marginal-pathgroups"))
    return problems


def _check_rename(old: Lun, new: Lun, hosts: HostFacts) -> Iterator[Finding]:
    """Warn if a map is renamed. Without an alias, its name may come from a host's own files."""
    wwid, hint = old.wwid, "Use /dev/disk/by-id/dm-uuid-mpath-<WWID>, which does not change"
    if old.alias != new.alias:
        reported = sorted({report.name for report in hosts.lun_reports(wwid)} - {"", new.alias})
        names = [old.alias] if old.alias else reported or [wwid]
        links = abbreviate_list([f"/dev/mapper/{name}" for name in names], 3)
        message = "the map will be renamed, so references to {links} will stop working"
        yield section_finding("alias-changed", WWID_PREFIX + wwid, message, "alias", hint, links=links)


def _check_removal(lun: Lun, hosts: HostFacts, keeping: Sequence[str]) -> Iterator[Finding]:
    """Describe what happens to the map of a LUN that is removed or disabled, unless it has no alias and no node sees it.

    `keeping` are the nodes on which the host's own `find_multipaths` applies.
    """
    if lun.alias is None and not hosts.lun_reports(lun.wwid):
        return
    message = (
        "its multipath map is removed from each node as soon as it is unused there, together with {link} and its links in /dev/disk/by-id"
    )
    if keeping:
        message += ". On {nodes}, the host's own find_multipaths applies, so the map may stay, named by its WWID"
    link, nodes = f"/dev/mapper/{lun.alias or lun.wwid}", abbreviate_list(keeping, 5)
    yield section_finding(MAP_REMOVED, WWID_PREFIX + lun.wwid, message, hint=hint_for(MAP_REMOVED), link=link, nodes=nodes)


def _check_adoption(lun: Lun, hosts: HostFacts) -> Iterator[Finding]:
    """Warn about existing maps that are renamed because their LUN is newly configured."""
    wanted = lun.alias or lun.wwid
    nodes_by_name: dict[str, list[str]] = {}
    for report in hosts.lun_reports(lun.wwid):
        if report.name not in ("", wanted):
            nodes_by_name.setdefault(report.name, []).append(report.node)
    for name, nodes in sorted(nodes_by_name.items()):
        noun = "node" if len(nodes) == 1 else "nodes"
        message = (
            "the map {map!r} on " + noun + " {nodes} will be renamed to {new_name!r}. "
            "A node on which the map is in use does not apply the change, unless it has multipath.accept_renames"
        )
        hint, listed = keep_name_hint(lun.wwid, name, wanted), abbreviate_list(sorted(nodes), 5)
        yield section_finding("alias-changed", WWID_PREFIX + lun.wwid, message, "alias", hint, map=name, nodes=listed, new_name=wanted)


def keep_name_hint(wwid: str, name: str, wanted: str) -> str:
    """Return a hint on how to keep a map's `name` instead of `wanted`, or how to give up a name that multipathd generated."""
    if name == wwid:
        return f"Add {wwid} without an alias"
    try:
        return f"Add {wwid} with `{shell_command('--alias', AliasType().parse(name))}`"
    except ValueError:
        return f"The name {name!r} cannot be kept. Stop using the map, and change references to /dev/mapper/{name} to /dev/mapper/{wanted}"


def check_unsupported_options(model: Model, hosts: HostFacts) -> list[Finding]:
    """Report the options that the oldest multipath-tools in the cluster does not support. They are omitted on that node."""
    if not model.defaults and not any(lun.options for lun in model.luns.values()):
        return []
    oldest_for = cache(lambda keyword: oldest_without_backport(hosts, keyword, model.level))
    oldest_for_any_level = cache(lambda keyword: oldest_without_backport(hosts, keyword))
    sections = {DEFAULTS: model.defaults} | {WWID_PREFIX + lun.wwid: lun.options for lun in model.luns.values() if lun.enabled}
    problems = []
    for key, options in sections.items():
        for option, value in ((OPTIONS_BY_KEYWORD[keyword], value) for keyword, value in options.items()):
            oldest = oldest_for(option.keyword)
            if oldest is not None and spelling_for_version(option, value, oldest[0]) is None:
                version, node = oldest
                message = (
                    f"multipath-tools {format_release(version)} on node {node} does not "
                    f"support {option.name} {value}, so the option is omitted there"
                )
                hint = ""
                if oldest != oldest_for_any_level(option.keyword):
                    message = f"node {node} has {option.name} only as a back-port, so the option is omitted there"
                    hint = f"To apply the option, run `pathmesh cluster level --raise {BACKPORTS_LEVEL}`"
                problems.append(_warning("unsupported-option", key, message, option.name, hint))
    return problems


def _lint_defaults(model: Model) -> Iterator[Finding]:
    options = model.defaults
    yield from _check_queueing(DEFAULTS, options.get("no_path_retry"), options.get("features"))
    yield from _lint_section(DEFAULTS, options, {})
    if conflict := fast_io_fail_conflict(options):
        yield _warning("fast-io-fail-tmo", DEFAULTS, conflict, "fast-io-fail-tmo")
    if options.get("path_checker") == "readsector0":
        yield _warning("deprecated", DEFAULTS, "path-checker readsector0 is deprecated", "path-checker", "Use tur or directio")
    if options.get("recheck_wwid") == "no":
        message = "with recheck-wwid no, a restored path that now leads to a different LUN is added to its old map"
        yield _info("recheck-wwid", DEFAULTS, message, "recheck-wwid")
    yield from _check_min_paths(DEFAULTS, model.settings.min_paths, model.settings.expected_paths)


def _lint_lun(lun: Lun, model: Model) -> Iterator[Finding]:
    key = WWID_PREFIX + lun.wwid
    if len(lun.wwid) > DM_WWID_LIMIT:
        message = "the WWID is longer than the device-mapper limit of {limit} characters"
        yield _warning("wwid-too-long", key, message, limit=DM_WWID_LIMIT)
    if lun.alias is not None and lun.alias[-1].isdigit():
        message = "alias {alias!r} ends in a digit, so its partitions get a 'p' before their number"
        yield _info("alias-digit", key, message, "alias", alias=lun.alias)
    yield from _check_queueing(key, lun.options.get("no_path_retry"), lun.options.get("features"), model.defaults.get("no_path_retry"))
    yield from _lint_section(key, lun.options, model.defaults)
    if lun.min_paths is not None or lun.expected_paths != "auto":
        min_paths = model.settings.min_paths if lun.min_paths is None else lun.min_paths
        expected = model.settings.expected_paths if lun.expected_paths == "auto" else lun.expected_paths
        yield from _check_min_paths(key, min_paths, expected)


def _lint_section(key: str, own: Mapping[str, str], defaults: Mapping[str, str]) -> Iterator[Finding]:
    """Yield advice about options that can occur both in `defaults` and in a LUN's section."""
    if not own:
        return
    effective = {**defaults, **own}
    prio = effective.get("prio", "alua")
    by_tpg = effective.get("path_grouping_policy") == "group_by_tpg"
    if by_tpg and prio != "alua" and {"path_grouping_policy", "prio"} & own.keys():
        message = "path-grouping-policy group_by_tpg requires prio alua, but prio is {prio}"
        yield _warning("group-by-tpg", key, message, "path-grouping-policy", prio=prio)
    legacy = [name for name in SAN_PATH_ERR if own.get(name.replace("-", "_"), "no") != "no"]
    if legacy:
        message = "{options}: superseded by the marginal-path options"
        yield _info("deprecated", key, message, legacy[0], options=", ".join(legacy))
    if "max_sectors_kb" in own:
        message = "with multipath-tools 0.9.9 and later, max-sectors-kb takes effect only when a map is created"
        yield _info("max-sectors-kb", key, message, "max-sectors-kb")


def _check_queueing(key: str, retry: str | None, features: str | None, inherited: str | None = None) -> Iterator[Finding]:
    """Warn about unbounded queueing. `queue_if_no_path` has no effect if no-path-retry is set here or inherited from `defaults`."""
    hint = "Once any outage is over, set no-path-retry to a number of checks to limit the wait"
    if retry == "queue":
        message = "with no-path-retry queue, I/O and the processes that wait for it hang indefinitely while no path is usable"
        yield _warning("queueing", key, message, "no-path-retry", hint)
    if "queue_if_no_path" in (features or "").split() and retry is None and inherited is None:
        message = "with features queue_if_no_path, I/O and the processes that wait for it hang indefinitely while no path is usable"
        yield _warning("queueing", key, message, "features", hint)


def _check_min_paths(key: str, min_paths: int, expected: int | str) -> Iterator[Finding]:
    if isinstance(expected, int) and min_paths > expected:
        message = "min-paths {min_paths} is greater than expected-paths {expected}, so the LUN is always degraded"
        yield _warning("min-paths", key, message, "min-paths", min_paths=min_paths, expected=expected)


def keyed_luns(model: Model) -> list[str]:
    """Return the names of the LUNs whose sections contain a reservation key."""
    return [lun.alias or lun.wwid for lun in model.luns.values() if lun.options.get("reservation_key") not in _PER_NODE_VALUES]


def check_shared_keys(model: Model) -> Iterator[Finding]:
    """Warn about a stored SCSI persistent reservation key. Each node needs its own, but all nodes share the configuration.

    The key stays in effect because maps may be registered with it.
    """
    keyed = keyed_luns(model)
    sections = (model.defaults, read_conf(model.overrides).merged("defaults"))
    in_defaults = any(section.get("reservation_key") not in _PER_NODE_VALUES for section in sections)
    if keyed or in_defaults:
        title = "defaults" if in_defaults else "LUN {luns}"
        key = DEFAULTS if in_defaults else WWID_PREFIX + next(w for w, lun in model.luns.items() if (lun.alias or w) == keyed[0])
        message = title + ": reservation-key is the same on all nodes, so fencing one node cuts all nodes off from the LUN"
        hint = KEY_PER_NODE_HINT if in_defaults else hint_for(SHARED_KEY, LUN=keyed[0], MAP=keyed[0])
        yield _warning(SHARED_KEY, key, message, "reservation-key", hint, luns=abbreviate_list(keyed, 5))

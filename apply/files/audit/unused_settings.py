"""The valid failover settings of a host's files that the running multipathd does not use for its maps."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping

from apply.config.checks.missed_luns import Miss, matches_model
from apply.multipathd.topology import DaemonSnapshot
from apply.syntax.effective_value import array_settings, same_value
from apply.syntax.keywords import FILE_GRAMMAR, ValueEffect
from apply.syntax.reader import Statement

_TIMEOUTS = ("no_path_retry", "fast_io_fail_tmo", "dev_loss_tmo")
"""The defaults that are reported if a built-in entry hides them. For grouping and priorities, that entry is usually the better one."""
_SIDE_EFFECTS = {
    "user_friendly_names": ", because it can rename maps that /etc/fstab or guests refer to",
    "skip_kpartx": ", because it decides whether the partitions of maps exist after a reboot",
}
_COMPARED = (
    *_TIMEOUTS,
    "path_grouping_policy",
    "path_selector",
    "failback",
    "prio",
    "path_checker",
    "polling_interval",
    *_SIDE_EFFECTS,
)


def _last_settings(sections: Collection[Statement]) -> Iterator[tuple[Statement, str]]:
    """Yield the valid statements that take precedence in these sections, with their values."""
    last = {child.keyword: child for section in sections for child in section.children if child.keyword in _COMPARED}
    for keyword, statement in last.items():
        reader = FILE_GRAMMAR.sections["defaults"].keywords[keyword].reader
        if statement.value is not None and reader.read(statement.value).effect is ValueEffect.ACCEPTED:
            yield statement, statement.value


def _mapped_models(daemon: DaemonSnapshot) -> list[tuple[str, str]]:
    return sorted({mpath.device for mpath in daemon.maps.values() if all(mpath.device)})


def unloaded_settings(files: Statement, daemon: DaemonSnapshot) -> Iterator[Miss]:
    """Yield the settings that multipathd has not read. `files` has the sections of all files, in reading order."""
    pairs = [(list(files.sections(name)), daemon.config.merged(name)) for name in ("defaults", "overrides") if daemon.maps]
    for model in _mapped_models(daemon):
        devices = [device for device in files.devices() if matches_model(device, model)]
        if not any(device.values("revision") for device in devices):
            pairs.append((devices, array_settings(daemon.config, *model)))
    by_wwid: dict[str, list[Statement]] = {}
    for section in (section for parent in files.sections("multipaths") for section in parent.sections("multipath")):
        by_wwid.setdefault(section.values("wwid").get("wwid", ""), []).append(section)
    pairs += [(sections, dict(daemon.luns.get(wwid, {}))) for wwid, sections in by_wwid.items() if wwid in daemon.maps]
    for sections, loaded in pairs:
        for statement, value in _last_settings(sections):
            if statement.keyword == "polling_interval" and loaded.get("polling_interval", "") == loaded.get("max_polling_interval"):
                continue  # multipathd may have capped the value
            if not same_value(statement.keyword, value, loaded.get(statement.keyword)):
                advice = f"Check that you want this value{_SIDE_EFFECTS.get(statement.keyword, '')}"
                yield Miss(statement, f"the running multipathd has not read {statement.keyword} {value}", advice)
    yield from _duplicate_aliases(by_wwid, daemon)


def _duplicate_aliases(by_wwid: Mapping[str, list[Statement]], daemon: DaemonSnapshot) -> Iterator[Miss]:
    """Yield the aliases of maps that another WWID has too. multipathd keeps only one of them."""
    aliases: dict[str, Statement] = {}
    for wwid, sections in by_wwid.items():
        for section in sections:
            aliases.update((wwid, child) for child in section.children if child.keyword == "alias")
    uses = Counter(statement.value for statement in aliases.values())
    for wwid, statement in aliases.items():
        if uses[statement.value] > 1 and wwid in daemon.maps and daemon.names[wwid] != statement.value:
            # Any other way to make the aliases unique renames a map.
            advice = f"Change this alias to the map's current name, {daemon.names[wwid]}"
            yield Miss(statement, f"the alias {statement.value} is also given to another WWID", advice)


def hidden_defaults(files: Statement, daemon: DaemonSnapshot) -> Iterator[Miss]:
    """Yield the defaults that reach no map, because multipathd's built-in entries for all arrays take precedence."""
    models = _mapped_models(daemon)
    for statement, value in _last_settings(list(files.sections("defaults"))) if models else ():
        keyword = statement.keyword
        own = [files.merged("overrides"), *files.luns().values(), *(array_settings(files, *model) for model in models)]
        if keyword not in _TIMEOUTS or any(keyword in settings for settings in own):
            continue
        in_effect = [array_settings(daemon.config, *model).get(keyword, value) for model in models]
        if not any(same_value(keyword, value, actual) for actual in in_effect):
            reported = f'vendor "{models[0][0]}" and product "{models[0][1]}"'
            message = f"{keyword} {value} in defaults reaches no LUN, because the built-in entry for {reported} sets {in_effect[0]}"
            yield Miss(statement, message, f"Remove the line, or move it to a device section with {reported}")

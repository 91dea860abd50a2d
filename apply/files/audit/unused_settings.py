"""The valid failover settings of a host's files that the running multipathd does not use for its maps."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping

from apply.config.checks.missed_luns import Miss
from apply.multipathd.topology import DaemonSnapshot
from apply.syntax.effective_value import array_settings, device_entries, device_key, same_value
from apply.syntax.keywords import FILE_GRAMMAR, SYNONYMS, ValueEffect
from apply.syntax.reader import Statement
from store.grouping import group_by
from store.shell import in_sentence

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


def _keyword(statement: Statement) -> str:
    return SYNONYMS.get(statement.keyword, statement.keyword)


def _last_settings(sections: Collection[Statement]) -> Iterator[tuple[Statement, str]]:
    """Yield the valid statements that take precedence in these sections, with their values."""
    last = {_keyword(child): child for section in sections for child in section.children if _keyword(child) in _COMPARED}
    for keyword, statement in last.items():
        reader = FILE_GRAMMAR.sections["defaults"].keywords[keyword].reader
        if statement.value is not None and reader.read(statement.value).effect is ValueEffect.ACCEPTED:
            yield statement, statement.value


def _mapped_models(daemon: DaemonSnapshot) -> list[tuple[str, str]]:
    return sorted({mpath.device for mpath in daemon.maps.values() if all(mpath.device)})


def unloaded_settings(files: Statement, daemon: DaemonSnapshot) -> Iterator[Miss]:
    """Yield the settings that multipathd has not read. `files` has the sections of all files, in reading order."""
    pairs = [(list(files.sections(name)), daemon.config.merged(name)) for name in ("defaults", "overrides") if daemon.maps]
    pairs += _device_pairs(files, daemon)
    by_wwid: dict[str, list[Statement]] = {}
    for section in (section for parent in files.sections("multipaths") for section in parent.sections("multipath")):
        by_wwid.setdefault(section.values("wwid").get("wwid", ""), []).append(section)
    pairs += [(sections, dict(daemon.luns.get(wwid, {}))) for wwid, sections in by_wwid.items() if wwid in daemon.maps]
    for sections, loaded in pairs:
        for statement, value in _last_settings(sections):
            if statement.keyword == "polling_interval" and loaded.get("polling_interval", "") == loaded.get("max_polling_interval"):
                continue  # multipathd may have capped the value
            if not same_value(_keyword(statement), value, loaded.get(_keyword(statement))):
                advice = f"Check that you want this value{_SIDE_EFFECTS.get(statement.keyword, '')}"
                yield Miss(statement, f"the running multipathd has not read {statement.keyword} {value}", advice)
    yield from _duplicate_aliases(by_wwid, daemon)


def _device_pairs(files: Statement, daemon: DaemonSnapshot) -> Iterator[tuple[list[Statement], dict[str, str]]]:
    """Yield the sections with equal patterns that match a map, each time with the entry that multipathd has made of them.

    A map's effective value is no evidence, because another entry may take precedence although multipathd has read this one.
    """
    loaded = device_entries(daemon.config)
    models = _mapped_models(daemon)
    sections = group_by(files.devices(), device_key)
    for key, devices in sections.items():
        may_be_for_another_revision = key.revision is not None and key not in loaded
        if not may_be_for_another_revision and any(key.matches(*model) for model in models):
            yield devices, loaded.get(key, {})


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
            yield Miss(statement, message, f"Remove the line, or move it to a device section with {in_sentence(reported)}")

"""Validation of an edit. Errors reject the edit, and warnings are shown to the user.

Only the problems that the edit introduces count. A document may already contain errors, from concurrent edits or a newer node's
sections. These never block an unrelated change.
"""

from collections.abc import Collection, Iterator

from apply.config.checks.blacklist import check_blacklist_change
from apply.config.checks.lint import advise_change, check_unsupported_options, keyed_luns, lint
from apply.config.checks.overrides import advise_overrides
from apply.config.checks.shadowed_options import advise_defaults, check_ignored_options, escalate_if_newly_set
from apply.config.host_facts import NO_HOST_FACTS, HostFacts
from apply.config.model import Model, build_model
from apply.config.model_cache import AffectedSections, ModelBuilder, find_affected_sections
from apply.options.lookup import section_scope
from apply.options.normalize import normalize_option_name, normalize_option_value
from apply.syntax import overrides as overrides_text
from apply.syntax.overrides import limit_problems
from apply.syntax.reader import read_conf
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.codes.multipath_options import OVERRIDES_ACCESS
from store.document import OVERRIDES, STORAGE_PREFIX, WWID_PREFIX, Document, Options, changed_keys, config_keys
from store.errors import UsageError, abbreviate_list
from store.section_config import MAX_CONFIG_BYTES, MAX_WWIDS, write_section
from store.shell import shell_command

# In an edit from another node, these may come from a newer version and are tolerated. In a local edit they are errors.
_UNKNOWN = frozenset({"unknown-option", "unknown-section", "unknown-storage-type"})


def canonical_document(document: Document) -> dict[str, dict[str, str]]:
    """Return a document in its stored form, with normalized option names and valid values in canonical spelling.

    Invalid values, unknown options and unknown sections are left for `check_edit` to validate. Empty values and `disable 0` are
    dropped. Raise UsageError if a section has one option in two spellings.
    """
    return {key: _canonical_section(key, document[key]) for key in document}


def check_edit(before: Document, after: Document, hosts: HostFacts = NO_HOST_FACTS, models: ModelBuilder = build_model) -> list[Finding]:
    """Return the problems that an edit introduces. The edit must be rejected if any of them is an ERROR."""
    if (too_many := _check_lun_count(before, after)) is not None:
        return [too_many]  # the cost of all other checks grows with the number of LUNs
    # If two LUNs have the same alias, the one that was just edited gets the error.
    order = dict.fromkeys(before, (0, b"")) | dict.fromkeys(changed_keys(before, after), (1, b""))
    return _introduced_problems(before, after, models(before, order), models(after, order), hosts, [*_check_limits(before, after)])


def sections_to_check(model: Model, text: str, before: Document, after: Document, changed: Collection[str]) -> AffectedSections | None:
    """Return affected sections for which `check_affected_sections` equals `check_edit` on the whole document, or None.

    `model` and the canonical `text` belong to `before`. Any check that counts or compares several LUNs must be accounted for here.
    """
    affected = find_affected_sections(model, before, after, changed)
    if affected is None or keyed_luns(affected.old) or keyed_luns(affected.new):
        return None
    for keyword in {setting.keyword for section in read_conf(model.overrides).sections("overrides") for setting in section.children}:
        old, new = (
            {w: lun.options[keyword] for w, lun in side.luns.items() if keyword in lun.options} for side in (affected.old, affected.new)
        )
        if old != new:  # one message counts the LUNs to which an override does not apply
            return None
    size, unwritable = _text_size(affected.after)
    if unwritable or size + len(text if text.isascii() else text.encode()) > MAX_CONFIG_BYTES:
        return None
    adds = not affected.after.keys() <= affected.before.keys()
    return None if adds and len(after) > MAX_WWIDS and _check_lun_count(before, after) else affected


def check_affected_sections(affected: AffectedSections, hosts: HostFacts) -> list[Finding]:
    """Return the problems that an edit introduces, given the result of `sections_to_check`."""
    return _introduced_problems(*affected, hosts, [])


def _introduced_problems(
    before: Document, after: Document, old: Model, new: Model, hosts: HostFacts, size_problems: list[Finding]
) -> list[Finding]:
    """Return the problems of `new` that `old` did not have. `size_problems` concern the size of the whole configuration."""
    globals_changed = (old.defaults, old.overrides) != (new.defaults, new.overrides)
    problems = [
        *(_reword_removed_base(problem, before, after) for problem in new.problems if problem.code != OVERRIDES_ACCESS),
        *(overrides_text.check_new_overrides(new.overrides) if new.overrides != old.overrides else ()),
        *_check_removed_luns(before, after, new),
        *_check_proxmox_storages(before, after, hosts),
        *size_problems,
        *_advice(new, hosts, of_defaults=globals_changed),
        *advise_change(old, new, hosts),
        *check_blacklist_change(old, new, hosts),
    ]
    if not problems:
        return []
    existing = {*old.problems, *_advice(old, hosts, of_defaults=globals_changed)}
    return [
        problem._replace(severity=Severity.ERROR) if problem.code in _UNKNOWN else escalate_if_newly_set(problem, before, after)
        for problem in dict.fromkeys(problems)
        if problem not in existing
    ]


def check_overrides(document: Document, text: str, hosts: HostFacts = NO_HOST_FACTS) -> list[Finding]:
    """Return all problems that `text` would have as the overrides of `document`, sorted by line."""
    problems = overrides_text.check_overrides_text(text)
    if any(problem.severity is Severity.ERROR for problem in problems):
        return list(problems)
    order = dict.fromkeys(document, (0, b""))
    rest = {key: options for key, options in document.items() if key != OVERRIDES}
    without, model = build_model(rest, order), build_model({**rest, OVERRIDES: {"text": text}}, order)
    advice = [*advise_overrides(model, hosts), *check_blacklist_change(without, model, hosts)]
    return list(limit_problems([*overrides_text.check_new_overrides(text), *advice]))


def _reword_removed_base(problem: Finding, before: Document, after: Document) -> Finding:
    """Reword a missing-base problem if it is the edit that removes the base."""
    if problem.code != "broken-base" or problem.key not in after:
        return problem
    base = after[problem.key].get("base", "").partition(":")[0]
    if STORAGE_PREFIX + base not in before or STORAGE_PREFIX + base in after:
        return problem
    return _base_in_use_problem(problem.key.removeprefix(STORAGE_PREFIX), f"storage {base}")


def _base_in_use_problem(storage: str, base: str) -> Finding:
    message = "cannot remove {base}, because storage {storage} depends on it"
    hint = (
        f"First give that storage another base. If none of its LUNs is needed, run `{shell_command('pathmesh', 'storage', 'rm', storage)}` "
        "instead. To combine that with the removal, run `pathmesh config edit`"
    )
    return finding_at("broken-base", STORAGE_PREFIX + storage, message, "base", hint, base=base, storage=storage)


def _check_removed_luns(before: Document, after: Document, new: Model) -> Iterator[Finding]:
    """Report the storages whose LUN the edit removes. Disabled storages count too, as they do when a base storage is removed."""
    for storage in new.storages.values():
        if storage.base is None or not new.storages[storage.base[0]].offers_maps:
            continue
        key = WWID_PREFIX + storage.base[1]
        if key in before and key not in after:
            alias = before[key].get("alias")
            lun = f"{alias} ({storage.base[1]})" if alias else storage.base[1]
            yield _base_in_use_problem(storage.id, f"LUN {lun}")


def _check_proxmox_storages(before: Document, after: Document, hosts: HostFacts) -> Iterator[Finding]:
    """Report removed LUNs that have Proxmox VE storages. This is only a warning, because those storages may be gone already."""
    removed = [key for key in before if key.startswith(WWID_PREFIX) and key not in after]
    storages = hosts.proxmox_storages() if removed else {}
    removed_wwids = {key.removeprefix(WWID_PREFIX) for key in removed}
    still_needed = {name for wwid, names in storages.items() if wwid not in removed_wwids for name in names}
    for key in removed:
        wwid = key.removeprefix(WWID_PREFIX)
        if wwid in storages:
            names = abbreviate_list(sorted(storages[wwid]), 4)
            message = "LUN {lun} is being removed, but the Proxmox VE storage {storages} is on it. "
            message += "The map will be removed as soon as it is unused"
            hint = "Remove the storage in Proxmox VE first, or add the LUN again"
            if kept := sorted(still_needed.intersection(storages[wwid])):
                hint = f"Take the LUN out of {abbreviate_list(kept, 4)} first, or add the LUN again. Keep that storage for its other LUNs"
            yield finding_at("under-proxmox", key, message, hint=hint, severity=Severity.WARNING, lun=wwid, storages=names)


def _advice(model: Model, hosts: HostFacts, *, of_defaults: bool) -> list[Finding]:
    return [
        *lint(model),
        *check_unsupported_options(model, hosts),
        *advise_overrides(model, hosts),
        *(advise_defaults(model, hosts) if of_defaults else ()),
        *check_ignored_options(model, hosts),
    ]


def _canonical_section(key: str, options: Options) -> dict[str, str]:
    if key == OVERRIDES:
        return dict(options)
    scope = section_scope(key, options)
    result: dict[str, str] = {}
    for name, value in options.items():
        kebab = normalize_option_name(name)
        if kebab in result or (kebab != name and kebab in options):
            raise UsageError(f"{key}: {kebab} is specified twice, with different spellings", code="duplicate-option")
        result[kebab] = value
        if scope is not None and not (kebab == "type" and key.startswith(STORAGE_PREFIX)):
            try:
                result[kebab] = normalize_option_value(scope, kebab, value)
            except UsageError:
                continue
    return {name: value for name, value in result.items() if value and (name, value) != ("disable", "0")}


def _check_lun_count(before: Document, after: Document) -> Finding | None:
    """Return a problem if the number of LUNs grows and exceeds the limit."""
    old, new = (sum(key.startswith(WWID_PREFIX) for key in document) for document in (before, after))
    if new <= max(MAX_WWIDS, old):
        return None
    message = "the configuration has {count} LUNs, but the limit is {limit}"
    return finding_at("too-many-luns", WWID_PREFIX.rstrip("/"), message, count=new, limit=MAX_WWIDS)


def _text_size(document: Document) -> tuple[int, list[Finding]]:
    """Return the size of the canonical text in bytes, and a problem for each section that cannot be written as text."""
    size, problems = 0, []
    for key in config_keys(document):
        try:
            size += len(write_section(key, document[key]).encode())
        except UsageError as error:
            problems.append(finding_at(error.code, key, error.message))
    return size, problems


def _check_limits(before: Document, after: Document) -> Iterator[Finding]:
    """Report the limits that the edit exceeds, or exceeds further than before."""
    size, problems = _text_size(after)
    if size <= MAX_CONFIG_BYTES and not problems:
        return
    old_size, old_problems = _text_size(before)
    yield from (problem for problem in problems if problem not in old_problems)
    if size > max(MAX_CONFIG_BYTES, old_size):
        message = "the configuration has {size} bytes, but the limit is {limit}"
        yield finding_at("config-too-large", "config", message, size=size, limit=MAX_CONFIG_BYTES)


def has_errors(problems: list[Finding]) -> bool:
    """Whether an edit with these problems must be refused."""
    return any(problem.severity is Severity.ERROR for problem in problems)

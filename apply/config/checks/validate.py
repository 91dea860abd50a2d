"""What an edit may do: its errors refuse it, its warnings are shown.

Only what the edit itself brings in counts. A document may hold faults already (edits that met, a newer node's sections): they
never stand in the way of an unrelated change.
"""

from collections.abc import Collection, Iterator
from dataclasses import replace

from apply.config.affected_sections import Excerpt, excerpt
from apply.config.checks import alua_autodetect
from apply.config.checks.lint import advise_change, lint, unsupported
from apply.config.checks.overrides import hiding, remarks
from apply.config.checks.shadowed_defaults import remarks_on_defaults
from apply.config.host_facts import NOBODY, Hosts
from apply.config.model import Model, build
from apply.config.model_cache import Build
from apply.config.reservations import keyed_luns
from apply.options.lookup import storage_scope
from apply.options.normalize import option_name, option_value
from apply.options.option import Scope
from apply.options.problems import Problem
from apply.syntax import overrides as overrides_text
from apply.syntax.overrides import bounded
from apply.syntax.reader import read
from store.codes.entry import Severity
from store.codes.settings import OVERRIDES_ACCESS
from store.document import DEFAULTS, OVERRIDES, STORAGE_PREFIX, WWID_PREFIX, Document, Options, config_keys, differing
from store.errors import UsageError, listed
from store.section_config import MAX_CONFIG_BYTES, MAX_WWIDS, write_section

# From another node these may come from a newer version and are kept; here they are mistakes.
_UNKNOWN = frozenset({"unknown-option", "unknown-section", "unknown-storage-type"})


def canonical(document: Document) -> dict[str, dict[str, str]]:
    """A document as it is to be stored: options by their names, good values in canonical form, however people wrote them.

    Bad values, unknown options and unknown sections stay as they are, for `check_edit` to judge. Empty values and
    `disable 0` are not there. Raises UsageError if a section has one option in both spellings.
    """
    return {key: _canonical_section(key, document[key]) for key in document}


def check_edit(before: Document, after: Document, hosts: Hosts = NOBODY, models: Build = build) -> list[Problem]:
    """The problems that an edit brings in; with an ERROR among them it must be refused. `hosts` is what the nodes say."""
    if (beyond := _too_many(before, after)) is not None:
        return [beyond]  # all else costs the more the more there are
    # Of two LUNs with one alias the one just edited is to blame.
    order = dict.fromkeys(before, (0, b"")) | dict.fromkeys(differing(before, after), (1, b""))
    return _brought_in(before, after, models(before, order), models(after, order), hosts, [*_limits(before, after)])


def enough_to_check(model: Model, text: str, before: Document, after: Document, changed: Collection[str]) -> Excerpt | None:
    """An excerpt of which `check_excerpt` says all that `check_edit` would of the whole; None if there is none.

    `model` and the canonical `text` are those of `before`. A check that counts or compares several LUNs must be minded here.
    """
    part = excerpt(model, before, after, changed)
    if part is None or keyed_luns(part.old) or keyed_luns(part.new):
        return None
    for keyword in {setting.keyword for section in read(model.overrides).sections("overrides") for setting in section.children}:
        old, new = ({w: lun.options[keyword] for w, lun in each.luns.items() if keyword in lun.options} for each in (part.old, part.new))
        if old != new:  # the LUNs for which an override does not hold are counted
            return None
    size, unwritable = _size(part.after)
    if unwritable or size + len(text if text.isascii() else text.encode()) > MAX_CONFIG_BYTES:
        return None
    adds = not part.after.keys() <= part.before.keys()
    return None if adds and len(after) > MAX_WWIDS and _too_many(before, after) else part


def check_excerpt(part: Excerpt, hosts: Hosts) -> list[Problem]:
    """The problems that an edit brings in, by what is `enough_to_check`."""
    return _brought_in(*part, hosts, [])


def _brought_in(before: Document, after: Document, old: Model, new: Model, hosts: Hosts, beyond: list[Problem]) -> list[Problem]:
    """`beyond` are the problems with the bounds of the whole."""
    for_all = (old.defaults, old.overrides) != (new.defaults, new.overrides)
    found = [
        *(_told_by_removal(problem, before, after) for problem in new.problems if problem.code != OVERRIDES_ACCESS),
        *(overrides_text.check_new(new.overrides) if new.overrides != old.overrides else ()),
        *_taken_away(before, after, new),
        *_under_proxmox(before, after, hosts),
        *beyond,
    ]
    found += [*_advice(new, hosts, of_defaults=for_all), *advise_change(old, new, hosts), *hiding(old, new, hosts)]
    if not found:
        return []
    known = {*old.problems, *_advice(old, hosts, of_defaults=for_all)}
    return [
        replace(problem, severity=Severity.ERROR) if problem.code in _UNKNOWN else alua_autodetect.refused(problem, before, after)
        for problem in dict.fromkeys(found)
        if problem not in known
    ]


def check_overrides(document: Document, text: str, hosts: Hosts = NOBODY) -> list[Problem]:
    """All there is to say of a text as the overrides of a document, by line."""
    faults = overrides_text.check(text)
    if any(problem.severity is Severity.ERROR for problem in faults):
        return list(faults)
    order = dict.fromkeys(document, (0, b""))
    rest = {key: options for key, options in document.items() if key != OVERRIDES}
    without, model = build(rest, order), build({**rest, OVERRIDES: {"text": text}}, order)
    return list(bounded([*overrides_text.check_new(text), *remarks(model, hosts), *hiding(without, model, hosts)]))


def _told_by_removal(problem: Problem, before: Document, after: Document) -> Problem:
    """Of a storage whose base does not exist: that the edit removes it, if it does."""
    if problem.code != "broken-base" or problem.key not in after:
        return problem
    base = after[problem.key].get("base", "").partition(":")[0]
    if STORAGE_PREFIX + base not in before or STORAGE_PREFIX + base in after:
        return problem
    return _stands_on(problem.key.removeprefix(STORAGE_PREFIX), f"storage {base}")


def _stands_on(storage: str, what: str) -> Problem:
    message = f"storage {storage} stands on the {what}, which cannot be removed under it"
    hint = f"first `pathmesh storage rm {storage}`, or give it another base; or both in one edit: `pathmesh config edit`"
    return Problem("broken-base", STORAGE_PREFIX + storage, message, "base", hint)


def _taken_away(before: Document, after: Document, new: Model) -> Iterator[Problem]:
    """The storages whose LUN the edit removes. One that is disabled counts too, as it does where a storage under it is removed."""
    for storage in new.storages.values():
        if storage.base is None or not new.storages[storage.base[0]].offers_maps:
            continue
        key = WWID_PREFIX + storage.base[1]
        if key in before and key not in after:
            alias = before[key].get("alias")
            lun = f"{alias} ({storage.base[1]})" if alias else storage.base[1]
            yield _stands_on(storage.id, f"LUN {lun}")


def _under_proxmox(before: Document, after: Document, hosts: Hosts) -> Iterator[Problem]:
    """The LUNs that the edit removes though Proxmox VE has storages on them. They may be gone there already, so it is only told."""
    removed = [key for key in before if key.startswith(WWID_PREFIX) and key not in after]
    above = hosts.proxmox_storages() if removed else {}
    for key in removed:
        wwid = key.removeprefix(WWID_PREFIX)
        if wwid in above:
            names = listed(sorted(above[wwid]), 4)
            message = f"LUN {wwid} is removed while Proxmox VE has the storage {names} on it: its map goes as soon as it is free"
            yield Problem(
                "under-proxmox", key, message, hint="remove the storage there first, or add the LUN again", severity=Severity.WARNING
            )


def _advice(model: Model, hosts: Hosts, *, of_defaults: bool) -> list[Problem]:
    return [
        *lint(model),
        *unsupported(model, hosts),
        *remarks(model, hosts),
        *(remarks_on_defaults(model, hosts) if of_defaults else ()),
        *alua_autodetect.ignored(model, hosts),
    ]


def _canonical_section(key: str, options: Options) -> dict[str, str]:
    if key == OVERRIDES:
        return dict(options)
    scope = _scope(key, options)
    result: dict[str, str] = {}
    for name, value in options.items():
        kebab = option_name(name)
        if kebab in result or (kebab != name and kebab in options):
            raise UsageError(f"{key}: {kebab} is given twice, in two spellings", code="duplicate-option")
        result[kebab] = value
        if scope is not None and not (kebab == "type" and key.startswith(STORAGE_PREFIX)):
            try:
                result[kebab] = option_value(scope, kebab, value)
            except UsageError:
                continue
    return {name: value for name, value in result.items() if value and (name, value) != ("disable", "0")}


def _scope(key: str, options: Options) -> Scope | None:
    if key == DEFAULTS:
        return Scope.DEFAULTS
    if key.startswith(WWID_PREFIX):
        return Scope.WWID
    return storage_scope(options.get("type", "")) if key.startswith(STORAGE_PREFIX) else None


def _too_many(before: Document, after: Document) -> Problem | None:
    """More LUNs than there may be, and than there were."""
    old, new = (sum(key.startswith(WWID_PREFIX) for key in document) for document in (before, after))
    if new <= max(MAX_WWIDS, old):
        return None
    return Problem("too-many-luns", WWID_PREFIX.rstrip("/"), f"{new} LUNs are more than {MAX_WWIDS}")


def _size(document: Document) -> tuple[int, list[Problem]]:
    """How many bytes the canonical text has, and what no text can carry."""
    size, problems = 0, []
    for key in config_keys(document):
        try:
            size += len(write_section(key, document[key]).encode())
        except UsageError as error:
            problems.append(Problem(error.code, key, error.message))
    return size, problems


def _limits(before: Document, after: Document) -> Iterator[Problem]:
    """Bounds that the edit goes beyond, or farther beyond."""
    size, problems = _size(after)
    if size <= MAX_CONFIG_BYTES and not problems:
        return
    old_size, old_problems = _size(before)
    yield from (problem for problem in problems if problem not in old_problems)
    if size > max(MAX_CONFIG_BYTES, old_size):
        yield Problem("config-too-large", "config", f"the configuration has {size} bytes, more than {MAX_CONFIG_BYTES}")


def refused(problems: list[Problem]) -> bool:
    """Whether an edit with these problems must be refused."""
    return any(problem.severity is Severity.ERROR for problem in problems)

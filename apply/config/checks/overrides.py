"""Checks of the overrides (free-form multipath.conf text): the options that they shadow, and the oldest node's support."""

from collections.abc import Callable, Iterator, Sequence
from functools import cache, partial

from apply.config.backports import oldest_without_backport
from apply.config.checks.blacklist import unverifiable_rules
from apply.config.checks.missed_luns import missed_models
from apply.config.host_facts import HostFacts
from apply.config.model import Model
from apply.config.option_conflicts import fast_io_fail_conflict
from apply.options.option import ToolsVersion, format_release
from apply.options.tables import OPTIONS_BY_KEYWORD
from apply.syntax.keywords import FILE_GRAMMAR, SectionGrammar, first_release
from apply.syntax.overrides import check_overrides_text, limit_problems, problem_at
from apply.syntax.queueing import queueing_loss
from apply.syntax.reader import Statement, read_conf
from store.codes.audit.files import SETTING_MISSES_LUN
from store.codes.entry import Severity
from store.codes.finding import Finding
from store.shell import shell_command


def advise_overrides(model: Model, hosts: HostFacts) -> list[Finding]:
    """Return all advice about a model's overrides. None of it rejects an edit."""
    if not model.overrides:
        return []
    root = read_conf(model.overrides)
    statements = root.children
    problems = [problem for problem in check_overrides_text(model.overrides) if problem.severity is not Severity.ERROR]
    problems += [*_check_precedence(statements, model), *_check_timeouts(root, model), *unverifiable_rules(statements)]
    problems += _check_unsupported(FILE_GRAMMAR, statements, cache(partial(oldest_without_backport, hosts)))
    if devices := root.devices():
        for miss in missed_models(devices, devices, hosts.visible_models()):
            problems.append(problem_at(SETTING_MISSES_LUN, miss.statement, miss.message, miss.hint, Severity.WARNING))
    return list(limit_problems(problems))


def _check_precedence(statements: Sequence[Statement], model: Model) -> Iterator[Finding]:
    """Report which of several settings of a keyword applies. The order is a LUN's own section, `overrides`, `devices`, `defaults`."""
    devices = [device for section in statements if section.keyword == "devices" for device in section.children if device.value is None]
    for device in devices:
        for setting in device.children:
            configured = model.defaults.get(setting.keyword)
            if configured is not None and setting.value not in (None, configured):
                yield _shadowed_default(setting, configured, ", which then acts only as a default, for other arrays too")
    for section in statements:
        for setting in section.children:
            keyword, value = setting.keyword, setting.value
            if value is None or section.keyword not in ("overrides", "defaults"):
                continue
            configured = model.defaults.get(keyword)
            if configured is not None and configured != value:
                yield _shadowed_default(setting, configured)
            elif section.keyword == "defaults" and configured is None and keyword in OPTIONS_BY_KEYWORD:
                hint = f"To set it there, run `{shell_command('pathmesh', 'defaults', 'set', f'{keyword}={value}')}`"
                yield _precedence_problem(setting, f"{keyword} can also be set in the defaults section of the configuration", hint)
            if section.keyword == "overrides":
                yield from _check_shadowed_devices(setting, devices)
                exempt = sorted(wwid for wwid, lun in model.luns.items() if lun.options.get(keyword, value) != value)
                if exempt:
                    more = f" and {len(exempt) - 1} more LUNs" if len(exempt) > 1 else ""
                    message = f"{keyword} {value!r} does not apply to LUN {exempt[0]}{more}, because a LUN's own option takes precedence"
                    yield _precedence_problem(setting, message)


def _check_timeouts(root: Statement, model: Model) -> Iterator[Finding]:
    """Report sections that set one remote port timeout in conflict with the other, wherever the other is set."""
    overrides = root.merged("overrides")
    devices = root.devices()
    protocols = [protocol for parent in root.sections("overrides") for protocol in parent.sections("protocol")]
    for section in [*root.sections("overrides"), *devices, *protocols]:
        own = section.values("fast_io_fail_tmo", "dev_loss_tmo")
        values = {**model.defaults, **own, **overrides} if section in devices else {**model.defaults, **overrides, **own}
        if own and (conflict := fast_io_fail_conflict(values)):
            first = next(setting for setting in section.children if setting.keyword in own)
            yield problem_at("overrides-timeouts", first, conflict, severity=Severity.WARNING)


def _check_shadowed_devices(setting: Statement, devices: Sequence[Statement]) -> Iterator[Finding]:
    lines = [str(d.line) for d in devices if d.values(setting.keyword).get(setting.keyword, setting.value) != setting.value]
    if lines:
        line_list = ", ".join(lines[:5]) + (", …" if len(lines) > 5 else "")
        yield _precedence_problem(
            setting, f"{setting.keyword} {setting.value!r} takes precedence over the value in the device section in line {line_list}"
        )


def _shadowed_default(setting: Statement, configured: str, remark: str = "") -> Finding:
    """Return the note for a setting that replaces a configured default, or a warning if I/O that was queued would then fail."""
    message = (
        f"{setting.keyword} {setting.value!r} takes precedence over {configured!r} in the defaults section of the configuration{remark}"
    )
    if setting.keyword == "no_path_retry" and (loss := queueing_loss(configured, setting.value or "")):
        return problem_at("overrides-winner", setting, f"{message}. This {loss} where it applies", severity=Severity.WARNING)
    return _precedence_problem(setting, message)


def _precedence_problem(setting: Statement, message: str, hint: str = "") -> Finding:
    return problem_at("overrides-winner", setting, message, hint, Severity.INFO)


def _check_unsupported(
    grammar: SectionGrammar, statements: Sequence[Statement], oldest_for: Callable[[str], tuple[ToolsVersion, str] | None]
) -> Iterator[Finding]:
    """Report the keywords, values and sections that the oldest node's multipath-tools does not support.

    The overrides are written as they are, so a back-ported keyword takes effect at every feature level.
    """
    for statement in statements:
        oldest = oldest_for(statement.keyword)
        if oldest is None:
            continue
        tools, node = oldest
        inner = grammar.sections.get(statement.keyword)
        spec = grammar.keywords.get(statement.keyword)
        required = (0, 0, 0)
        if statement.value is None and inner is not None:
            required = inner.since
            if required <= tools:
                yield from _check_unsupported(inner, statement.children, oldest_for)
        elif statement.value is not None and spec is not None:
            required = first_release(statement.keyword, statement.value, spec)
        if required > tools:
            subject = statement.keyword if statement.value is None else f"{statement.keyword} {statement.value}"
            message = f"multipath-tools {format_release(tools)} on node {node} does not support {subject} and ignores it"
            hint = f"Upgrade to multipath-tools {format_release(required)} or later"
            yield problem_at("overrides-unsupported", statement, message, hint, Severity.WARNING)

"""Checks of the overrides against the cluster: the options that they shadow, the oldest node's support, and blacklisted LUNs."""

import shlex
from collections.abc import Iterator, Sequence

from apply.config.checks.blacklist import brought_about, hidden_maps, hidden_problem, loss_problem, losses, unchecked
from apply.config.host_facts import Hosts
from apply.config.model import Model
from apply.config.option_conflicts import timeouts_fault
from apply.options.option import Scope, Version
from apply.options.problems import Problem
from apply.options.tables import TABLES
from apply.syntax.keywords import FILE, KnownSection, since
from apply.syntax.overrides import bounded, check, finding
from apply.syntax.reader import Statement, read
from store.codes.entry import Severity

_DEFAULTS_OPTIONS = frozenset(option.keyword for option in TABLES[Scope.DEFAULTS].values() if option.rendered)


def remarks(model: Model, hosts: Hosts) -> list[Problem]:
    """Return all advice about a model's overrides. None of it rejects an edit."""
    if not model.overrides:
        return []
    root = read(model.overrides)
    statements = root.children
    problems = [problem for problem in check(model.overrides) if problem.severity is not Severity.ERROR]
    problems += [*_winners(statements, model), *_timeouts(root, model), *unchecked(statements)]
    oldest = hosts.oldest_tools()
    if oldest is not None:
        problems += _unsupported(FILE, statements, *oldest)
    return list(bounded(problems))


def hiding(before: Model, after: Model, hosts: Hosts) -> list[Problem]:
    """Report the blacklist rules that exclude paths as a result of the change from `before` to `after`.

    Unmanaged maps are checked only if the overrides change, because other changes do not affect them.
    """
    if not after.overrides:
        return []
    enabled = {wwid for wwid, lun in after.luns.items() if lun.enabled}
    earlier = {wwid for wwid, lun in before.luns.items() if lun.enabled}
    wwids = enabled if before.overrides != after.overrides else enabled - earlier
    matches = losses(read(after.overrides).children, wwids, hosts)
    if matches and before.overrides:
        previous = losses(read(before.overrides).children, earlier & wwids, hosts)
        matches = brought_about(matches, previous)
    problems = [loss_problem(loss) for loss in matches.values()]
    if before.overrides != after.overrides and (maps := hosts.maps_besides(enabled)):
        hidden = hidden_maps(read(after.overrides).children, maps)
        previous = hidden_maps(read(before.overrides).children, maps) if hidden and before.overrides else {}
        problems += map(hidden_problem, brought_about(hidden, previous).values())
    return problems


def _winners(statements: Sequence[Statement], model: Model) -> Iterator[Problem]:
    """Report which of several settings of a keyword applies. The order is a LUN's own section, `overrides`, `devices`, `defaults`."""
    devices = [device for section in statements if section.keyword == "devices" for device in section.children if device.value is None]
    for device in devices:
        for setting in device.children:
            configured = model.defaults.get(setting.keyword)
            if configured is not None and setting.value not in (None, configured):
                message = f"{setting.keyword} {setting.value!r} goes before {configured!r} in the defaults entry of the configuration"
                yield _winner(setting, f"{message}, which is only a default then: for other arrays, too")
    for section in statements:
        for setting in section.children:
            keyword, value = setting.keyword, setting.value
            if value is None or section.keyword not in ("overrides", "defaults"):
                continue
            configured = model.defaults.get(keyword)
            if configured is not None and configured != value:
                message = f"{keyword} {value!r} goes before {configured!r} in the defaults entry of the configuration"
                yield _winner(setting, message)
            elif section.keyword == "defaults" and configured is None and keyword in _DEFAULTS_OPTIONS:
                yield _winner(
                    setting,
                    f"{keyword} is an option of the configuration too",
                    f"pathmesh defaults set {shlex.quote(f'{keyword}={value}')}",
                )
            if section.keyword == "overrides":
                yield from _over_devices(setting, devices)
                exempt = sorted(wwid for wwid, lun in model.luns.items() if lun.options.get(keyword, value) != value)
                if exempt:
                    more = f" and {len(exempt) - 1} more LUNs" if len(exempt) > 1 else ""
                    yield _winner(setting, f"{keyword} {value!r} does not hold for LUN {exempt[0]}{more}: their own setting goes before")


def _timeouts(text: Statement, model: Model) -> Iterator[Problem]:
    """Report sections that set one remote port timeout in conflict with the other, wherever the other is set."""
    overrides = text.merged("overrides")
    devices = [device for parent in text.sections("devices") for device in parent.sections("device")]
    protocols = [protocol for parent in text.sections("overrides") for protocol in parent.sections("protocol")]
    for section in [*text.sections("overrides"), *devices, *protocols]:
        own = section.values("fast_io_fail_tmo", "dev_loss_tmo")
        values = {**model.defaults, **own, **overrides} if section in devices else {**model.defaults, **overrides, **own}
        conflict = timeouts_fault(values) if own else ""
        if conflict:
            yield finding("overrides-timeouts", next(s for s in section.children if s.keyword in own), conflict, severity=Severity.WARNING)


def _over_devices(setting: Statement, devices: Sequence[Statement]) -> Iterator[Problem]:
    lines = [str(d.line) for d in devices if d.values(setting.keyword).get(setting.keyword, setting.value) != setting.value]
    if lines:
        line_list = ", ".join(lines[:5]) + (", …" if len(lines) > 5 else "")
        yield _winner(setting, f"{setting.keyword} {setting.value!r} goes before that of the device in line {line_list}")


def _winner(setting: Statement, message: str, hint: str = "") -> Problem:
    return finding("overrides-winner", setting, message, hint, Severity.INFO)


def _unsupported(grammar: KnownSection, statements: Sequence[Statement], tools: Version, node: str) -> Iterator[Problem]:
    """Report the keywords, values and sections that the oldest node's multipath-tools does not support."""
    for statement in statements:
        inner = grammar.sections.get(statement.keyword)
        spec = grammar.keywords.get(statement.keyword)
        required = (0, 0, 0)
        if statement.value is None and inner is not None:
            required = inner.since
            if required <= tools:
                yield from _unsupported(inner, statement.children, tools, node)
        elif statement.value is not None and spec is not None:
            required = since(statement.keyword, statement.value, spec)
        if required > tools:
            subject = statement.keyword if statement.value is None else f"{statement.keyword} {statement.value}"
            message = f"multipath-tools {_release(tools)} of node {node} does not know {subject} and ignores it"
            hint = f"it needs {_release(required)}"
            yield finding("overrides-unsupported", statement, message, hint, Severity.WARNING)


def _release(version: Version) -> str:
    return ".".join(map(str, version))

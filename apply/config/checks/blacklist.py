"""Evaluation of the blacklist in the overrides, to find the allow-listed LUNs and unmanaged maps that would lose paths.

multipathd tests a path's udev properties, device node, vendor and product, protocol and WWID, in this order. An exception only
cancels rules with the same criterion. The managed main file has a WWID exception for every allow-listed LUN, so WWID rules do not
affect those LUNs. Unmanaged maps have no such exception. Sources: multipath.conf(5), and the behaviour of multipath-tools 0.9.4.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from apply.config.host_facts import HostFacts, ReportedLun
from apply.config.model import Model
from apply.options.posix_regex import Regex, try_compile_regex
from apply.syntax.overrides import problem_at
from apply.syntax.reader import Statement, read_conf
from store.codes.entry import Severity
from store.codes.finding import Finding

_PROPERTIES = ("DEVNAME", "DEVPATH", "DEVTYPE", "MAJOR", "MINOR", "SUBSYSTEM", "ID_SERIAL")
"""The udev properties that every path has. Nodes do not report properties."""

_SAMPLE_LUNS = (
    ReportedLun("", "PURE", "FlashArray", ("sda",), ("scsi:fcp",)),
    ReportedLun("", "IBM", "2145", ("sdm",), ("scsi:iscsi",)),
    ReportedLun("", "DELL", "ME5", ("sdzz",), ("scsi:sas",)),
)
"""Sample LUNs. A rule that matches all of them is assumed to match any LUN that no node has seen yet."""

_MATCH = "this {criterion} rule blacklists the paths of {luns}"
_MAX_LISTED = 3

MatchInput = tuple[str, str, str]
"""A criterion and the values that its rules are matched against: one text, or vendor and product."""


@dataclass(frozen=True)
class FilterRule:
    """One rule of a blacklist or of its exceptions. `key` identifies the rule by content, regardless of its position."""

    criterion: str
    key: tuple[str, ...]
    statement: Statement
    patterns: tuple[Regex | None, Regex | None]

    def matches(self, first: str, second: str) -> bool:
        """Return whether the rule matches these values. A value for which the rule has no pattern always matches."""
        pairs = zip(self.patterns, (first, second), strict=True)
        return all(rule is None or rule.matches(text) for rule, text in pairs)


@dataclass(frozen=True)
class BlacklistMatch:
    """One rule and the LUNs that lose paths to it, each with the text that the rule matched."""

    rule: FilterRule
    luns: Mapping[str, str] = field(default_factory=dict)


def check_blacklist_change(before: Model, after: Model, hosts: HostFacts) -> list[Finding]:
    """Report the blacklist rules that exclude paths as a result of the change from `before` to `after`.

    Unmanaged maps are checked only if the overrides change, because other changes do not affect them.
    """
    if not after.overrides:
        return []
    old, new = (read_conf(model.overrides).children for model in (before, after))
    wwids = after.enabled_wwids if before.overrides != after.overrides else after.enabled_wwids - before.enabled_wwids
    matches = new_matches(blacklisted_luns(new, wwids, hosts), blacklisted_luns(old, before.enabled_wwids & wwids, hosts))
    problems = [blacklisted_lun_problem(loss) for loss in matches.values()]
    if before.overrides != after.overrides:
        problems += map(blacklisted_map_problem, newly_hidden_maps(old, new, hosts.maps_except(after.enabled_wwids)))
    return problems


def newly_hidden_maps(
    before: Sequence[Statement], after: Sequence[Statement], maps: Mapping[str, Sequence[ReportedLun]], others: Sequence[Statement] = ()
) -> Iterable[BlacklistMatch]:
    """Return the rules in `after` that exclude unmanaged maps which `before` did not. See `blacklisted_unmanaged_maps`."""
    return new_matches(blacklisted_unmanaged_maps(after, maps, others), blacklisted_unmanaged_maps(before, maps, others)).values()


def blacklisted_luns(statements: Sequence[Statement], wwids: Collection[str], hosts: HostFacts) -> dict[tuple[str, ...], BlacklistMatch]:
    """Return the rules that exclude paths of these allow-listed LUNs, by rule key."""
    filters = _Filters(statements)
    matches: dict[tuple[str, ...], BlacklistMatch] = {}
    for wwid in sorted(wwids) if not filters.empty else ():
        _record_match(matches, wwid, filters.first_match(hosts.lun_reports(wwid)))
    return matches


def blacklisted_unmanaged_maps(
    statements: Sequence[Statement], maps: Mapping[str, Sequence[ReportedLun]], others: Sequence[Statement] = ()
) -> dict[tuple[str, ...], BlacklistMatch]:
    """Return the rules that exclude paths of maps whose LUNs are not allow-listed, by rule key.

    `others` are the statements of other files, whose exceptions apply too. Maps without paths are skipped.
    """
    filters = _Filters(statements, others)
    matches: dict[tuple[str, ...], BlacklistMatch] = {}
    for wwid, reports in sorted(maps.items()) if not filters.empty else ():
        with_paths = [report for report in reports if report.devnodes or report.vendor or report.product]
        if with_paths:
            _record_match(matches, wwid, filters.first_match(with_paths, wwid))
    return matches


def new_matches(
    current: Mapping[tuple[str, ...], BlacklistMatch], previous: Mapping[tuple[str, ...], BlacklistMatch]
) -> dict[tuple[str, ...], BlacklistMatch]:
    """Return the entries of `current` whose rule is not in `previous` or now affects additional LUNs."""
    return {key: loss for key, loss in current.items() if key not in previous or loss.luns.keys() - previous[key].luns.keys()}


def _record_match(matches: dict[tuple[str, ...], BlacklistMatch], wwid: str, hit: tuple[FilterRule, str] | None) -> None:
    if hit is not None:
        rule, matched = hit
        matches[rule.key] = BlacklistMatch(rule, {**(matches[rule.key].luns if rule.key in matches else {}), wwid: matched})


def blacklisted_lun_problem(loss: BlacklistMatch) -> Finding:
    """Return the problem for a rule that excludes allow-listed LUNs."""
    hint = (
        f"Narrow the rule, or add a {loss.rule.criterion} rule for these paths to "
        "blacklist_exceptions. An exception for the WWID has no effect, and one in a host's own file does not protect the other nodes"
    )
    return problem_at("overrides-blacklist", loss.rule.statement, _MATCH, hint, criterion=loss.rule.criterion, luns=_listed_luns(loss))


def blacklisted_map_problem(loss: BlacklistMatch) -> Finding:
    """Return the problem for a rule that excludes unmanaged maps."""
    message = _MATCH + ", which nodes use as unmanaged maps"
    hint = f"Narrow the rule, or add a {loss.rule.criterion} rule for these paths to blacklist_exceptions"
    return problem_at("overrides-blacklist", loss.rule.statement, message, hint, criterion=loss.rule.criterion, luns=_listed_luns(loss))


def describe_blacklist_match(loss: BlacklistMatch) -> str:
    """Summarize which LUNs a rule excludes."""
    return _MATCH.format(criterion=loss.rule.criterion, luns=_listed_luns(loss))


def _listed_luns(loss: BlacklistMatch) -> str:
    listed = [f"{wwid} ({matched})" if matched else wwid for wwid, matched in sorted(loss.luns.items())[:_MAX_LISTED]]
    more = len(loss.luns) - len(listed)
    return ", ".join(listed) + (f" and {more} more LUNs" if more else "")


def unverifiable_rules(statements: Sequence[Statement]) -> Iterator[Finding]:
    """Report the rules whose effect cannot be determined."""
    for rule in _rules(statements, "blacklist"):
        if rule.criterion == "property":
            message = "cannot check which devices this property rule matches, because nodes do not report udev properties"
            hint = "Compare the rule with the output of `udevadm info --query=property /dev/DEVICE` for a path"
            yield problem_at("overrides-unchecked", rule.statement, message, hint, Severity.INFO)


class _Filters:
    """The blacklist rules and exceptions of a text, with a cache of match results."""

    def __init__(self, statements: Sequence[Statement], others: Sequence[Statement] = ()) -> None:
        self._blacklist = list(_rules(statements, "blacklist"))
        self._statements = [*statements, *others]
        self._exceptions: dict[str, list[FilterRule]] = {}
        self._match_cache: dict[MatchInput, FilterRule | None] = {}
        self._exception_cache: dict[str, bool] = {}
        typical = [self._match_report(report) for report in _SAMPLE_LUNS]
        self._catch_all = typical[0][0] if typical[0] and all(typical) else None

    @property
    def empty(self) -> bool:
        """Whether there are no blacklist rules."""
        return not self._blacklist

    def first_match(self, reports: Sequence[ReportedLun], wwid: str = "") -> tuple[FilterRule, str] | None:
        """Return the first rule that excludes a path, and the text that it matched.

        A LUN without reports is matched only by a catch-all rule. Pass `wwid` if Pathmesh writes no WWID exception for the LUN.
        """
        if not reports:
            return None if self._catch_all is None else (self._catch_all, "")
        return next((hit for report in reports if (hit := self._match_report(report, wwid))), None)

    def _match_report(self, report: ReportedLun, wwid: str = "") -> tuple[FilterRule, str] | None:
        for criterion, first, second in _match_inputs(report, wwid):
            rule = self._matching_rule(criterion, first, second)
            if rule is not None:
                matched = "" if criterion == "wwid" else " ".join(filter(None, (first, second)))
                return rule, f"{matched} on {report.node}" if criterion in ("devnode", "protocol") and report.node else matched
        return None

    def _matching_rule(self, criterion: str, first: str, second: str) -> FilterRule | None:
        if (criterion, first, second) not in self._match_cache:
            found = next((rule for rule in self._blacklist if rule.criterion == criterion and rule.matches(first, second)), None)
            excepted = found is not None and any(rule.matches(first, second) for rule in self._exceptions_by(criterion))
            self._match_cache[criterion, first, second] = None if excepted else found
        return self._match_cache[criterion, first, second]

    def _exceptions_by(self, criterion: str) -> list[FilterRule]:
        """Return the exceptions of one criterion. Each configured LUN has one, so they are compiled only when they are needed."""
        if criterion not in self._exceptions:
            self._exceptions[criterion] = list(_rules(self._statements, "blacklist_exceptions", criterion))
        return self._exceptions[criterion]


class PathFilter(_Filters):
    """The rules of a text, for the paths of this host, whose udev properties are known."""

    @property
    def rule_keys(self) -> set[tuple[str, ...]]:
        """The identities of the blacklist rules."""
        return {rule.key for rule in self._blacklist}

    @property
    def excepted_properties(self) -> list[FilterRule]:
        """The exceptions that match by property."""
        return self._exceptions_by("property")

    def all_matches(self, path: ReportedLun, wwid: str, properties: Collection[str]) -> Iterator[tuple[FilterRule, str]]:
        """Yield each rule that excludes a path, with the text that it matches."""
        for name in sorted({*_PROPERTIES, *properties}):  # the first property that matches a rule or an exception decides
            if self._is_excepted_property(name):
                break
            if rule := self._matching_rule("property", name, ""):
                yield rule, name
                break
        for criterion, first, second in _match_inputs(path, wwid):
            if criterion != "property" and (rule := self._matching_rule(criterion, first, second)):
                yield rule, first

    def _is_excepted_property(self, name: str) -> bool:
        if name not in self._exception_cache:
            self._exception_cache[name] = any(rule.matches(name, "") for rule in self.excepted_properties)
        return self._exception_cache[name]


def _match_inputs(report: ReportedLun, wwid: str) -> Iterator[MatchInput]:
    """Yield the values that rules are matched against, in multipathd's order."""
    yield from (("property", name, "") for name in _PROPERTIES)
    yield from (("devnode", name, "") for name in report.devnodes)
    if report.vendor or report.product:
        yield "device", report.vendor, report.product
    yield from (("protocol", name, "") for name in report.protocols)
    if wwid:
        yield "wwid", wwid, ""


def _rules(statements: Sequence[Statement], section: str, criterion: str | None = None) -> Iterator[FilterRule]:
    """Yield the valid rules of all sections with this name, optionally only those with one criterion.

    A device's `product_blacklist` also counts as a blacklist rule.
    """
    if section == "blacklist" and criterion in (None, "device"):
        yield from _product_blacklist_rules(statements)
    for statement in (child for parent in statements if parent.keyword == section for child in parent.children):
        if criterion not in (None, statement.keyword):
            continue
        if statement.value is not None:
            rule = try_compile_regex(statement.value)
            if rule is not None:
                yield FilterRule(statement.keyword, (statement.keyword, statement.value), statement, (rule, None))
        elif statement.keyword == "device":
            yield from _device_rule(statement, "vendor", "product")


def _device_rule(statement: Statement, *names: str) -> Iterator[FilterRule]:
    """Yield the vendor and product rule formed by two keywords of a device section, unless both are missing."""
    values = statement.values(*names)
    vendor, product = (try_compile_regex(values[name]) if name in values else None for name in names)
    if vendor or product:
        yield FilterRule("device", ("device", *(values.get(name, "") for name in names)), statement, (vendor, product))


def _product_blacklist_rules(statements: Sequence[Statement]) -> Iterator[FilterRule]:
    """Yield a rule for each device's `product_blacklist`, restricted to its vendor if it has one."""
    devices = (child for parent in statements if parent.keyword == "devices" for child in parent.children)
    for statement in (child for child in devices if child.keyword == "device"):
        if "product_blacklist" in statement.values("product_blacklist"):
            yield from (rule for rule in _device_rule(statement, "vendor", "product_blacklist") if rule.patterns[1] is not None)

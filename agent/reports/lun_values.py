"""The values that a LUN's options have on each node, and their sources.

Only a node that has applied the current configuration has known values. They follow from the files that it has verified, from the values
of its own files that it reports with the apply, and from the audit's facts, which alone show multipathd's built-in and detected values.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from pathlib import PurePath
from typing import NamedTuple

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.host_facts import parse_tools_version, reported_backports
from agent.cluster.view.queries.unapplied import audited_settings, kept_queueing, may_keep_more_queueing, reported_local_values
from agent.reports.status import node_apply_json
from agent.responses.status import LunValueJson
from apply.cells.apply_outcome import ApplyState
from apply.cells.audit.failover import Setting
from apply.cells.multipath_map import MapDetail
from apply.cells.situations import Inventory, split_cell
from apply.files.render import DROP_IN_NAMES, Rendered, render_drop_ins
from apply.options.multipath import Precedence, precedence_of
from apply.options.option import OptionGroup
from apply.options.tables import OPTIONS_BY_KEYWORD
from apply.reconcile.setting_origins import BUILT_IN, DEFAULT, DETECTED, FALLBACK, UNKNOWN
from apply.syntax.effective_value import array_settings, printed_values, same_value
from apply.syntax.queueing import FLUSH, RETRIES
from store.codes.host import QUEUEING_KEPT
from store.codes.maps import MAP_DIFFERS
from store.document import DEFAULTS, WWID_PREFIX
from store.health.cells import CellView
from store.health.matrix import CellState, EffectiveCell, Row

_ALWAYS_LISTED = "no_path_retry"
_KEYWORDS = frozenset(keyword for keyword, option in OPTIONS_BY_KEYWORD.items() if option.group is not OptionGroup.DAEMON)
_INHERITED_EXPECTATIONS = ("expected-paths", "min-paths")
_SOURCES_BY_ORIGIN = {BUILT_IN: "built-in", DEFAULT: "multipathd-default", DETECTED: "detected", FALLBACK: "detected"}
_REASONS_BY_STATE: Mapping[str, str] = {ApplyState.FAILED: "apply-failed", ApplyState.HELD: "held", ApplyState.MONITOR: "monitor"}


class _Value(NamedTuple):
    """One node's value. If `text` is None, `source` is the reason why it is unknown."""

    text: str | None
    source: str
    file: str = ""


_NOT_REPORTED = _Value(None, "not-reported")
_CONTRADICTED = _Value(None, "reports-differ")
"""The node's reports are of different ages, so they disagree for a while if multipathd was changed outside Pathmesh."""


def lun_values(view: ClusterView, row: Row) -> list[LunValueJson]:
    """Return an entry for each option and each group of nodes that agree on it. Nodes that should have no map are left out."""
    known: dict[str, dict[str, _Value]] = {}
    unknown: dict[str, _Value] = {}
    for node, effective in sorted(row.nodes.items()):
        if effective.state is CellState.ABSENT:
            continue
        if reason := _why_unknown(view, node, effective):
            unknown[node] = _Value(None, reason)
        elif effective.cell is not None:
            known[node] = _values_on(view, node, row.id, effective.cell)
    entries = list(_cluster_entries(view, row.id))
    for keyword in {_ALWAYS_LISTED}.union(*known.values()):
        by_node = {node: values.get(keyword, _NOT_REPORTED) for node, values in known.items()}
        entries += _entries(keyword, by_node | unknown)
    return sorted(entries, key=lambda entry: entry["option"])


def _why_unknown(view: ClusterView, node: str, effective: EffectiveCell) -> str:
    if effective.cell is None or effective.state is CellState.UNKNOWN:
        return "no-report"
    apply = node_apply_json(view, node)
    if apply["state"] in _REASONS_BY_STATE:
        return _REASONS_BY_STATE[apply["state"]]
    if apply["state"] != ApplyState.IN_SYNC or apply["applied"] != view.config.apply_digest:
        return "held" if view.config.is_held(node) else "behind"
    if effective.state in (CellState.MISSING, CellState.PENDING):
        return "no-map"
    if MAP_DIFFERS in split_cell(effective.cell).situation.detail.flags:
        return "map-differs"
    # Each host keeps its last valid overrides, and does not report them.
    return "not-reported" if view.config.model.overrides_invalid else ""


def _values_on(view: ClusterView, node: str, wwid: str, cell: CellView) -> dict[str, _Value]:
    """Return the values on a node that is in sync, by keyword."""
    disk = split_cell(cell).inventory
    configured = _configured_values(view, node, wwid, disk)
    values = dict(configured)
    settings = audited_settings(view, node).get(wwid, ())
    for setting in settings:
        audited = _audited_value(setting)
        if setting.keyword in configured:
            values[setting.keyword] = _checked(configured[setting.keyword], setting)
        elif audited.file or setting.keyword == _ALWAYS_LISTED:
            values[setting.keyword] = audited
    if _contradicts(split_cell(cell).situation.detail, values.get(_ALWAYS_LISTED, _NOT_REPORTED).text):
        values[_ALWAYS_LISTED] = _CONTRADICTED
    values |= _kept_values(view, node, wwid, values.get(_ALWAYS_LISTED), settings)
    if "alias" in values and values["alias"].text != disk.map_name:
        values["alias"] = _Value(disk.map_name or wwid, "name-kept")
    return values


def _kept_values(view: ClusterView, node: str, wwid: str, retries: _Value | None, audited: Iterable[Setting]) -> dict[str, _Value]:
    """Return the values that the map keeps, by keyword. If the node's list of such maps is cut, that explains `retries` that differ."""
    kept = kept_queueing(view, node).get(wwid)
    if kept is not None and (kept.retries or kept.flush):
        values = {RETRIES: kept.retries, FLUSH: kept.flush}
        return {keyword: _Value(text, QUEUEING_KEPT) for keyword, text in values.items() if text}
    may_be_unlisted = retries == _CONTRADICTED and may_keep_more_queueing(view, node)
    if kept is None and not may_be_unlisted:
        return {}
    in_effect = next((setting.value for setting in audited if setting.keyword == RETRIES), None)
    return {RETRIES: _Value(in_effect, QUEUEING_KEPT)}


def _checked(written: _Value, setting: Setting) -> _Value:
    """Return a value from a file, or the one that multipathd uses instead."""
    may_yield = written.source == "defaults-unless-built-in"
    if same_value(setting.keyword, written.text or "", setting.value):
        return written._replace(source="defaults") if may_yield else written
    is_replaced = setting.origin in (DETECTED, FALLBACK) or (may_yield and setting.origin == BUILT_IN)
    return _audited_value(setting) if is_replaced else _CONTRADICTED


def _contradicts(detail: MapDetail, no_path_retry: str | None) -> bool:
    """Return whether the last poll has found a map with other queueing. Without a usable path, it ends when the retries run out."""
    if no_path_retry is None or not detail.paths["usable"]:
        return False
    if same_value(_ALWAYS_LISTED, no_path_retry, "fail"):
        return detail.queueing not in ("off", "none")
    return detail.queueing != ("on" if no_path_retry == "queue" else "retry")


def _configured_values(view: ClusterView, node: str, wwid: str, disk: Inventory) -> dict[str, _Value]:
    """Return the values that files set. The levels follow multipath.conf(5), and each takes precedence over those before it."""
    model = view.config.model
    if wwid not in model.enabled_wwids:
        return {}  # nodes report the values from their own files only for configured LUNs
    rendered = _rendered_on(view, node, wwid)
    overrides = rendered.overrides
    replaced_defaults = printed_values(*overrides.sections("defaults"))

    def inherited(keyword: str, text: str) -> _Value:
        return _Value(text, "overrides" if keyword in replaced_defaults else "defaults")

    values = {}
    for keyword, text in {**rendered.main.defaults, **replaced_defaults}.items():
        if keyword not in model.defaults and keyword not in replaced_defaults:
            continue  # a fixed setting of Pathmesh, which is not an option
        is_certain = precedence_of(keyword) is Precedence.ALL
        values[keyword] = inherited(keyword, text) if is_certain else _Value(text, "defaults-unless-built-in")
    values |= {keyword: _Value(text, "overrides") for keyword, text in array_settings(overrides, disk.vendor, disk.product).items()}
    values |= {keyword: inherited(keyword, text) for keyword, text in rendered.main.overrides.items()}
    values |= {keyword: _Value(text, "overrides") for keyword, text in printed_values(*overrides.sections("overrides")).items()}
    values |= {local.keyword: _Value(local.value, "host-file", local.file) for local in reported_local_values(view, node, wwid)}
    for keyword, text in rendered.main.luns.get(wwid, {}).items():
        is_own = keyword == "alias" or keyword in model.luns[wwid].options
        values[keyword] = _Value(text, "lun") if is_own else inherited(keyword, text)
    values |= {keyword: _Value(text, "overrides") for keyword, text in overrides.luns().get(wwid, {}).items()}
    return {keyword: value for keyword, value in values.items() if keyword in _KEYWORDS or keyword == "alias"}


def _rendered_on(view: ClusterView, node: str, wwid: str) -> Rendered:
    """Return a node's files as if they had only this LUN. They lack the options that its multipath-tools does not support."""
    model = view.config.model
    facts = view.node_facts(node)
    version = parse_tools_version(facts.tools_version)
    return render_drop_ins(
        replace(model, luns={wwid: model.luns[wwid]}), digest="", tools_version=version, backports=reported_backports(facts)
    )


def _audited_value(setting: Setting) -> _Value:
    """Return a setting's value, unless it comes from a managed file. The configuration is the better source for those."""
    if setting.origin in _SOURCES_BY_ORIGIN:
        return _Value(setting.value, _SOURCES_BY_ORIGIN[setting.origin])
    file = setting.origin.rpartition(", ")[0]
    if setting.origin == UNKNOWN or PurePath(file).name in DROP_IN_NAMES:
        return _NOT_REPORTED
    return _Value(setting.value, "host-file", file)


def _entries(keyword: str, by_node: Mapping[str, _Value]) -> Iterator[LunValueJson]:
    nodes_by_value: dict[_Value, list[str]] = defaultdict(list)
    for node, value in by_node.items():
        is_secret = keyword == "reservation_key" and value.text is not None
        nodes_by_value[value._replace(text="(hidden)") if is_secret else value].append(node)
    option = keyword.replace("_", "-")
    for value, nodes in nodes_by_value.items():
        yield {"option": option, "value": value.text, "source": value.source, "file": value.file or None, "nodes": nodes}


def _cluster_entries(view: ClusterView, wwid: str) -> Iterator[LunValueJson]:
    """Yield the options that only Pathmesh reads. They need no apply, so they belong to no node."""
    defaults = view.config.document.get(DEFAULTS, {})
    values = {name: _Value(defaults[name], "defaults") for name in _INHERITED_EXPECTATIONS if name in defaults}
    for name, text in view.config.document.get(WWID_PREFIX + wwid, {}).items():
        is_for_multipathd = name == "alias" or name.replace("-", "_") in OPTIONS_BY_KEYWORD
        inherits = name == "expected-paths" and text == "auto" and name in values
        if not is_for_multipathd and not inherits:
            values[name] = _Value(text, "lun")
    for name, value in values.items():
        yield {"option": name, "value": value.text, "source": value.source, "file": None, "nodes": []}

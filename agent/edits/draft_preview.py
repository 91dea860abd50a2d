"""A preview of a draft configuration: the files that the nodes would write, and the guests on the LUNs that change.

The files depend on a node's multipath-tools version and on whether it pins `find_multipaths`, so nodes that agree in these share one
preview. The rest of a host's own unmanaged configuration is known only to that host and is not included.
"""

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from pathlib import PurePosixPath

from agent.cluster.diagnosis.impact.collect import impact_on_node, no_storages
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.host_facts import parse_tools_version, reported_backports
from agent.responses.cells import ImpactJson
from agent.responses.writes import NodesPreviewJson, PreviewJson
from apply.config.model import Model
from apply.files.render import render_diff, render_drop_ins
from apply.options.option import ToolsVersion
from store.document import DEFAULTS, OVERRIDES, WWID_PREFIX, Document
from store.health.cells import MULTIPATH_MAP
from store.health.matrix import CellState
from store.replica.feature_level import rendering_level
from store.section_config import apply_digest, config_digest, text_digest

_DROP_IN_DIR = PurePosixPath("/etc/multipath/conf.d")
_Variant = tuple[ToolsVersion | None, frozenset[str], bool]
"""A node's multipath-tools version, its back-ported keywords, and whether it pins `find_multipaths`."""


def affected_guests(view: ClusterView, after: Document, changed: Iterable[str]) -> list[ImpactJson]:
    """Return the running guests on the LUNs whose options change. Nodes that are known to run none on them are omitted."""
    before, all_rows = view.config.document, view.matrix.rows(MULTIPATH_MAP)
    keys = {key for key in changed if _without_comment(before, key) != _without_comment(after, key)}
    concerns_all = not keys.isdisjoint((DEFAULTS, OVERRIDES))
    rows = [row for wwid, row in all_rows.items() if concerns_all or WWID_PREFIX + wwid in keys]
    affected = []
    for node in sorted(view.config.members):
        maps = view.maps(node).cells
        on_node = [row for row in rows if row.id in maps and maps[row.id].state != CellState.MISSING]
        if not on_node or view.node_facts(node).monitor_only:
            continue
        impact = impact_on_node(node, on_node, no_storages)
        if impact["guests"] != {"running": [], "omitted": 0, "complete": True}:
            affected.append(impact)
    return affected


def _without_comment(document: Document, key: str) -> dict[str, str] | None:
    if key not in document:
        return None
    return {name: value for name, value in document[key].items() if name != "comment"}


def prepare_preview(view: ClusterView, after: Document) -> Callable[[], PreviewJson]:
    """Return a function that computes the preview for the documents `after`. The function is slow and may run in any thread.

    For each multipath-tools version, the preview lists the nodes, the diff of the files and the skipped options. A node that never
    reported its version is treated as having the newest, as it is when files are written. Nodes that have left are omitted,
    and so are nodes in monitor mode, whose files do not change.
    """
    config = view.config
    groups: dict[_Variant, list[str]] = {}
    for name in sorted(config.members):
        facts = view.node_facts(name)
        if not facts.monitor_only:
            groups.setdefault(
                (parse_tools_version(facts.tools_version), reported_backports(facts), not facts.keeps_find_multipaths), []
            ).append(name)
    return partial(_render_preview, config.model, partial(view.model_cache, after, config.order), after, groups)


def _render_preview(before: Model, build_model: Callable[[], Model], after: Document, groups: Mapping[_Variant, list[str]]) -> PreviewJson:
    model = build_model()
    digest = apply_digest(config_digest(after), text_digest(after.get(OVERRIDES, {}).get("text", "")), rendering_level(model.level))
    previews: list[NodesPreviewJson] = []
    for (version, backports, pin_strict), nodes in sorted(groups.items(), key=lambda item: item[1]):
        # Use the same digest in both headers. The real digests always differ, which would only add noise to the diff.
        old, new = (
            render_drop_ins(source, digest=digest, tools_version=version, backports=backports, pin_strict=pin_strict)
            for source in (before, model)
        )
        present = {name: file.content for name, file in old.files.items()}
        previews.append(
            {
                "nodes": nodes,
                "tools_version": None if version is None else ".".join(map(str, version)),
                "diff": render_diff(_DROP_IN_DIR, present, new),
                "skipped": [problem.problem_json() for problem in new.skipped],
            }
        )
    allowed, wanted = before.enabled_wwids, model.enabled_wwids
    return {"nodes": previews, "allow_list": {"append": sorted(wanted - allowed), "disable": sorted(allowed - wanted)}}

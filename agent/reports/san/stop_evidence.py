"""The evidence about a node that `pathmesh san ok-to-stop` needs in addition to the snapshot of the SAN."""

from collections.abc import Iterator, Set

from agent.cluster.diagnosis.impact.collect import cell_guests_json
from agent.cluster.san.caveats import WAIT, Caveat, Retry, caveat
from agent.cluster.san.paths import InUse, LunAccess, SanNode
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.display_names import display_names
from agent.cluster.view.queries.too_old import is_too_old
from apply.cells.audit.facts import read_facts
from apply.cells.audit.usable import OTHER_DISK, UNMAPPED, UsableFacts
from apply.cells.link_ages import LINK_AGES_CELL, LinkAges
from apply.cells.situations import split_cell
from store.codes.maps import TRUNCATED
from store.errors import abbreviate_list
from store.health.cells import AUDIT_FACTS, DIRECT_DISKS, KNOWN_KINDS, MULTIPATH_MAP, NODE_FACTS, SAN_PORTS

UPGRADE_HERE = "Upgrade Pathmesh on this node, or ask on another node"


def report_doubts(view: ClusterView, name: str) -> Iterator[Caveat]:
    """Yield the reasons to distrust a node's report, as clauses that follow its name."""
    if view.cell(name, NODE_FACTS, "node") is None:
        return  # the snapshot has this gap
    if is_too_old(view, name):
        yield caveat("other-version", "runs a version of Pathmesh that is too old, so its report does not count", "Upgrade it")
    elif view.node_facts(name).daemon == "busy":
        yield caveat("report-outdated", "has only earlier path states, because its multipathd is busy", WAIT)
    if unknown := {kind for kind, cell_id in view.entries(name) if kind not in KNOWN_KINDS and view.cell(name, kind, cell_id)}:
        kinds = abbreviate_list(sorted(unknown), 3)
        yield caveat("other-version", "sends reports that this version cannot read ({kinds})", UPGRADE_HERE, kinds=kinds)
    lists = (entry.cell for (kind, _), entry in view.entries(name).items() if kind in (NODE_FACTS, DIRECT_DISKS, SAN_PORTS))
    if any(TRUNCATED in cell.reasons for cell in lists):
        yield caveat(
            "report-incomplete", "has more ports or disks than fit into its report", "Remove the ports and disks that it does not need"
        )
    if unread := view.direct_disks(name).unread:
        step = "Run its agent as root under the packaged systemd unit"
        yield caveat("report-incomplete", "cannot read {files}", step, files=abbreviate_list(unread, 3))


def gone_lun_doubts(view: ClusterView, name: str, ignored: Set[str]) -> Iterator[Caveat]:
    """Yield a doubt for each LUN whose paths pass their checks, although they no longer lead to it."""
    facts = read_facts(view.cell(name, AUDIT_FACTS, UsableFacts.SUBJECT), UsableFacts).facts
    causes = (facts.io_causes if facts is not None else None) or {}
    for wwid in sorted({*causes.get(UNMAPPED, ()), *causes.get(OTHER_DISK, ())} - ignored):
        ignore = Retry(("--ignore-lun", wwid), "To leave that LUN out, ")
        why = "has failing I/O on {lun}, whose paths no longer lead to it"
        yield caveat("lun-gone", why, "See `pathmesh status`", ignore, lun=display_names(view).short(wwid))


def reported_no_guests(view: ClusterView, node: SanNode) -> bool:
    """Return whether a node's last report proves that no guest used a disk. A clean stop of the agent does not stop the guests."""
    direct = view.direct_disks(node.name)
    if node.gaps or direct.pathless or any(report_doubts(view, node.name)):
        return False
    if _has_no_block_devices(view, node.name):
        return True
    if not all(disk.guests and disk.guests.complete and not disk.guests.running for disk in direct.disks):
        return False
    namespaces = view.namespaces(node.name)
    for group in (*node.groups, *node.detaching):
        if group.pattern.in_use is InUse.NO or group.pattern.attachment is LunAccess.DIRECT:
            continue
        for wwid in group.luns:
            guests = cell_guests_json(namespaces.get(wwid) or view.cell(node.name, MULTIPATH_MAP, wwid))
            if guests is None or guests["running"] or not guests["complete"]:
                return False
    return True


def unused_luns(view: ClusterView, node: SanNode) -> set[str]:
    """Return the LUNs that a node's last report shows as unused, although their patterns do not."""
    if _has_no_block_devices(view, node.name):
        return {wwid for group in (*node.groups, *node.detaching) if group.pattern.in_use is InUse.UNKNOWN for wwid in group.luns}
    return {wwid for wwid, cell in view.namespaces(node.name).items() if split_cell(cell).situation.fields.in_use is False}


def _has_no_block_devices(view: ClusterView, name: str) -> bool:
    ages = view.cell(name, *LINK_AGES_CELL)
    return ages is not None and bool(ages.read(LinkAges).simulated)

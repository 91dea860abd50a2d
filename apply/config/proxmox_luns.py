"""The LUNs that Proxmox VE manages, as expectations in addition to Pathmesh's configuration.

The resulting model is for monitoring only. It must never be rendered or applied, because Proxmox VE owns these maps.

An entry of multipath.cfg gives a LUN its nodes, its name and its number of paths. Its `no-path-retry` is ignored. An acceptance does not
lower `paths-expected`. A base volume without a WWID, such as `scsi-SVENDOR_MODEL_SERIAL`, adds no expected LUN.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace

from apply.cells.storage import RequestedLun
from apply.config.expected_nodes import NO_PROXMOX_USERS, ExpectedNodes, ProxmoxUsers
from apply.config.model import Lun, Model
from apply.syntax.multipath_cfg import PROXMOX_WWID, ProxmoxLun
from apply.syntax.storage_cfg import ProxmoxStorage, wwid_in_base

PROXMOX_MULTIPATH = "proxmox-multipath"
"""The source of the expected nodes of a LUN whose map Proxmox VE manages."""
_WEAKER_SOURCES = frozenset({"none", "proxmox", PROXMOX_MULTIPATH})
"""The sources of expected nodes that do not come from Pathmesh's configuration."""

RequestedLuns = Mapping[str, Mapping[str, RequestedLun]]
"""The LUNs for which Proxmox VE requests a map, by node and WWID."""


def requested_on_host(luns: Iterable[ProxmoxLun], storages: Iterable[ProxmoxStorage], names: Collection[str]) -> dict[str, RequestedLun]:
    """Return the LUNs that should have a map on the host with these names, by WWID.

    These are its entries in multipath.cfg, and the base volumes of its storages on iSCSI storages with `managed-multipath`. The other
    LUNs of such a target are not required, because Proxmox VE lets them come and go.
    """
    own = {name.lower() for name in names}

    def is_here(nodes: frozenset[str] | None) -> bool:
        return nodes is None or not own.isdisjoint(node.lower() for node in nodes)

    enabled = [storage for storage in storages if not storage.disable and is_here(storage.nodes)]
    managed = {storage.id for storage in enabled if storage.manages_maps_on(names)}
    bases = (wwid_in_base(storage.base) for storage in enabled if storage.base.partition(":")[0] in managed)
    requested = {wwid: RequestedLun() for wwid in bases if PROXMOX_WWID.fullmatch(wwid)}
    return requested | {lun.wwid: RequestedLun(lun.alias, lun.paths_expected) for lun in luns if is_here(lun.nodes)}


def model_with_requested(model: Model, requested: RequestedLuns) -> Model:
    """Return the model with the requested LUNs added. If nodes disagree on a LUN, the first node's entry is used.

    A configured LUN gains only the path count, which applies unless `expected-paths` is set. An alias that already names another
    LUN is dropped, so that a name never changes its meaning.
    """
    entries = {wwid: entry for luns in reversed(list(requested.values())) for wwid, entry in luns.items()}
    if not entries:
        return model
    luns = dict(model.luns)
    names = {*luns, *entries, *(lun.alias for lun in luns.values())}
    for wwid, entry in sorted(entries.items()):
        alias = entry.alias if entry.alias and entry.alias not in names else None
        lun = luns.get(wwid) or Lun(wwid, alias, configured=False)
        names.add(lun.alias)
        luns[wwid] = replace(lun, proxmox_paths=entry.paths)
    return replace(model, luns=luns)


def expected_with_requested(
    model: Model, expected: Mapping[str, ExpectedNodes], requested: RequestedLuns, storages: ProxmoxUsers = NO_PROXMOX_USERS
) -> Mapping[str, ExpectedNodes]:
    """Return the expected nodes with each LUN added on the nodes that request it, unless Pathmesh's configuration decides."""
    nodes: dict[str, set[str]] = {}
    for node, luns in requested.items():
        for wwid in luns:
            nodes.setdefault(wwid, set()).add(node)
    added = {}
    for wwid, requesting in nodes.items():
        before = expected.get(wwid, ExpectedNodes(frozenset(), "none"))
        if before.source in _WEAKER_SOURCES and (wwid not in model.luns or model.luns[wwid].enabled):
            consumers = before.consumers or tuple(sorted(storages.get(wwid, ()), key=lambda consumer: consumer.storage))
            added[wwid] = ExpectedNodes(before.nodes | requesting, PROXMOX_MULTIPATH, consumers)
    return {**expected, **added} if added else expected

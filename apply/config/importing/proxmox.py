"""Import of the storages in a Proxmox VE storage.cfg.

Proxmox VE keeps ownership of that file, and the import leaves LUNs, defaults and other storages unchanged. The file can contain
passwords, so this module sees only the properties that `apply.syntax.storage_cfg` extracts.
"""

from collections.abc import Mapping

from apply.config.host_facts import HostFacts
from apply.config.importing.multipath_conf import ImportChanges, ImportedFile, Importer, plan_import
from apply.config.model import build_model
from apply.config.model_cache import ModelBuilder
from apply.options.wwid import parse_wwid
from apply.syntax.reader import Statement
from apply.syntax.storage_cfg import NVMEOF, ProxmoxStorage, namespace_in_base, read_storage_cfg, wwid_in_base
from store.codes.entry import Severity
from store.document import STORAGE_PREFIX, Document
from store.errors import UsageError
from store.replica.feature_level import MAX_LEVEL, NVMEOF_LEVEL


def read_proxmox(text: str, node_count: int = 1, level: int = MAX_LEVEL) -> Importer:
    """Return the volume groups, targets and subsystems of the file as storages, and a note with the line for each that is skipped.

    `node_count` is the number of nodes that a storage without a `nodes` line is on. `level` is the cluster's feature level.
    """
    file = read_storage_cfg(text)

    def importer(document: Document, hosts: HostFacts, models: ModelBuilder = build_model) -> ImportChanges:
        imported = ImportedFile()
        luns = _luns_by_base(file.storages)
        # The subsystems come first, because a volume group keeps its namespace as its base only if that storage is imported.
        for storage in sorted(file.storages, key=lambda storage: storage.type != NVMEOF):
            if storage.type == NVMEOF and level < NVMEOF_LEVEL:
                message = f"storage {storage.id} is skipped: the type nvmeof needs feature level {NVMEOF_LEVEL}"
                imported.note("import-storage", "", Statement("", None, storage.line), message, severity=Severity.INFO)
            elif storage.nodes == frozenset():  # without the option, the storage would be on all nodes
                message = f"storage {storage.id} is skipped: its `nodes` line contains no valid node name"
                hint = "Use short host names that consist of letters, digits and hyphens, then import the file again"
                imported.note("import-storage", "", Statement("", None, storage.line), message, hint)
            elif _is_per_node(storage, node_count):
                message = f"storage {storage.id} is skipped: it is not shared, so each node has its own volume group {storage.vgname}"
                hint = "Pathmesh monitors it from each node's storage.cfg. If all nodes use the same group, mark it as shared in Proxmox VE"
                imported.note("import-storage", "", Statement("", None, storage.line), message, hint)
            else:
                _import_storage(imported, storage, document, luns)
        for skipped in file.skipped:
            imported.note("import-storage", "", Statement("", None, skipped.line), skipped.message)
        for line in file.swallowed:
            message = "this section is skipped: Proxmox VE ignores it, because no empty line precedes it"
            imported.note("import-syntax", "", Statement("", None, line), message)
        return plan_import(imported, document, hosts, models)

    return importer


def _is_per_node(storage: ProxmoxStorage, node_count: int) -> bool:
    """Return whether several nodes each have their own volume group under this storage.

    Such a storage cannot be imported, because the LUNs of a configured `lvm` storage are expected on all of its nodes.
    """
    nodes = len(storage.nodes) if storage.nodes else node_count
    return storage.type == "lvm" and not storage.shared and not _wwid_of(storage.base) and nodes > 1


def _import_storage(imported: ImportedFile, storage: ProxmoxStorage, document: Document, luns: Mapping[str, set[str]]) -> None:
    key, position = STORAGE_PREFIX + storage.id, Statement("", None, storage.line)
    options = {"type": storage.type, "disable": "1" if storage.disable else ""}
    if storage.nodes:
        options["nodes"] = ",".join(sorted(storage.nodes))
    if storage.type == "lvm":
        base, wwid = storage.base.partition(":")[0], _wwid_of(storage.base)
        if imported.sections.get(STORAGE_PREFIX + base, {}).get("type") == NVMEOF:
            wwid = namespace_in_base(storage.base)
        options |= {"vgname": storage.vgname, "shared": "1" if storage.shared else "", "base": f"{base}:{wwid}" if wwid else ""}
        if storage.base and not wwid:
            imported.note(
                "import-base",
                key,
                position,
                f"storage {storage.id} is imported without its base, which does not refer to a LUN",
                severity=Severity.INFO,
            )
    elif storage.type == "iscsi":
        options |= {"target": storage.target, "portals": storage.portal}
        if luns.get(storage.id):
            options |= {"multipath": "1", "wwids": ",".join(sorted(luns[storage.id]))}
        elif storage.managed_multipath:
            options["multipath"] = "1"
    elif storage.type == NVMEOF:  # without `connect`, because Proxmox VE connects it
        options |= {"subsysnqn": storage.subsysnqn, "portals": ",".join(storage.portals), "fast-io-fail-tmo": storage.fast_io_fail_tmo}
    else:
        message = f"storage {storage.id} is skipped: Pathmesh does not manage storages of type {storage.type}"
        imported.note("import-storage", "", position, message, severity=Severity.INFO)
        return
    present = document.get(key, {}).get("type", storage.type)
    if present != storage.type:
        imported.note("import-storage", key, position, f"storage {storage.id} is skipped: it already exists with type {present}")
        return
    imported.sections[key] = {name: value for name, value in options.items() if value}
    imported.positions |= {(key, name): position for name in options}


def _luns_by_base(storages: tuple[ProxmoxStorage, ...]) -> dict[str, set[str]]:
    """Return, by base storage, the LUNs that carry volume groups."""
    luns: dict[str, set[str]] = {}
    for storage in storages:
        if storage.type == "lvm" and storage.nodes != frozenset() and (wwid := _wwid_of(storage.base)):
            luns.setdefault(storage.base.partition(":")[0], set()).add(wwid)
    return luns


def _wwid_of(base: str) -> str:
    wwid = wwid_in_base(base)
    try:
        return parse_wwid(wwid) if wwid else ""
    except UsageError:
        return ""

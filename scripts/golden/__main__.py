"""Command that creates the missing golden files of this version. Existing files are never modified.

    python -m scripts.golden database [DIRECTORY]
    python -m scripts.golden frames [DIRECTORY]
    python -m scripts.golden cells [DIRECTORY]
    python -m scripts.golden notes [DIRECTORY]
    python -m scripts.golden trust [DIRECTORY]
    python -m scripts.golden backups [DIRECTORY]
    python -m scripts.golden alerts [DIRECTORY]
    python -m scripts.golden incidents [DIRECTORY]
    python -m scripts.golden health [DIRECTORY]
    python -m scripts.golden direct [DIRECTORY]
    python -m scripts.golden links [DIRECTORY]
    python -m scripts.golden ports [DIRECTORY]
    python -m scripts.golden namespaces [DIRECTORY]
    python -m scripts.golden proxmox [DIRECTORY]
    python -m scripts.golden reconfigure [DIRECTORY]
    python -m scripts.golden disks [DIRECTORY]
    python -m scripts.golden retirement [DIRECTORY]
    python -m scripts.golden attachments [DIRECTORY]
    python -m scripts.golden tasks [DIRECTORY]
    python -m scripts.golden trials [DIRECTORY]
    python -m scripts.golden usable [DIRECTORY]

DIRECTORY defaults to tests/data/golden. The commands create:

- `database`: `database-REVISION`, a node's database in the current schema.
- `usable`: the cell and the record of unusable LUNs, and those of the repairs that end acceptances.
- `frames`: the frames, edits, health heads and snapshots of this protocol version.
- `cells`: health cells and the documents that users see for them.
- `notes`: the files by which a node recognizes its own changes to its host.
- `trials`: the edits that start and end a trial, and the report of a held node.
- `trust`: the data that feature level 3 stores.
- `backups`: a backup and the files of a restore.
- `alerts`: the record of the last alert.
- `incidents`: the archive of incidents.
- `health`: the stored health of another node, with plain and with grouped maps.
- `direct`: the cell that lists the disks that a node uses without a map, and that of the ports of a node without LUNs.
- `links`: the cells with the ages of a node's links and the reasons of its down paths, and the acceptance of a single point of failure.
- `ports`: the cell and the record of a node's ports, the value of a port's labels, and the audit's facts of boots, mounts, paths and names.
- `namespaces`: the records of the NVMe namespaces that a node expects and of their devices, and the cells with their users and timeouts.
- `proxmox`: the record of Proxmox VE's multipath.cfg, the cell that lists its LUNs, and the cells with storage locks.
- `reconfigure`: the records of the last `reconfigure` and of rejected path checkers.
- `retirement`: the journal record of a LUN's retirement on one node.
- `disks`: the record of a LUN's disk and the values of its acceptances.
- `attachments`: the record of a tracked map that is not configured.
- `tasks`: the entries of tasks, the cells with a node's progress and inspections, and its journal.
"""

import asyncio
import hashlib
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

from gossip.wire import codec
from scripts.golden.alerts import alert_files, alert_port_files, alert_subject_files
from scripts.golden.backups import backup_files, restore_files
from scripts.golden.cells import cell_files
from scripts.golden.databases import make_database
from scripts.golden.frames import frame_files
from scripts.golden.grouped_maps import grouped_map_files
from scripts.golden.health_rows import health_row_files
from scripts.golden.host.activity import activity_files
from scripts.golden.host.after_boot import after_boot_files, outage_mount_files
from scripts.golden.host.attachments import attachment_files, last_path_files, namespace_attachment_files
from scripts.golden.host.audit import audit_files, fault_files, owner_files
from scripts.golden.host.audit_boot import boot_fact_files
from scripts.golden.host.audit_failover import failover_fact_files
from scripts.golden.host.audit_layers import layer_fact_files
from scripts.golden.host.audit_mounts import mount_fact_files
from scripts.golden.host.audit_names import name_fact_files
from scripts.golden.host.audit_paths import path_fact_files
from scripts.golden.host.current_mounts import current_mount_files, guest_state_files, kernel_mount_files, lvm_snapshot_files
from scripts.golden.host.direct_disks import access_state_files, blocked_disk_files, direct_disk_files, image_guest_files
from scripts.golden.host.disks import disk_files, prioritizer_files
from scripts.golden.host.kept_names import generated_name_files, kept_name_files, name_filter_files
from scripts.golden.host.link_ages import (
    acceptance_files,
    link_age_files,
    link_order_files,
    other_disk_files,
    path_history_files,
    restart_files,
    return_time_files,
    stop_request_files,
    suspected_link_files,
    trial_request_files,
)
from scripts.golden.host.map_settings import map_settings_files
from scripts.golden.host.namespaces import (
    namespace_access_files,
    namespace_device_files,
    namespace_files,
    namespace_page_files,
    namespace_user_files,
    standby_files,
    withdrawn_files,
)
from scripts.golden.host.ownership_file import origin_files, ownership_files
from scripts.golden.host.path_reasons import path_reason_files
from scripts.golden.host.port_reach import port_reach_files
from scripts.golden.host.ports import port_files
from scripts.golden.host.proxmox import proxmox_files
from scripts.golden.host.reconfigure import checker_files, reconfigure_files
from scripts.golden.host.remembered import remembered_files
from scripts.golden.host.repairs import repair_files
from scripts.golden.host.report_times import report_time_files
from scripts.golden.host.retirement import retirement_files
from scripts.golden.host.side_effects import side_effect_files
from scripts.golden.host.storage_lock import autoactivation_files, storage_lock_files
from scripts.golden.host.task_journal import task_journal_files
from scripts.golden.host.usable import idle_files, io_cause_files, usable_files
from scripts.golden.incidents import incident_files, incident_mount_files, incident_span_files
from scripts.golden.revocation import revocation_files
from scripts.golden.signed import edit_files, head_files, snapshot_files
from scripts.golden.tasks import activation_files, task_files
from scripts.golden.trials import trial_files
from store.database.schema import REVISION
from store.replica.snapshot import SNAPSHOT_VERSION

DIRECTORY = Path(__file__).parents[2] / "tests" / "data" / "golden"
SUMS = "SHA256SUMS"
CELLS = "cells-1.0"
NOTES = "notes-1"
EDITS_DIRECTORY = f"edits-{codec.MAJOR}.{codec.MINOR}"
FRAMES = f"frames-{codec.MAJOR}.{codec.MINOR}"
HEADS = f"heads-{codec.MAJOR}.{codec.MINOR}"
SNAPSHOTS = f"snapshots-{SNAPSHOT_VERSION}"

DIRECTORIES: dict[str, Callable[[], Iterator[tuple[str, bytes]]]] = {
    FRAMES: frame_files,
    EDITS_DIRECTORY: edit_files,
    HEADS: head_files,
    SNAPSHOTS: snapshot_files,
}
"""The generator of each directory's files."""


def create_database(directory: Path) -> None:
    """Create the golden database of the current schema, unless it exists."""
    target = directory / f"database-{REVISION}"
    if target.exists():
        print(f"{target}: there already, left as it is")
        return
    target.mkdir(parents=True)
    asyncio.run(make_database(target))
    print(f"{target}: made")


def create_files(directory: Path, directories: Mapping[str, Callable[[], Iterator[tuple[str, bytes]]]]) -> None:
    """Create the files that are missing from the golden directories."""
    for name, contents in directories.items():
        target = directory / name
        target.mkdir(parents=True, exist_ok=True)
        new = [(target / file, content) for file, content in contents() if not (target / file).exists()]
        for path, content in new:
            path.write_bytes(content)
        print(f"{target}: {f'{len(new)} files made' if new else 'there already, left as it is'}")


def record_checksums(directory: Path) -> None:
    """Record the checksum of each new file in sha256sum(1) format, so that later modifications are detected."""
    sums = directory / SUMS
    lines = sums.read_text().splitlines() if sums.exists() else []
    recorded = {line.partition("  ")[2] for line in lines}
    for path in sorted(directory.glob("*/*")):
        if (name := str(path.relative_to(directory))) not in recorded:
            lines.append(f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {name}")
    sums.write_text("".join(f"{line}\n" for line in lines))


def main(arguments: Sequence[str]) -> None:
    """Create the golden files of one kind."""
    directory = Path(arguments[1]) if len(arguments) == 2 else DIRECTORY
    match arguments:
        case ["database"] | ["database", _]:
            create_database(directory)
        case ["frames"] | ["frames", _]:
            create_files(directory, DIRECTORIES)
        case ["cells"] | ["cells", _]:
            create_files(directory, {CELLS: cell_files, "audit_peers-1": map_settings_files, "audit_failover-1": failover_fact_files})
        case ["alerts"] | ["alerts", _]:
            create_files(directory, {"alerts-1": alert_files, "alert_ports-1": alert_port_files, "alert_subjects-1": alert_subject_files})
        case ["incidents"] | ["incidents", _]:
            create_files(directory, {"incidents-1": incident_files, "incident_spans-1": incident_span_files})
            create_files(directory, {"incident_mounts-1": incident_mount_files})
        case ["attachments"] | ["attachments", _]:
            create_files(directory, {"attachments-1": attachment_files, "namespace_attachments-1": namespace_attachment_files})
            create_files(directory, {"last_paths-1": last_path_files})
        case ["disks"] | ["disks", _]:
            create_files(directory, {"disks-1": disk_files, "prioritizers-1": prioritizer_files})
        case ["links"] | ["links", _]:
            create_files(
                directory,
                {"links-1": link_age_files, "restarts-1": restart_files, "audit-1": acceptance_files, "audit_files-1": audit_files},
            )
            create_files(directory, {"stop_requests-1": stop_request_files, "link_order-1": link_order_files})
            create_files(directory, {"suspected_links-1": suspected_link_files})
            create_files(directory, {"path_history-1": path_history_files, "other_disks-1": other_disk_files})
            create_files(directory, {"remembered-1": remembered_files})
            create_files(directory, {"report_times-1": report_time_files})
            create_files(
                directory,
                {"return_times-1": return_time_files, "trial_requests-1": trial_request_files},
            )
            create_files(directory, {"path_reasons-1": path_reason_files, "audit_faults-1": fault_files, "audit_owners-1": owner_files})
        case ["usable"] | ["usable", _]:
            create_files(
                directory, {"usable-1": usable_files, "idle-1": idle_files, "iocauses-1": io_cause_files, "repairs-1": repair_files}
            )
        case ["direct"] | ["direct", _]:
            create_files(directory, {"direct-1": direct_disk_files, "blocked-1": blocked_disk_files, "access_states-1": access_state_files})
            create_files(directory, {"port_reach-1": port_reach_files, "image_guests-1": image_guest_files})
        case ["ports"] | ["ports", _]:
            create_files(directory, {"ports-1": port_files, "audit_boot-1": boot_fact_files, "audit_paths-1": path_fact_files})
            create_files(
                directory, {"audit_names-1": name_fact_files, "audit_mounts-1": mount_fact_files, "after_boot-1": after_boot_files}
            )
            create_files(directory, {"outage_mounts-1": outage_mount_files, "audit_layers-1": layer_fact_files})
            create_files(directory, {"current_mounts-1": current_mount_files, "kernel_mounts-1": kernel_mount_files})
            create_files(directory, {"guest_states-1": guest_state_files, "lvm_snapshots-1": lvm_snapshot_files})
            create_files(directory, {"kept_names-1": kept_name_files, "activity-1": activity_files, "side_effects-1": side_effect_files})
            create_files(directory, {"name_filters-1": name_filter_files, "generated_names-1": generated_name_files})
        case ["health"] | ["health", _]:
            create_files(directory, {"health-1": health_row_files, "grouped-1": grouped_map_files})
        case ["namespaces"] | ["namespaces", _]:
            create_files(directory, {"namespaces-1": namespace_files, "namespace_users-1": namespace_user_files})
            create_files(directory, {"withdrawn-1": withdrawn_files, "namespace_access-1": namespace_access_files})
            create_files(
                directory,
                {"namespace_devices-1": namespace_device_files, "standby-1": standby_files, "namespace_pages-1": namespace_page_files},
            )
        case ["notes"] | ["notes", _]:
            create_files(directory, {NOTES: ownership_files, "origins-1": origin_files})
        case ["proxmox"] | ["proxmox", _]:
            create_files(directory, {"proxmox-1": proxmox_files, "storage_lock-1": storage_lock_files})
            create_files(directory, {"autoactivation-1": autoactivation_files})
        case ["reconfigure"] | ["reconfigure", _]:
            create_files(directory, {"reconfigure-1": reconfigure_files, "checkers-1": checker_files})
        case ["retirement"] | ["retirement", _]:
            create_files(directory, {"retirement-1": retirement_files})
        case ["tasks"] | ["tasks", _]:
            create_files(directory, {"tasks-1": task_files, "journal-1": task_journal_files, "activation-1": activation_files})
        case ["trials"] | ["trials", _]:
            create_files(directory, {"trials-1": trial_files})
        case ["trust"] | ["trust", _]:
            create_files(directory, {"trust-1": revocation_files})
        case ["backups"] | ["backups", _]:
            create_files(directory, {"backups-1": backup_files, "restores-1": restore_files})
        case _:
            sys.exit(
                "usage: python -m scripts.golden "
                "database|frames|cells|notes|trust|backups|alerts|incidents|health|namespaces|proxmox|"
                "reconfigure|retirement|disks|attachments|direct|links|ports|tasks|trials [DIRECTORY]"
            )
    record_checksums(directory)


if __name__ == "__main__":
    main(sys.argv[1:])

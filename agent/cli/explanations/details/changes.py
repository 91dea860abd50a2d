"""The exact conditions of the codes about changes to the configuration: names, imports, trials and conflicts."""

from collections.abc import Mapping

DETAILS: Mapping[str, str] = {
    "guest-uses-name": (
        "The check covers the running and stopped guests of Proxmox VE and libvirt, on the managing nodes whose map would lose the name. "
        "A silent node does not block the change, and keeps the name itself. `lun retire --dead` and the abort of a trial are never "
        "refused. The change waits up to 10 seconds for the nodes to read their guests again."
    ),
    "used-name-lost": (
        "The check covers the guests of Proxmox VE and libvirt, fstab, crypttab, the units in /etc/systemd/system and the kernel's `root=`."
    ),
    "would-activate-twice": (
        "A rename, a new map, a resize and a reload make LVM activate a volume group, unless it has autoactivated that group on the node "
        "already. The last report of a silent node counts. If LVM cannot be asked on a node, the change is accepted, and that node "
        "postpones everything but a new map. A rescan, a login, a returning path and a rollback are never held. For a pool that is "
        "active nowhere, only the first 8 LUNs of a change are checked."
    ),
    "rename-waits": "A rename can also wait for a transient or a packaged unit, which the dry run does not show.",
    "ambiguous-name": (
        "A device name is resolved on the node that you ask. A change is rejected if another node uses that name for another LUN. "
        "`lun retire`, `lun resize` and `lun accept` also reject an alias while a node uses that name for another LUN. Specify the WWID "
        "instead."
    ),
    "bad-wwid": (
        "A file must have the WWID, and not the alias. A longer name that contains a WWID, such as `san:WWID` or VMware's `vml.…`, does "
        "not select the LUN. An EUI-64 alone is ambiguous: put `2` in front of its digits for a SCSI disk, or `eui.` for an NVMe "
        "namespace. To remove a section that is stored in another notation, write it exactly as it is stored. A map "
        "whose WWID begins with `0x`, as with `uid_attribute ID_WWN`, is monitored but cannot be configured."
    ),
    "ambiguous-table": (
        "Columns can be in any order, separated by commas, semicolons, tabs, vertical bars or spaces. Give the two columns the titles "
        "`WWN` and `Alias`."
    ),
    "import-row": (
        "A row is skipped if it begins with `#`, has no valid WWID, or describes a native NVMe device. A serial number, as from Pure's "
        '"purevol list" or ONTAP\'s "lun show -fields serial-hex", needs the header row. It must match the end of the WWID of exactly one '
        "visible or configured LUN."
    ),
    "import-name": "A LUN that already has an alias keeps it. A name such as `mpatha`, a number, a size or a date never becomes an alias.",
    "import-unseen": (
        "A list without a header row that has a name, a space and a WWID on each line is read as a bindings file. Add a header row to "
        "import LUNs that no node sees yet."
    ),
    "edit-too-large": (
        "Pathmesh splits a change above about 780 kB if each part can leave a valid configuration. The node stores all parts or none. If "
        'it is lost before it has sent all parts, run the same command on another node. The history shows the parts as "part 1 of 2" and '
        "so on. To undo them, revert the last part first."
    ),
    "overrides-syntax": "If the stored overrides already contain an error, each host keeps its current overrides.",
    "history-gone": "Try a node that has been in the cluster for longer, and was not restored from a backup.",
    "canary-unsuitable": (
        "A canary must be reachable, manage its host, have an affected LUN or storage, and not be in maintenance. Software iSCSI ignores "
        "`dev-loss-tmo`, `eh-deadline`, and a `fast-io-fail-tmo` of off or 0. A trial of these options alone therefore needs a canary "
        "with Fibre Channel or SAS paths."
    ),
    "not-triable": (
        "These options are `reservation-key`, `partition-delimiter`, the `alias` of a configured LUN, and the `vgname`, `base` or "
        "`shared` of an existing storage."
    ),
    "trial-in-progress": "An open trial prevents a second trial, a change to the trial's sections, and `lun retire` without --dead.",
    "held-by-trial": (
        "After such a change, the trial is no longer aborted automatically, because either change may have caused a problem. Labels, "
        "maintenance, acceptances and tasks are not held."
    ),
    "trial-open": (
        "A trial stays open if a canary is unreachable, its apply waits, or a problem keeps returning or may have another cause. It also "
        "stays open for `max-sectors-kb`, `ghost-delay` and the hardware handler, which only a new map shows. Reboot the canary and "
        "check it. The same applies to a timeout that the canary's iSCSI paths ignore, if another node has other paths. A network "
        "partition can produce two trials, or a continue and an abort. The hold then stays until you abort or resolve the conflict. To "
        "continue one of two trials, specify its ID, which aborts the other. If each side has already ended its own trial, resolve the "
        "conflict in `trial` with either version."
    ),
    "conflicts": (
        "Pathmesh never merges automatically. If one side has removed a section and the other has changed it, the nodes use the changed "
        "version."
    ),
    "not-mergeable": (
        "Only conflicts in the defaults, a LUN or a storage can be merged, and not those in the overrides. A merge is refused if two "
        "sides have changed one option in different ways, or if one side has removed the section. All sides must have started from the "
        "same version, which must not be a conflict itself. If this node no longer knows that version, try a node that has been in the "
        "cluster for longer."
    ),
}

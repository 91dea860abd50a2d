"""The table of all sources of the audit's facts."""

from agent.features.audit.facts import (
    autostart_guests,
    boot,
    boot_disks,
    current_mounts,
    failover,
    files,
    hidden_groups,
    iscsid,
    layers,
    mounts,
    names,
    needed,
    paths,
    peers,
    shared_groups,
    unmapped,
    usable,
)
from agent.host.readers.source import Source

SOURCES: tuple[Source, ...] = (
    *peers.SOURCES,
    *files.SOURCES,
    *names.SOURCES,
    *boot.SOURCES,
    *shared_groups.SOURCES,
    *mounts.SOURCES,
    *current_mounts.SOURCES,
    *autostart_guests.SOURCES,
    *hidden_groups.SOURCES,
    *needed.SOURCES,
    *boot_disks.SOURCES,
    *layers.SOURCES,
    *iscsid.SOURCES,
    *failover.SOURCES,
    *paths.SOURCES,
    *usable.SOURCES,
    *unmapped.SOURCES,
)

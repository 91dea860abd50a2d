"""The codes for a file system that several nodes have mounted now."""

from store.codes.entry import CodeGroup

MOUNT_CODES = CodeGroup(
    "File systems that are mounted on several nodes",
    "Each of the nodes has confirmed its mount after it saw the other's, so a failover raises neither code.",
)

MOUNTED_TWICE = MOUNT_CODES.error(
    "mounted-twice",
    "data at risk: several nodes have one file system mounted for writing",
    "Daten in Gefahr: mehrere Knoten haben ein Dateisystem zum Schreiben eingehängt",
    "Stop the programs that use the file system on all of these nodes now, and take a snapshot on the array. An unmount writes too, so "
    "decide which node has the data to keep before you unmount. Check the file system before one node mounts it again",
    risks_data=True,
    forbids_reassurance=True,
)
MOUNTED_BESIDE_WRITER = MOUNT_CODES.warning(
    "mounted-beside-writer",
    "a node has a file system mounted read-only while another node writes to it",
    "ein Knoten hat ein Dateisystem nur lesend eingehängt, während ein anderer Knoten darauf schreibt",
    "Leave the file system mounted on only one node, and use a snapshot on the others. A read-only mount reads inconsistent data, and "
    "may have replayed the journal, so also check the file system",
)

"""The cell with the names in /dev/mapper that a node's guests and files use."""

from apply.cells.audit.names import NameFacts, UsedName

NAME_FACTS = NameFacts(
    [
        UsedName("files-part1", ["/etc/fstab (/dev/mapper/files-part1 on /srv)"], map="files"),
        UsedName("vg-data", ["the configuration of VM 150 (/dev/mapper/vg-data)"], doubt="it may be an inactive logical volume"),
    ],
    "/etc/crypttab (Permission denied) cannot be read",
)

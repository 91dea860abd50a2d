"""The usual causes of the codes in `store.codes.audit.files`."""

CAUSES: dict[str, str] = {
    "setting-misses-lun": (
        "A section was copied from the guide of another model, or a WWID from the array's display. multipathd may also prefer its "
        "built-in entry for the array, or it has not read the file since the last change."
    ),
    "foreign-disk-claimed": "multipathd creates maps for disks with one path, and no blacklist rule excludes the other software's disks.",
    "name-without-map": "The LUN was renamed or removed, the node does not see it, or a guest was moved to a node that lacks it.",
    "host-problem": "The audit includes the current problems of each host. Its evidence ends with the code of the problem.",
}

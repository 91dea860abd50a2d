"""The kept names and local values in an apply's record and cell, and the cell with the obstacles to renames."""

from apply.cells.apply_outcome import ApplyOutcome, ApplyState
from apply.cells.local_values import LocalValue
from apply.cells.map_names import FilteredDevice, KeptName, LvmFilters, MapNameFacts

OUTCOME = ApplyOutcome(
    ApplyState.IN_SYNC,
    "d",
    "d",
    kept={"36001": KeptName("36001", "old", "new", "it is mounted on /srv", "/etc/fstab uses /dev/mapper/new")},
    local_values=(LocalValue("/etc/multipath.conf", "no_path_retry", "queue", ("36001",)),),
)
MAP_NAMES = MapNameFacts({"36001": "it is mounted on /srv"}, {"36001": "old"})
OUTCOME_WITH_STEP = ApplyOutcome(
    ApplyState.IN_SYNC, "d", "d", kept={"36001": KeptName("36001", "old", "new", "LVM's filter would hide it", step="Change the filter")}
)
FILTERED_NAMES = MapNameFacts(
    obstacles={"36002": "/etc/default/sbd uses /dev/mapper/fence"},
    cluster_tools={"36002": ["pacemaker", "sbd"]},
    filters=LvmFilters({"filter": ["a|old|", "r|.*|"]}, ["/dev/mapper"]),
    filtered={"36001": [FilteredDevice("old-part1", 1, "volume", {"filter": "r"}, ["/dev/mapper/"])]},
)
GENERATED_NAMES = MapNameFacts(generated={"36001": "/etc/multipath.conf, line 5", "36002": ""})

"""The last reading of the local multipathd, which the apply loop provides and the view reads."""

from apply.multipathd.topology import DaemonSnapshot


class LastSnapshot:
    """The snapshot at the end of the last apply. It is not replaced during an apply, whose files may still be rolled back."""

    def __init__(self) -> None:
        self.value: DaemonSnapshot | None = None

    def update(self, snapshot: DaemonSnapshot | None) -> bool:
        """Store the snapshot, and return whether it is another object than before."""
        is_new = snapshot is not self.value
        self.value = snapshot
        return is_new

"""The verdict on the renames of a write: where they wait and which are refused (`checks`), also for the sake of guests (`guests`)."""

"""The replicated configuration: signed edits, vector clocks, multi-value registers, compaction, snapshots and membership."""

"""Log compaction, snapshot transfer, and the repair of diverged or damaged replicas."""

"""Log compaction, snapshot transfer, and the repair of diverged or damaged replicas.

A *checkpoint* is the summary that replaces old edits in the log. A *snapshot* carries a node's state to a peer that is too far
behind. Two replicas have *diverged* if they have the same edits but different states.
"""

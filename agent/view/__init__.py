"""What this node answers from, in memory."""

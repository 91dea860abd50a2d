"""What this node keeps on its disk: made once, opened at each start, guarded against older copies."""

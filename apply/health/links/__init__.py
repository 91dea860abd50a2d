"""Whether links can carry data: the MTU probe and the growth of error counters."""

"""What `init` and `join` do around making a node: choose its address, tell of its maps, start its agent."""

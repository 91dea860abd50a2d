"""The checks of this node and its agent."""

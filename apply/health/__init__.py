"""Local health monitoring: polls multipathd and sysfs, and derives the health cells that this node publishes."""

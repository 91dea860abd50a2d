"""Tasks as the whole cluster sees them: when a node may run one, plans, reports and cleanup."""

"""One package for each feature. Features do not import each other, and `agent.wiring` registers them."""

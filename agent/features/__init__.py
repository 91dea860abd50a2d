"""One package for each feature. Features do not import each other, and `agent.main` registers them."""

"""The construction of one agent's components, and the only place that registers features. Start at `agent.wiring.builder`."""

"""Benchmarks of the agent's work on its host: the whole cost in a guest, the unchanged poll, and the growth of each reader."""

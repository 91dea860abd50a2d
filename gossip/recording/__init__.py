"""Recording of the engine's inputs, so that a run can be replayed."""

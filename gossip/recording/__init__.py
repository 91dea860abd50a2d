"""Recording of the protocol engine's inputs, so that a run can be replayed for debugging.

A *recording* consists of an *image* (the engine's state at the start) and the events that followed.
"""

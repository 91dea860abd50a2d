"""The derivation of each multipath map's cell (its health on this node).

A cell has a *state* such as `degraded`, *reasons* (the problem codes that explain the state) and a *detail* (paths, size and so
on).
"""

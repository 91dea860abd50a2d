"""The record of past outages, as this node saw them.

`faults` reads the current diagnosis, `tracker` follows the faults over time, `recorder` saves the result in the `archive`, and `query`
answers questions about it. The figures for a `selection` of guests, LUNs or nodes come from each incident's `spans`.

docs/how-to/problems.md#incidents has the rules that decide what counts as one incident.
"""

"""Everything that touches the host: applying the multipath configuration, and also reading the host's health.

Applying: `options`, `syntax` and `config` validate the configuration, `files` renders it, and `reconcile` installs it. Reading:
`health` and `volumes` derive the health of LUNs and storages, in the types of `cells`. Both use `multipathd` and `host`.
`simulated` is a stand-in for multipathd.

A *map* is the multipath device of one LUN. A *reconcile* brings the host to the desired configuration. A *cell* is the health of
one resource on one node.
"""

"""Replication between nodes: the sans-I/O protocol engine, the wire format, the ZeroMQ transport, node keys and the join protocol.

The *engine* turns *events* (messages, ticks, commit results) into *effects* (requests to send or to store), which the *runner*
performs. It replicates *edits* (signed configuration changes) and *health streams* (each node's signed health reports).
"""

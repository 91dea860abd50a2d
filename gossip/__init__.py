"""Replication between nodes: the sans-I/O protocol engine, the wire format, the ZeroMQ transport, node keys and the join protocol."""

"""Reports that the agent builds on request: status, storages, doctor, check and metrics.

*Status* describes the cluster, *doctor* lists this node's problems with their fixes, and *check* is a result for monitoring
systems.
"""

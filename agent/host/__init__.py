"""The background loops that apply the configuration to this host and poll its health and storages.

The loops decide when to act, and the package `apply` does the work. A *reconcile* brings the host to the desired configuration. A
*poll* reads the host's state and publishes it as *cells* (one resource's health on one node).
"""

"""The Pathmesh daemon (the agent) that runs on every node, with its HTTP API, web page and command line.

The agent connects `gossip` (replication), `store` (data) and `apply` (the host). An *edit* is one signed configuration change. A
*cell* is the health of one resource, such as a LUN, on one node. A *finding* is a diagnosed problem with a hint. Start at
`agent.main`.
"""

__version__ = "0.3.0+source"  # the build puts the version from git here
__all__ = ["__version__"]

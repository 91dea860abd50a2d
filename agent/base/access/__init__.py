"""Authentication and authorization of local clients: socket credentials, quotas, user names and web sessions.

A *client* is a process on the API socket, identified by its Unix user. A *web session* is a browser login through a one-time link.
"""

"""Authentication and authorization of local clients: socket credentials, quotas, user names and web sessions."""

"""The checks that failover will work, and in time."""

"""The in-memory view of the cluster's configuration and health, from which API requests are answered."""

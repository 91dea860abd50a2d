"""Who belongs to the cluster, and how they come and go."""

"""Detection of the running guests on each of this host's maps, and of their names."""

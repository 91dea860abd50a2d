"""Reports that the agent builds on request: status, storages, doctor, check and metrics."""

"""The prediction of the maps that will keep their queueing against a write. Start at `forecast`."""

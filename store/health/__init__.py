"""Health data: the cells that nodes report, the signed streams that carry them, and the cluster-wide health matrix."""

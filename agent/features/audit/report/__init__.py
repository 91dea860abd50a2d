"""The report of `pathmesh audit`, for the cluster or for one host without an agent."""

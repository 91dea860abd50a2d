"""The reasons why paths are down: the evidence of this host, its history, and the decision table."""

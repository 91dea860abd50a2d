"""The readers of the facts that only the audit needs, and the slow loop that publishes them."""

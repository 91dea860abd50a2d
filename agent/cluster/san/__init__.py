"""The SAN as all nodes see it together: its ports, links and parts, and the causes of failed paths. All of it is pure."""

"""What this node knows about all nodes. It changes neither the configuration nor the host."""

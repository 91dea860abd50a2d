"""Health diagnosis: turns the nodes' reports into findings that say whether an admin must act, why, and how."""

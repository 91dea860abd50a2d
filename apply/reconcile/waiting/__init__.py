"""The apply on a node that waits for an admin's consent to removals, because its configuration may be incomplete."""

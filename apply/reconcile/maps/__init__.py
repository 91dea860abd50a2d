"""Guards and repairs for the side effects that `multipathd reconfigure` has on individual maps."""

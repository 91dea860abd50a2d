"""Development and test tooling. This package is not installed."""

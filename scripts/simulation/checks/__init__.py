"""Invariant checks for the simulated cluster, and coverage counters for rare events that must occur in some runs."""

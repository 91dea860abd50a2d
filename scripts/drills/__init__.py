"""Fault drills: each injects one fault into a cluster of real processes and checks the behaviour that Pathmesh guarantees for it."""

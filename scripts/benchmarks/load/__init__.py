"""Benchmarks of an agent under its heaviest loads: a failure of a whole fabric, and a long series of changes."""

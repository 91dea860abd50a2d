"""Test clusters, reference systems and the result table for the benchmarks."""

"""Benchmarks of latency, memory and traffic on loopback, compared with the raw limit of the same machine (see `limit.py`)."""

"""An in-memory stand-in for the database's records, for tests, benchmarks and golden files."""

from store.kv import MemoryRecords

__all__ = ["MemoryRecords"]

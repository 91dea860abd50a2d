"""The reader for the checks that LUNs with working paths are usable."""

from agent.loops.audit.source import Source

SOURCES: tuple[Source, ...] = ()

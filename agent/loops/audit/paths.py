"""The reader for the checks that each path can carry data."""

from agent.loops.audit.source import Source

SOURCES: tuple[Source, ...] = ()

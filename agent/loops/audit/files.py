"""The reader for the checks that the host's own files work."""

from agent.loops.audit.source import Source

SOURCES: tuple[Source, ...] = ()

"""The reader for the checks that the nodes agree."""

from agent.loops.audit.source import Source

SOURCES: tuple[Source, ...] = ()

"""The reader for the checks that storage returns after a reboot and survives one failure."""

from agent.loops.audit.source import Source

SOURCES: tuple[Source, ...] = ()

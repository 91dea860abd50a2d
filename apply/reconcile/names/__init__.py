"""The names of maps during an apply: which maps a `reconfigure` would rename (`prediction`), and which of them must wait (`keeper`)."""

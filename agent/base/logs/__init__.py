"""The agent's log on standard error. A call to a logger never waits for the log's reader or for a disk.

Log with structlog: a constant event name, and the details as fields. In a module that the command line also runs, use
`logging.getLogger(__name__)` with `extra={"fields": {...}}` instead. The command line sets up no log, and structlog would then print
every level to standard output. In the agent, both kinds of line look the same.

At `info` and above, log changes and not states, so that an idle agent logs nothing. Never log a secret, the URL of an alert
destination, or a program's input or output.
"""

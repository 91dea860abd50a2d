"""The times that people type or paste, for every command and route that selects a range of time.

Names of months and weekdays can be English or German. A time without a zone is local: for a command, that of the client, and in the API,
that of the agent. Tomorrow's date without a year counts as tomorrow, because a log can come from a host that is ahead.

A time that would have to be guessed is rejected: a date such as `03.04.2026` or `28.12.26`, a weekday that does not fit its date, an
ambiguous name of a zone, a local time that summer time repeats or skips, and the local zone's winter name on a day in summer.
"""

"""The event log and the alarms, which record what happened in the cluster for admins and for programs that follow it."""

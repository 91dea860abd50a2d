"""The event log and the alarms, which record what happened in the cluster for admins and for programs that follow it.

An *event* is one logged change, such as a failed path. An *alarm* is a recent failure of the agent's own background work. Mail and
webhook notifications are in `agent.features.alerts`.
"""

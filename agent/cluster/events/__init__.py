"""The event log and the alarms, which record what happened in the cluster for admins and for programs that follow it.

An *event* is one logged change, such as a failed path. An *alarm* is a recent failure of the agent's own background work. Mail and
webhook notifications are in `agent.features.alerts`.

To add a kind of event, list it in `EVENT_KINDS` in `agent/cluster/events/kinds.py`. Produce it in `agent/cluster/events/producer.py`, or
in `agent/cluster/events/matrix_events.py` if it is a change in the matrix. If one failure can produce many such events, also list the
kind in `FREQUENT_KINDS` in `store/database/event_retention.py`.
"""

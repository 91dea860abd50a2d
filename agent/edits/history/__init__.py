"""The history of edits (configuration changes): listing them, reverting them and tracking their rollout.

An edit's *rollout* is its progress through the cluster: which members have committed it and which hosts have applied it.
"""

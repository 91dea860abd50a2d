"""The audit: whether failover and a reboot will work on every host.

Its stages are `facts` and `layers`, which read each host; `checks`, which are pure functions of the nodes' reports; `acceptances`;
and `report`. `model` has the types that they share, `san` the audit of the cabling, and `repairs` ends acceptances.
"""

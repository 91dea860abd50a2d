"""Alert delivery by mail, Apprise, webhook and program. The agent imports this package only if its settings specify a destination.

A *destination* is one recipient of alerts. Its *sender* is the node that is elected to deliver them.
"""

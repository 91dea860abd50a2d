"""Communication with multipathd: the socket client, control commands, and parsers for its replies.

A *map* is the multipath device of one LUN, and a *path* is one route to that LUN. The *topology* is all maps with their paths.
"""

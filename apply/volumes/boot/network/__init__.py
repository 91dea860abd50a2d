"""Whether the next boot restores the route, the address and the interfaces of a connection.

`running.py` reads what the kernel has now. One module for each network manager returns a `Plan` of what the boot would create. The audit
compares the two. All calls block.
"""

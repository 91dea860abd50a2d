"""The health matrix of resources by nodes: building its rows, tracking their changes, and their JSON forms.

A *row* is one resource, such as a LUN, on all nodes. A *cell* is that resource's health on one node.
"""

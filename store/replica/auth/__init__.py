"""Cluster membership, and the rules for which member may write which configuration key.

An *actor* is the ID under which a member writes edits. An *admission* is the edit that allows an actor to write. *Revocation*
cancels edits of a removed member.
"""

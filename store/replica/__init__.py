"""The replicated configuration: signed edits, vector clocks, multi-value registers, compaction, snapshots and membership.

An *edit* is one immutable configuration change. An *actor* is the ID under which a node writes edits, and a *dot* (actor and
counter) identifies one edit. A *register* holds one key's value, or several *siblings* after concurrent edits.
"""

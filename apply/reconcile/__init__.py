"""The reconciler, which applies the desired configuration to this host as a journaled, all-or-nothing transaction.

The *plan* lists the changes to make, and follows from an *observation* of the host. An *attempt* is one run of a plan. The
*journal* records the attempt in advance, for recovery after a crash. Start at `reconciler`.
"""

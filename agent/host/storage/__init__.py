"""The loops that poll volume groups, iSCSI sessions and Proxmox VE storages, and the actions on them.

A *storage* is a configured layer above or below the LUNs, such as a volume group or an iSCSI target. A *portal* is a target's
address and port.
"""

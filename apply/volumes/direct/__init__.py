"""Detection of SAN disks that a host uses through one path device, instead of a multipath map."""

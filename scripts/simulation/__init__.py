"""A deterministic simulator that runs real protocol engines and the real codec on simulated networks, disks, processes and clocks.

Every run is fully determined by its seed.
"""

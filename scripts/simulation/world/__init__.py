"""The simulated environment: machines, disks and a network in virtual time, running real engines. The checks are a separate package."""

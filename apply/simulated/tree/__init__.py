"""The root directory of the simulated host, `<socket>.host`, with the files below /sys, /proc, /run, /dev and /etc/pve that agents read."""

"""Sample network files, and the verdicts that several tests expect."""

NETWORK = "etc/systemd/network/eth1.network"
PROFILE = "etc/NetworkManager/system-connections/eth1.nmconnection"
ALL_ABSENT = "bond0.5 br0 eth1"
ALL_DOUBTED = "bond0.5? bond0? br0? eth1? eth2? eth3? eth4?"

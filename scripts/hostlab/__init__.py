"""A test lab that runs the agent with a real kernel, multipathd, LVM and iSCSI in User-Mode Linux guests."""

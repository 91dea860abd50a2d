"""The typed `detail` and `measures` of each kind of health cell. A cell is the health of one resource on one node."""

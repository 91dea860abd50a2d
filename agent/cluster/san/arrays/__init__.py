"""The arrays: what is known about each family, which ports belong to one array, and whether the labels agree with the hosts."""

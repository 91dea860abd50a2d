"""The identity of a path, and that of its disk as the kernel has cached it."""

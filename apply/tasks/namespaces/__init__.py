"""The scan and the sizes of NVMe namespaces. `apply.tasks.inspection.controllers` decides which controllers may scan."""

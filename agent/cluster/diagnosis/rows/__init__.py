"""The diagnosis of one matrix row, with a module for each kind of resource."""

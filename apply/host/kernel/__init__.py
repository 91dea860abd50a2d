"""The readers of sysfs and /proc: one module for each transport or class of devices, with plain records.

A reader reports facts, and the caller decides. Nothing here is cached, so guards can use every function. Attributes are read only by
name, because some contain secrets and some send a command to the adapter.
"""

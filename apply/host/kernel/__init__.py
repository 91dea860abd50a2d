"""The readers of sysfs and /proc: one module for each transport or class of devices, with plain records.

A reader reports facts, and the caller decides. Nothing here is cached, so guards can use every function. Attributes are read only by
name, because some contain secrets and some send a command to the adapter.

To read a new attribute, add a function to the module of its transport or class, and its name to `scripts/hostlab/guest/capture_sysfs.py`.
Then record the trees again, as `tests/data/sysfs/README.md` describes.
"""

"""The readers of sysfs and /proc: one module for each transport or class of devices, with plain records.

A reader reports facts, and the caller decides. Nothing here is cached, so guards can use every function. Attributes are read only by
name, because some contain secrets and some send a command to the adapter.

- Only `apply/host` and `apply/volumes/inventory` open files below /sys and /proc. Other code calls their functions and receives records.
  `tests/apply/host/test_kernel_rules.py` scans the source, and lists the few unrelated exceptions, such as the boot ID.
- `attachment.py` finds a disk's bus, SCSI host and endpoint, which is its remote port, session or controller. "Proven to be local" and
  "probably local" are two rules over one `Attachment`.
- Each transport has one function that says whether a state carries I/O: `port_works`, `session_works` and `controller_works`. It returns
  `None` for an unknown state.
- The poll's cache is outside this package: `Sysfs` in `apply/host/sysfs.py`.
- Sessions and controllers have attributes with secrets, and most Fibre Channel statistics send a command. The tests run on trees that
  were recorded from a real kernel, and fail if a reader opens an attribute that the recording leaves out.

To read a new attribute, add a function to the module of its transport or class, and its name to `scripts/hostlab/guest/capture_sysfs.py`.
Then record the trees again, as `tests/data/sysfs/README.md` describes.
"""

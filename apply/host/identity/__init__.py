"""The identity of a path, and that of its disk as the kernel has cached it.

To add a transport:

1. Write its reader in `apply/host/kernel`.
2. Add its `Bus` to `apply/host/path_facts.py`, and recognize it in `apply/host/kernel/attachment.py`. Add a case to
   `tests/apply/host/kernel/test_attachment.py`.
3. Define its identity in `apply/host/identity/path_identity.py` and `apply/health/identify_paths.py`.
4. List its traits in `apply/host/identity/transports.py`, and its port IDs in `agent/cluster/san/ports.py`.
"""

"""The exact conditions of the codes about copies of a node and about its keys."""

from collections.abc import Mapping

DETAILS: Mapping[str, str] = {
    "cloned": (
        "At each start, an agent checks for up to 2 seconds whether its original answers at its registered address. Restarting or "
        "restoring the copy does not end this problem, and neither does stopping the original. The check misses an original that is "
        "unreachable. It also misses one if the copy has its address, or resolves its name to itself. The other nodes then report "
        "`clone` while both run."
    ),
    "clone": (
        "While both agents contact the cluster, the other nodes show only the health of the one that they heard first, which can be the "
        "copy. The problem then fails `pathmesh check` and sends an alert. A copy that finds its original stays disconnected, and only "
        "announces itself to up to 16 other nodes. That has the same effect, until 15 seconds after it stops. The copy's address "
        "is not recorded, so look for a machine that was started when the problem was logged."
    ),
    "key-replaced": (
        "The node learns of the rotation when another node contacts it. That cannot happen at an unregistered address, or if all other "
        "nodes have rotated their keys too. The node then accepts changes that no other node receives."
    ),
    "key-unsigned": "The node rejects changes until its new keys are signed.",
    "keys-changing": "The node keeps its old mesh key until all nodes have the new one. `pathmesh key status` lists those that lack it.",
    "address-missing": (
        "Without an address in the settings, the agent needs no restart. Once the old address is gone, it uses the one with the default "
        "IPv4 route, or else the host's only address. The other nodes switch when the old address stops answering."
    ),
}

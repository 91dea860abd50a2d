"""The usual causes of the codes in `store.codes.audit.paths`."""

CAUSES: dict[str, str] = {
    "large-frames-lost": "A switch port or a link between switches has a smaller MTU than the host. Some arrays ignore large pings.",
    "mtu-differs": "The MTU was not set on a new node, or was set by a command and lost at the next boot.",
    "link-errors-growing": "A cable or an optical module is failing, or a switch port is overloaded.",
}

"""The Pathmesh daemon and its interfaces: wiring, settings, the HTTP API on a Unix socket, and the command line."""

__version__ = "0.1.1+source"  # the build puts the version from git here
__all__ = ["__version__"]

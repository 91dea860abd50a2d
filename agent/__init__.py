"""The process and its faces: wiring, settings, the unix-socket HTTP API and the command line."""

__version__ = "0.1.1+source"  # the build puts the version from git here
__all__ = ["__version__"]

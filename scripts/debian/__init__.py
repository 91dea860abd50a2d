"""Tools that build the Debian packages and test them in minimal root file systems."""

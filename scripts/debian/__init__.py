"""The Debian packages: how they are built, and their trial in bare roots."""

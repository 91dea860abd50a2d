"""The background loops that apply the configuration to this host and poll its health and storages."""

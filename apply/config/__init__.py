"""The typed model of the cluster configuration, the validation of edits, and the import of existing configuration files."""

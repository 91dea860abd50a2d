"""The typed model of the cluster configuration, the validation of edits, and the import of existing configuration files.

A *document* is the configuration as plain data, and the *model* is its typed form. The *overrides* are free-form multipath.conf
text that an admin supplies.
"""

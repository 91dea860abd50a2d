"""Mutation testing of hosts: the audit's verdict on a mechanically changed host, compared with a real reboot."""

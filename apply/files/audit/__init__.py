"""The faults that the audit finds in the multipath files of a host."""

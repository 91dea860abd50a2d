"""The audit of the SAN's cabling."""

"""The audit of the SAN's cabling, and the acceptance of its weaknesses."""

"""The expiry of maintenance windows and acceptances."""

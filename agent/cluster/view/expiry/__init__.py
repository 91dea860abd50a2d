"""The expiry of maintenance windows and acceptances (an admin's statements that a change, such as a lost path, is intended)."""

"""Decides whether somebody must act, why, and what they should do."""

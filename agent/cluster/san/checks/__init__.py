"""The questions about what would happen if a part of the SAN stopped."""

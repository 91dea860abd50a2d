"""The acceptances of the audit's warnings: what each covers, and which of them are in effect."""

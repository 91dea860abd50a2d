"""Calling for help by mail, webhook and program. Only an agent whose settings name a destination imports it."""
